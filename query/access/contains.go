package access

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/materializer/storage"
)

// Contains returns a test that holds for the rows that satisfy the condition of p, and only for rows
// that p leads to. It returns nil for a list of keys, and for a constraint that is not plain.
func (p *Path) Contains() func(*Row) bool {
	switch {
	case p.Keys != nil:
		return nil
	case p.Index == nil:
		return func(r *Row) bool { return p.isInRanges(r, r.Key) }
	}
	var required []int // a constraint has no entries with NULL
	if k := p.Table.KeyByID(p.Index.ID); k != nil && !k.IsPlain() {
		return nil
	} else if k != nil {
		required = p.Table.IndexedColumns(p.Index)
	}
	index := p.Table.PlanIndex(p.Index)
	return func(r *Row) bool {
		entry, _, _ := index.EntryKey(&r.Row, r.Key) // nil after an error
		return entry != nil && p.isInRanges(r, entry) && !slices.ContainsFunc(required, func(place int) bool { return r.Row.Column(place).IsNull() })
	}
}

func (p *Path) isInRanges(r *Row, entry []byte) bool {
	return !p.isForeign(&r.IndexedRow) && slices.Contains(p.Partitions, r.Partition) &&
		slices.ContainsFunc(p.Ranges, func(in storage.Range) bool {
			return bytes.Compare(entry, in.Start) >= 0 && (in.End == nil || bytes.Compare(entry, in.End) < 0)
		})
}
