package access

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Covers reports whether the entries of the path's index have the exact values of some columns.
func (p *Path) Covers(places []int) bool {
	t := p.Table
	if p.Index == nil || p.User != "" || t.Derived != nil {
		return false
	}
	held := slices.Concat(t.IndexedColumns(p.Index), t.Schema().Key)
	return !slices.ContainsFunc(places, func(place int) bool { return !slices.Contains(held, place) }) &&
		!slices.ContainsFunc(held, func(place int) bool {
			k := t.Schema().Columns[place].Type.Kind
			return !row.CanBeKey(k) || k == datum.Real || k == datum.Double // a key has no -0
		})
}

// DecodeEntry sets the columns of the index and of the key in values, which has an element for each
// column of the table.
func (p *Path) DecodeEntry(r *Row, values []datum.Value) error {
	s := p.Table.Schema()
	rest := r.Entry
	var ok bool
	for _, id := range p.Index.Columns {
		place := s.ColumnByID(id)
		if values[place], rest, ok = catalog.CutIndexed(s.Columns[place].Type, rest); !ok {
			return row.ErrDamaged
		}
	}
	rest = r.Key
	for _, place := range s.Key {
		if values[place], rest, ok = row.CutKeyColumn(s.Columns[place].Type, rest); !ok {
			return row.ErrDamaged
		}
	}
	return nil
}
