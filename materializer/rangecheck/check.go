// Package rangecheck implements the precondition that some ranges of a primary key or an index have not
// changed since an offset. They have not if they contain as many rows as before, and none of these is
// newer. The check reads only the state, so its result is the same on every replica.
package rangecheck

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Range is a range of entries in one partition of a table.
type Range struct {
	Index     uint32 // the ID of an index or a constraint; 0: the primary key
	Low, High []byte // High is excluded, and unbounded if it is empty
	Entries   int    // for a constraint, those of all partitions
}

// Expect returns the mutation that rejects its batch if one of some ranges has changed since the partition
// had an end. It must precede all changes of the batch, and requires feature.Recovery.
func Expect(t *catalog.Table, p log.PartitionID, end log.Offset, ranges []Range) mutation.Mutation {
	m := catalog.ExpectEnd(log.Partition{Table: t.ID, ID: p}, end)
	m.Schema = t.Schema().Version
	for _, r := range ranges {
		m.Key = binary.AppendUvarint(m.Key, uint64(r.Index))
		m.Key = codec.AppendBytes(codec.AppendBytes(m.Key, r.Low), r.High)
		m.Key = binary.AppendUvarint(m.Key, uint64(r.Entries))
	}
	return m
}

// IndexOf resolves Range.Index. ok is false unless t has all entries of that index.
func IndexOf(t *catalog.Table, id uint32) (ix *catalog.Index, ok bool) {
	if id == 0 {
		return nil, t.Kind != catalog.Stream && !t.Evicts
	}
	if k := t.KeyByID(id); k != nil {
		return &catalog.Index{ID: id}, k.Guard == nil
	}
	return &catalog.Index{ID: id}, slices.ContainsFunc(t.Indexes, func(ix *catalog.Index) bool { return ix.ID == id && ix.Usable() })
}

// Bounds returns r as a range of the store.
func (r Range) Bounds() storage.Range {
	if len(r.High) == 0 {
		r.High = nil
	}
	return storage.Range{Start: r.Low, End: r.High}
}

// Holds evaluates a mutation of Expect.
func Holds(s apply.Step, t *catalog.Table, m *mutation.Raw) (bool, error) {
	if m.Schema != t.Schema().Version || int(m.Partition.ID) >= t.Partitions {
		return false, nil
	}
	for d := (codec.Decoder{Src: m.Key}); len(d.Src) > 0; {
		r := Range{Index: d.Uint32(), Low: d.Bytes(), High: d.Bytes(), Entries: int(d.Uint32())}
		if d.Bad {
			return false, mutation.ErrBatch
		}
		ix, ok := IndexOf(t, r.Index)
		if !ok {
			return false, nil
		}
		c := checker{table: t, index: ix, of: m, rows: s.Entries(t, nil, m.Partition.ID)}
		entries := c.entries(s)
		ok, err := c.holds(entries.All(r.Low, r.Bounds().End), r.Entries)
		if err = cmp.Or(entries.Err(), c.rows.Err(), err); !ok || err != nil {
			return false, err
		}
	}
	return true, nil
}

// checker checks one Range.
type checker struct {
	table *catalog.Table
	index *catalog.Index
	of    *mutation.Raw
	rows  *apply.Ordered
}

func (c *checker) isConstraint() bool { return c.index != nil && c.table.KeyByID(c.index.ID) != nil }

func (c *checker) entries(s apply.Step) *apply.Ordered {
	if c.isConstraint() {
		return s.Ordered(statekey.Key(c.table.ID, c.index.ID))
	}
	return s.Entries(c.table, c.index, c.of.Partition.ID)
}

func (c *checker) holds(entries iter.Seq[storage.Entry], want int) (bool, error) {
	var found []storage.Entry // no row may be read during the scan
	var chunk []byte
	for e := range entries {
		if len(found) == want {
			return false, nil
		}
		chunk, e = e.CopyTo(chunk)
		found = append(found, e)
	}
	for _, e := range found {
		if old, err := c.isOld(e); !old {
			return false, err
		}
	}
	return len(found) == want, nil
}

// isOld reports whether the row of an entry precedes the expected end, or is in another partition.
func (c *checker) isOld(e storage.Entry) (bool, error) {
	raw := e.Value
	if c.isConstraint() {
		at := c.table.Holder(e.Value)
		if at.Partition != c.of.Partition {
			return true, nil
		}
		raw = c.rows.Get([]byte(at.Key))
	} else if c.index != nil {
		key, _, err := catalog.KeyOfEntry(e)
		if err != nil {
			return false, err
		}
		raw = c.rows.Get(key)
	}
	if raw == nil {
		return false, nil
	}
	stored, _, err := row.DecodeStored(raw)
	return err == nil && int64(stored.Version) < c.of.Version, err
}
