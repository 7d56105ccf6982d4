package access

import (
	"bytes"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/plan/predicate"
)

// space is an ordered collection of rows: the state by the table's key, or an index.
type space struct {
	schema  *row.Schema
	columns []int          // places of what it is ordered by
	index   *catalog.Index // nil: the key
}

// path works out which ranges of the space are within the limits, and whether they give the
// order.
func (sp *space) path(r *predicate.Rows, order []Order) *Path {
	p := &Path{Index: sp.index}
	prefixes := [][]byte{nil}
	var plain [][]byte // the prefixes that computed values follow
	for i, place := range sp.columns {
		if i == sp.firstComputed() {
			plain = prefixes
		}
		l := r.Column(place)
		if l == nil || !l.Listed || len(prefixes)*len(l.Values) > predicate.MaxLookups {
			break
		}
		prefixes = sp.extend(prefixes, l.Values)
		p.listed++
	}
	var next *predicate.Column
	if p.listed < len(sp.columns) {
		next = r.Column(sp.columns[p.listed])
	}
	p.ranged = next != nil && next.Ranged
	d := sp.direction(r, order, p.listed)
	p.Ordered = d.ok
	for _, prefix := range prefixes {
		p.Ranges = append(p.Ranges, sp.within(prefix, sp.after(r, prefix, p.listed), next, d)...)
	}
	p.Ranges = slices.DeleteFunc(p.Ranges, func(r storage.Range) bool { return r.End != nil && bytes.Compare(r.Start, r.End) >= 0 })
	if d.desc {
		slices.Reverse(p.Ranges)
		for i := range p.Ranges {
			p.Ranges[i].Reverse = true
		}
	}
	if plain != nil && (p.listed > sp.firstComputed() || p.ranged || d.computed) {
		p.Ranges = failuresFirst(plain, p.Ranges)
	}
	return p
}

// firstComputed returns the position in columns of the first computed value, if there is one.
func (sp *space) firstComputed() int {
	if sp.index == nil || !sp.index.Computed {
		return math.MaxInt
	}
	return len(sp.index.Columns)
}

// failuresFirst prepends the entries whose computed values are unknown, and could be in any range.
func failuresFirst(prefixes [][]byte, ranges []storage.Range) (all []storage.Range) {
	for _, prefix := range prefixes {
		failures := catalog.IndexedFailures(prefix)
		all = append(all, storage.Range{Start: failures, End: storage.After(failures)})
	}
	return append(all, ranges...)
}

// extend appends each value to each prefix, in order.
func (sp *space) extend(prefixes [][]byte, values []datum.Value) [][]byte {
	out := make([][]byte, 0, len(prefixes)*len(values))
	for _, p := range prefixes {
		for _, v := range values {
			var key []byte
			var err error
			if sp.index != nil {
				key, err = catalog.AppendIndexed(slices.Clip(p), v)
			} else {
				key, err = row.EncodeKey(slices.Clip(p), []datum.Value{v})
			}
			if err == nil { // limits hold values of the columns' types alone
				out = append(out, key)
			}
		}
	}
	return slices.CompactFunc(out, bytes.Equal) // an index truncates long values
}

// after returns the end of what has the values of prefix in the first columns, listed of them.
func (sp *space) after(r *predicate.Rows, prefix []byte, listed int) []byte {
	if listed == 0 {
		return nil
	}
	return row.After(prefix, r.Column(sp.columns[listed-1]).Type.Kind)
}

// within returns the ranges of what lies between prefix and end and goes on within l. With d.nullsApart those
// that go on with NULL come in front, where forwards they would come last.
func (sp *space) within(prefix, end []byte, l *predicate.Column, d direction) []storage.Range {
	limited := l != nil && l.Ranged
	if sp.index == nil {
		r := storage.Range{Start: prefix, End: end}
		if limited {
			r = between(prefix, end, l)
		}
		return []storage.Range{r}
	}
	switch {
	case limited:
		short := *l
		// of longer texts the index holds no more
		short.Low = l.Low[:min(len(l.Low), catalog.MaxIndexedText)]
		values := catalog.IndexedValues(prefix)
		return []storage.Range{between(values, storage.After(values), &short)}
	case d.nullsApart:
		values, nulls := catalog.IndexedValues(prefix), catalog.IndexedNulls(prefix)
		return []storage.Range{{Start: nulls, End: storage.After(nulls)}, {Start: values, End: storage.After(values)}}
	case d.computed: // without the failures
		return []storage.Range{{Start: catalog.IndexedValues(prefix), End: storage.After(catalog.IndexedNulls(prefix))}}
	}
	return []storage.Range{{Start: prefix, End: end}}
}

func between(prefix, end []byte, l *predicate.Column) storage.Range {
	r := storage.Range{Start: append(slices.Clip(prefix), l.Low...), End: end}
	if l.High != nil {
		r.End = append(slices.Clip(prefix), l.High...)
	}
	return r
}

// direction says how a space is read to give an order.
type direction struct {
	ok         bool
	desc       bool // from the end
	nullsApart bool // the NULLs of the first column that is not fixed come at the other end
	computed   bool // the order depends on that column, which is the first computed one
}

// direction compares the order with the space's, whose first columns, listed of them, are fixed.
func (sp *space) direction(r *predicate.Rows, order []Order, listed int) direction {
	if len(order) == 0 {
		return direction{ok: true}
	}
	single := func(place int) bool {
		l := r.Column(place)
		return l != nil && l.Listed && len(l.Values) <= 1
	}
	columns := sp.order()
	d, at, first := direction{ok: true}, 0, true
	for _, o := range order {
		if single(o.Place) {
			continue
		}
		for at < len(columns) && single(columns[at]) {
			at++
		}
		if at == len(columns) {
			break // no two rows are alike in all of them
		}
		if columns[at] != o.Place || !first && o.Desc != d.desc {
			return direction{}
		}
		if sp.nullable(r, o.Place) && (sp.index == nil || at >= len(sp.columns)) {
			return direction{} // NULLs in the key of a materialized view are not ordered
		}
		if at >= sp.firstComputed() && listed < sp.firstComputed() {
			return direction{} // the failures cannot be read first
		}
		d.computed = listed == sp.firstComputed() && at >= listed
		d.desc, first = o.Desc, false
		if sp.nullable(r, o.Place) && o.NullsFirst != o.Desc {
			if at != listed {
				return direction{}
			}
			d.nullsApart = true
		}
		at++
	}
	return d
}

// order returns the places of the columns that decide on the order: behind its own an index has the
// key's.
func (sp *space) order() []int {
	columns := slices.Clone(sp.columns)
	for _, place := range sp.schema.Key {
		if !slices.Contains(columns, place) {
			columns = append(columns, place)
		}
	}
	return columns
}

// nullable reports whether rows with NULL in a column may be among those looked for.
func (sp *space) nullable(r *predicate.Rows, place int) bool {
	l := r.Column(place)
	return !r.Field(place).NotNull && (l == nil || !l.Listed && !l.Ranged || l.IsNull())
}
