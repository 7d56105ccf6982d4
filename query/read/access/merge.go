package access

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/storage"
)

// A head reads ahead in batches of growing size, so that no scan stays open while another one runs.
const (
	firstBatch = 96
	maxBatch   = 1024
)

// head holds the next entries of a range in one partition.
type head struct {
	partition log.PartitionID
	rest      storage.Range
	batch     int
	run       storage.Run
	entry     storage.Entry
	ready     bool // entry is the next one
}

// advance makes the head ready, unless its range has ended.
func (h *head) advance(p *Path, v *materializer.View) (err error) {
	if len(h.run.Packed) == 0 && h.run.More {
		switch {
		case h.entry.Key == nil:
		case h.rest.Reverse:
			h.rest.End = h.entry.Key
		default:
			h.rest.Start = slices.Concat(h.entry.Key, []byte{0})
		}
		h.run, err = v.Run(p.Table, p.Index, h.partition, h.rest, h.batch)
		h.batch = min(4*h.batch, maxBatch)
	}
	if len(h.run.Packed) > 0 {
		h.entry, h.ready = h.run.Next(), true
	}
	return err
}

// isShared reports whether all partitions share the entries, as those of a unique or foreign key.
func (p *Path) isShared() bool { return p.Index != nil && p.Table.KeyByID(p.Index.ID) != nil }

// appendHeads appends the heads at the start of a range.
func (p *Path) appendHeads(heads []head, r storage.Range) []head {
	partitions := p.Partitions
	if p.isShared() {
		partitions = []log.PartitionID{0}
	}
	for _, partition := range partitions {
		h := head{partition: partition, rest: r, run: storage.Run{More: true}, batch: firstBatch}
		if p.Wanted > 0 {
			h.batch = min(p.Wanted, 2*p.Wanted/len(partitions)+2, maxBatch)
		}
		heads = append(heads, h)
	}
	return heads
}

// merge yields the rows of a range in its order over all partitions, and reports whether more may be
// yielded. It reads a row of an index only when its entry is the next one.
func (p *Path) merge(v *materializer.View, r storage.Range, yield func(Row, error) bool) bool {
	heads, shared := p.appendHeads(make([]head, 0, 4), r), p.isShared()
	for {
		var row Row
		first, err := p.first(v, heads)
		switch {
		case err != nil:
		case first == nil:
			return true
		case shared:
			row.IndexedRow, row.Partition, err = v.HolderOf(p.Table, first.entry, p.Covering)
		default:
			row.Partition = first.partition
			row.IndexedRow, err = v.RowOf(p.Table, p.Index, first.partition, first.entry, p.Covering)
		}
		if (err != nil || !p.isForeign(&row.IndexedRow)) && !yield(row, err) || err != nil {
			return false
		}
		first.ready = false
	}
}

// first returns the head with the next entry, or nil.
func (p *Path) first(v *materializer.View, heads []head) (first *head, _ error) {
	for i := range heads {
		h := &heads[i]
		if !h.ready {
			if err := h.advance(p, v); err != nil {
				return nil, err
			}
		}
		if h.ready && (first == nil || bytes.Compare(h.entry.Key, first.entry.Key) > 0 == h.rest.Reverse) {
			first = h
		}
	}
	return first, nil
}
