package predicate

import (
	"bytes"
	"sort"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
)

// Filter selects the row groups of data files that may contain rows that satisfy a condition.
type Filter []bounded

// bounded is a constrained column that can be compared with the bounds of row groups.
type bounded struct {
	Column
	id   uint32   // column ID
	keys [][]byte // encoded Values, ascending
}

// Filter returns a filter for the row groups of the table's data files.
func (r *Rows) Filter() Filter {
	var out Filter
	for _, c := range r.columns {
		if !c.Listed && !c.Ranged {
			continue
		}
		b := bounded{Column: c, id: r.schema.Columns[c.Place].ID}
		for _, v := range c.Values {
			key, err := row.EncodeKey(nil, []datum.Value{v})
			if err != nil {
				return nil
			}
			b.keys = append(b.keys, key)
		}
		out = append(out, b)
	}
	return out
}

// Match reports whether a row group may contain a row that satisfies the condition.
func (f Filter) Match(group datafile.Bounds) bool {
	for i := range f {
		r, known := group[f[i].id]
		if known && validate.KeepsKeys(r.Type, f[i].Type) && !f[i].meets(r) {
			return false
		}
	}
	return true
}

// meets reports whether the range contains a value that the constraints allow.
func (b *bounded) meets(r datafile.Range) bool {
	if r.Empty {
		return false // no comparison with NULL is true
	}
	if b.Listed {
		first := sort.Search(len(b.keys), func(i int) bool { return bytes.Compare(b.keys[i], r.Low) >= 0 })
		if first == len(b.keys) || r.High != nil && bytes.Compare(b.keys[first], r.High) >= 0 {
			return false
		}
	}
	return (r.High == nil || bytes.Compare(b.Low, r.High) < 0) && (b.High == nil || bytes.Compare(r.Low, b.High) < 0)
}
