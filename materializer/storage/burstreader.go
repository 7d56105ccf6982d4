package storage

import "iter"

// readsBeforeCursor is the number of reads after which a cursor is worth opening.
const readsBeforeCursor = 4

// BurstReader reads a backend. Between Begin and End, it switches to a cursor if there are many reads.
type BurstReader struct {
	Backend  Backend
	bursting bool
	reads    int
	cursor   Snapshot
}

// Begin starts a period in which the data that is read does not change.
func (r *BurstReader) Begin() { r.bursting, r.reads = true, 0 }

// End closes the cursor.
func (r *BurstReader) End() {
	if r.cursor != nil {
		_ = r.cursor.Close() // the reads have reported their errors
	}
	r.bursting, r.cursor = false, nil
}

// Refresh makes the following reads see the current contents of the backend.
func (r *BurstReader) Refresh() {
	if r.bursting {
		r.End()
		r.Begin()
	}
}

func (r *BurstReader) next() Reader {
	if r.cursor != nil {
		return r.cursor
	}
	if source, ok := r.Backend.(CursorSource); ok && r.bursting {
		if r.reads++; r.reads == readsBeforeCursor {
			r.cursor = source.Cursor()
		}
	}
	return r.Backend
}

// Value implements Reader.
func (r *BurstReader) Value(p PartitionName, key []byte) ([]byte, error) {
	return r.next().Value(p, key)
}

// Scan implements Reader.
func (r *BurstReader) Scan(p PartitionName, within Range) iter.Seq2[Entry, error] {
	return r.next().Scan(p, within)
}
