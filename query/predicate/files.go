package predicate

import (
	"bytes"
	"sort"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/datafile"
)

// Filter selects the row groups of data files that may hold rows which fulfil a condition.
type Filter []bounded

// bounded is a column with something to compare the bounds of row groups with.
type bounded struct {
	Column
	id   uint32   // of the column
	keys [][]byte // of Values, ascending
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
			key, err := materializer.EncodeKey(nil, []expr.Value{v})
			if err != nil {
				return nil
			}
			b.keys = append(b.keys, key)
		}
		out = append(out, b)
	}
	return out
}

// Match reports whether a row group may hold a row that fulfils the condition.
func (f Filter) Match(group datafile.Bounds) bool {
	for i := range f {
		r, known := group[f[i].id]
		if known && materializer.KeepsKeys(r.Type, f[i].Type) && !f[i].meets(r) {
			return false
		}
	}
	return true
}

// meets reports whether a value in the range is left.
func (b *bounded) meets(r datafile.Range) bool {
	if r.Empty {
		return false // no comparison is true of NULL
	}
	if b.Listed {
		first := sort.Search(len(b.keys), func(i int) bool { return bytes.Compare(b.keys[i], r.Low) >= 0 })
		if first == len(b.keys) || r.High != nil && bytes.Compare(b.keys[first], r.High) >= 0 {
			return false
		}
	}
	return (r.High == nil || bytes.Compare(b.Low, r.High) < 0) && (b.High == nil || bytes.Compare(r.Low, b.High) < 0)
}
