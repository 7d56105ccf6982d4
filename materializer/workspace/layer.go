package workspace

import (
	"bytes"
	"cmp"
	"errors"
	"iter"

	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/spill"
	"kalamlog.dev/kalam/materializer/storage"
)

// Over returns a reader of the committed state with the newest changes of s. A missing partition is
// empty, because the transaction may have created it.
func (s *Store) Over(committed storage.Reader) storage.Reader { return &layer{s, committed} }

type layer struct {
	store     *Store
	committed storage.Reader
}

// stateOf returns what the state will hold for a value of a Store, or nil.
func stateOf(value []byte) []byte {
	op, _, state := cutHeader(value)
	if op == row.Deleted {
		return nil
	}
	return state
}

// Value implements storage.Reader.
func (l *layer) Value(name storage.PartitionName, key []byte) ([]byte, error) {
	own := l.store.get(name, key)
	if err := l.store.File.Err(); err != nil {
		return nil, err
	}
	if own == nil {
		if value, err := l.committed.Value(name, key); !errors.Is(err, storage.ErrNoPartition) {
			return value, err
		}
	} else if state := stateOf(own); state != nil {
		return bytes.Clone(state), nil
	}
	return nil, storage.ErrNotFound
}

// Values implements storage.ManyReader. Its calls may be concurrent with each other.
func (l *layer) Values(name storage.PartitionName, keys [][]byte, each func(int, []byte)) error {
	tree := l.store.trees[name]
	var failed error
	replace := func(i int, value []byte) {
		l.store.lookups.Lock()
		if own := tree.Get(l.store.File, keys[i]); own != nil {
			value = stateOf(own)
		}
		failed = l.store.File.Err()
		l.store.lookups.Unlock()
		each(i, value)
	}
	if err := storage.Values(l.committed, name, keys, replace); !errors.Is(err, storage.ErrNoPartition) {
		return cmp.Or(err, failed)
	}
	for i := range keys {
		replace(i, nil)
	}
	return failed
}

// Scan implements storage.Reader.
func (l *layer) Scan(name storage.PartitionName, within storage.Range) iter.Seq2[storage.Entry, error] {
	return func(yield func(storage.Entry, error) bool) {
		file := l.store.File
		own := spill.Scan(file, within, l.store.trees[name])
		for e, err := range l.committed.Scan(name, within) {
			if errors.Is(err, storage.ErrNoPartition) {
				break
			}
			if err = cmp.Or(err, file.Err()); err != nil {
				yield(storage.Entry{}, err)
				return
			}
			if !yieldBefore(own, e.Key, within.Reverse, yield) {
				return
			}
			if hidden := own.Valid() && bytes.Equal(own.Entry().Key, e.Key); !hidden && file.Err() == nil && !yield(e, nil) {
				return
			}
		}
		if yieldBefore(own, nil, within.Reverse, yield) && file.Err() != nil {
			yield(storage.Entry{}, file.Err())
		}
	}
}

// yieldBefore yields the entries of c that precede key, or all if it is nil. It reports whether more may
// be yielded.
func yieldBefore(c *spill.Cursor, key []byte, reverse bool, yield func(storage.Entry, error) bool) bool {
	for ; c.Valid(); c.Next() {
		e := c.Entry()
		if order := bytes.Compare(e.Key, key); key != nil && (order == 0 || order > 0 != reverse) {
			break
		}
		if e.Value = stateOf(e.Value); e.Value != nil && !yield(e, nil) {
			return false
		}
	}
	return true
}
