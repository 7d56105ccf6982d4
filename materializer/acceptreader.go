package materializer

import (
	"iter"

	"kalamlog.dev/kalam/materializer/storage"
)

// readsBeforeCursor is the number of reads after which a cursor is worth opening.
const readsBeforeCursor = 4

// acceptReader reads the committed state. Features may read thousands of keys while they accept a
// batch, so it then uses a cursor of the backend.
type acceptReader struct {
	backend   storage.Backend
	accepting bool
	reads     int
	cursor    storage.Snapshot
}

func (r *acceptReader) begin() { r.accepting, r.reads = true, 0 }

func (r *acceptReader) end() {
	if r.cursor != nil {
		_ = r.cursor.Close() // the reads have reported their errors
	}
	r.accepting, r.cursor = false, nil
}

func (r *acceptReader) next() storage.Reader {
	if r.cursor != nil {
		return r.cursor
	}
	if source, ok := r.backend.(storage.CursorSource); ok && r.accepting {
		if r.reads++; r.reads == readsBeforeCursor {
			r.cursor = source.Cursor()
		}
	}
	return r.backend
}

// Value implements storage.Reader.
func (r *acceptReader) Value(p storage.PartitionName, key []byte) ([]byte, error) {
	return r.next().Value(p, key)
}

// Scan implements storage.Reader.
func (r *acceptReader) Scan(p storage.PartitionName, within storage.Range) iter.Seq2[storage.Entry, error] {
	return r.next().Scan(p, within)
}
