package apply

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"unsafe"

	"kalamlog.dev/kalam/internal/system/baretree"
	"kalamlog.dev/kalam/materializer/storage"
)

// Ordered is a storage partition together with the uncommitted writes of a step. Unlike Step.Scan,
// it scans in key order. Only Stage can be rolled back, and values must not be empty. A failed read
// looks like a missing key, so the caller must check Err before it accepts a result.
//
// The zero Ordered is an empty store in memory.
type Ordered struct {
	name    storage.PartitionName
	stored  storage.Reader // nil: there are no stored keys
	writes  baretree.Tree[string, []byte]
	staged  int // see Memory
	cleared bool
	err     error
}

// NewOrdered returns the partition of r with the given name. A missing partition is empty.
func NewOrdered(r storage.Reader, name storage.PartitionName) *Ordered {
	return &Ordered{name: name, stored: r}
}

// Err returns the error of a failed read.
func (o *Ordered) Err() error { return o.err }

func (o *Ordered) note(err error) {
	if err != nil && !errors.Is(err, storage.ErrNotFound) && !errors.Is(err, storage.ErrNoPartition) {
		o.err = fmt.Errorf("read state: %w", err)
	}
}

// Get returns the value of key, or nil. The caller must not modify it.
func (o *Ordered) Get(key []byte) []byte {
	v, written := baretree.Of(&o.writes).Get(unsafe.String(unsafe.SliceData(key), len(key)))
	if written || o.stored == nil {
		return v
	}
	v, err := o.stored.Value(o.name, key)
	o.note(err)
	return v
}

// Set retains value under key. A nil value deletes the key.
func (o *Ordered) Set(key, value []byte) {
	if value == nil && o.stored == nil {
		baretree.Of(&o.writes).Delete(string(key))
	} else {
		baretree.Of(&o.writes).Set(string(key), value)
	}
}

// Undo reverts one call of Stage.
type Undo struct {
	in      *Ordered
	key     string
	value   []byte
	written bool
}

// Stage is like Set, for the first pass. Feature.Rollback must run the results in reverse order.
func (o *Ordered) Stage(key, value []byte) Undo {
	u := Undo{in: o, key: string(key)}
	u.value, u.written = baretree.Of(&o.writes).Set(u.key, value)
	if !u.written {
		o.staged += len(key)
	}
	return u
}

// Memory estimates the bytes that the writes of Stage occupy.
func (o *Ordered) Memory() int {
	const entry = 100
	return o.staged + baretree.Of(&o.writes).Len()*entry
}

// Run reverts the write.
func (u Undo) Run() {
	if u.written {
		baretree.Of(&u.in.writes).Set(u.key, u.value)
	} else {
		baretree.Of(&u.in.writes).Delete(u.key)
		u.in.staged -= len(u.key)
	}
}

// Discard forgets the uncommitted writes.
func (o *Ordered) Discard() { baretree.Of(&o.writes).Clear() }

// Drain passes the uncommitted writes to store in order, and forgets them. The key is reused.
func (o *Ordered) Drain(store func(key, value []byte)) {
	var key []byte
	baretree.Of(&o.writes).Scan(func(k string, value []byte) bool {
		key = append(key[:0], k...)
		store(key, value)
		return true
	})
	baretree.Of(&o.writes).Clear()
	o.staged = 0
}

// Scan returns up to limit entries, starting at from and ending before to. A nil to is no limit.
func (o *Ordered) Scan(from, to []byte, limit int) (found []storage.Entry) {
	var chunk []byte
	for e := range o.All(from, to) {
		if len(found) < limit {
			chunk, e = e.CopyTo(chunk)
			found = append(found, e)
		}
		if len(found) >= limit {
			break
		}
	}
	return found
}

// All is like Scan without a limit. An entry is valid until the next one, and the caller must not write
// meanwhile.
func (o *Ordered) All(from, to []byte) iter.Seq[storage.Entry] {
	return func(yield func(storage.Entry) bool) {
		if to == nil || bytes.Compare(from, to) < 0 {
			o.merge(from, to, yield)
		}
	}
}

func (o *Ordered) merge(from, to []byte, yield func(storage.Entry) bool) {
	w := baretree.Of(&o.writes).Iter()
	more := w.Seek(unsafe.String(unsafe.SliceData(from), len(from)))
	yieldWrites := func(before []byte) bool {
		for ; more && (before == nil || w.Key() < string(before)); more = w.Next() {
			if w.Value() != nil && !yield(storage.Entry{Key: unsafe.Slice(unsafe.StringData(w.Key()), len(w.Key())), Value: w.Value()}) {
				return false
			}
		}
		return true
	}
	if o.stored != nil {
		for e, err := range o.stored.Scan(o.name, storage.Range{Start: from, End: to}) {
			if err != nil {
				o.note(err)
				break
			}
			if more && !yieldWrites(e.Key) || (!more || w.Key() != string(e.Key)) && !yield(e) {
				return
			}
		}
	}
	yieldWrites(to)
}

// Clear deletes all keys.
func (o *Ordered) Clear() {
	baretree.Of(&o.writes).Clear()
	o.stored, o.cleared = nil, true
}

// Flush adds the writes to b.
func (o *Ordered) Flush(b storage.Batch) {
	if o.cleared {
		b.DropPartition(o.name)
		b.CreatePartition(o.name)
	}
	var key []byte
	baretree.Of(&o.writes).Scan(func(k string, value []byte) bool {
		if key = append(key[:0], k...); value == nil {
			b.Delete(o.name, key)
		} else {
			b.Put(o.name, key, value)
		}
		return true
	})
}
