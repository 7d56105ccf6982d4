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
	firstBatch    = 16
	maxBatch      = 1024
	maxBatchBytes = 256 << 10
)

// head holds the next entries of a range in one partition.
type head struct {
	partition log.PartitionID
	rest      storage.Range
	more      bool // rest may have entries
	batch     int
	entries   []storage.Entry
}

func (h *head) fill(p *Path, v *materializer.View) error {
	var chunk []byte
	size := 0
	h.more = false
	for e, err := range v.Entries(p.Table, p.Index, h.partition, h.rest) {
		if err != nil {
			return err
		}
		if cap(h.entries) == 0 {
			h.entries = make([]storage.Entry, 0, min(h.batch, firstBatch/2))
		}
		chunk, e = e.CopyTo(chunk)
		h.entries, size = append(h.entries, e), size+len(e.Key)+len(e.Value)
		if len(h.entries) < h.batch && size < maxBatchBytes {
			continue
		}
		h.more, h.batch = true, min(4*h.batch, maxBatch)
		if h.rest.Reverse {
			h.rest.End = e.Key
		} else {
			h.rest.Start = append(slices.Clip(e.Key), 0)
		}
		break
	}
	return nil
}

// merge yields the rows of a range in its order over all partitions, and reports whether more may be
// yielded. It reads a row of an index only when its entry is the next one.
func (p *Path) merge(v *materializer.View, r storage.Range, yield func(Row, error) bool) bool {
	batch := firstBatch
	if p.Wanted > 0 {
		batch = min(p.Wanted, 2*p.Wanted/len(p.Partitions)+2, maxBatch)
	}
	heads := make([]head, 0, 4)
	for _, partition := range p.Partitions {
		heads = append(heads, head{partition: partition, rest: r, more: true, batch: batch})
	}
	for {
		first, err := p.first(v, heads)
		if err != nil {
			yield(Row{}, err)
			return false
		}
		if first == nil {
			return true
		}
		row, err := v.RowOf(p.Table, p.Index, first.partition, first.entries[0], p.Covering)
		first.entries = first.entries[1:]
		if err == nil && p.isForeign(&row) {
			continue
		}
		if !yield(Row{row, first.partition}, err) || err != nil {
			return false
		}
	}
}

// first returns the head with the next entry, or nil.
func (p *Path) first(v *materializer.View, heads []head) (first *head, _ error) {
	for i := range heads {
		h := &heads[i]
		if len(h.entries) == 0 && h.more {
			if err := h.fill(p, v); err != nil {
				return nil, err
			}
		}
		if len(h.entries) > 0 && (first == nil || bytes.Compare(h.entries[0].Key, first.entries[0].Key) > 0 == h.rest.Reverse) {
			first = h
		}
	}
	return first, nil
}
