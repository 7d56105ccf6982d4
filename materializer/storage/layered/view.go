package layered

import (
	"bytes"
	"iter"
	"slices"

	"kalamlog.dev/kalam/internal/system/baretree"
	"kalamlog.dev/kalam/materializer/storage"
)

// view is one state of a Backend. It does not change once it is current.
type view struct {
	base       storage.Reader
	partitions map[storage.PartitionName]*partition
}

type partition struct {
	inBase  bool                          // false if it was created here, even if the base has its name
	written baretree.Tree[string, []byte] // nil for a deleted key
}

// Value implements storage.Reader.
func (v *view) Value(name storage.PartitionName, key []byte) ([]byte, error) {
	p := v.partitions[name]
	if p == nil {
		return nil, storage.ErrNoPartition
	}
	value, written := baretree.Of(&p.written).Get(string(key))
	switch {
	case value != nil:
		return bytes.Clone(value), nil
	case written || !p.inBase:
		return nil, storage.ErrNotFound
	}
	return v.base.Value(name, key)
}

// Scan implements storage.Reader.
func (v *view) Scan(name storage.PartitionName, r storage.Range) iter.Seq2[storage.Entry, error] {
	return func(yield func(storage.Entry, error) bool) {
		p := v.partitions[name]
		if p == nil {
			yield(storage.Entry{}, storage.ErrNoPartition)
			return
		}
		base := func(func(storage.Entry, error) bool) {}
		if p.inBase {
			base = v.base.Scan(name, r)
		}
		merge(base, p.within(r), r.Reverse, func(e storage.Entry, deleted bool, err error) bool {
			return deleted || yield(e, err)
		})
	}
}

// merge yields the entries of base and written in order. An entry of written replaces that of base.
func merge(base iter.Seq2[storage.Entry, error], written []storage.Entry, reverse bool, yield func(e storage.Entry, deleted bool, err error) bool) {
	for e, err := range base {
		if err != nil {
			yield(e, false, err)
			return
		}
		replaced := false
		for ; len(written) > 0; written = written[1:] {
			order := bytes.Compare(written[0].Key, e.Key)
			if order != 0 && order > 0 != reverse {
				break
			}
			if replaced = order == 0; !yield(written[0], written[0].Value == nil, nil) {
				return
			}
		}
		if !replaced && !yield(e, false, nil) {
			return
		}
	}
	for _, e := range written {
		if !yield(e, e.Value == nil, nil) {
			return
		}
	}
}

// within returns the written and deleted keys of r, in its order.
func (p *partition) within(r storage.Range) (entries []storage.Entry) {
	baretree.Of(&p.written).Ascend(string(r.Start), func(key string, value []byte) bool {
		if r.End != nil && key >= string(r.End) {
			return false
		}
		entries = append(entries, storage.Entry{Key: []byte(key), Value: value})
		return true
	})
	if r.Reverse {
		slices.Reverse(entries)
	}
	return entries
}

// Close implements storage.Snapshot.
func (v *view) Close() error { return nil }
