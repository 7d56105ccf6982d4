package filterindex

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// Index is an index of conditions. It is not safe for concurrent use. The zero value is empty and
// ready to use.
type Index[F any] struct {
	columns []*column[F] // columns with conditions, sorted by place
	rest    bucket[F]    // conditions without a simple conjunct: any row may match
}

// Entry is a condition in an Index. It should be a field of the filter itself, so that a lookup
// needs no further indirection. An Entry can be added only once.
type Entry[F any] struct {
	Filter  F
	limit   *operand.Limit // the conjunct by which it is indexed; nil: none
	removed bool
}

// Add adds e. The limits are its simple conjuncts: a matching row must satisfy all of them.
func (x *Index[F]) Add(e *Entry[F], limits []*operand.Limit) {
	least := 0
	for _, l := range merged(limits) {
		if cost := x.cost(l); e.limit == nil || cost < least {
			e.limit, least = l, cost
		}
	}
	if e.limit == nil {
		x.rest.add(e)
		return
	}
	i, ok := x.column(e.limit.Column)
	if !ok {
		x.columns = slices.Insert(x.columns, i, newColumn[F](e.limit.Column))
	}
	x.columns[i].add(e)
}

// Remove removes e, which must be in the index.
func (x *Index[F]) Remove(e *Entry[F]) {
	e.removed = true
	if e.limit == nil {
		x.rest.countRemoved()
		return
	}
	i, _ := x.column(e.limit.Column)
	if x.columns[i].remove(e); x.columns[i].entries == 0 {
		x.columns = slices.Delete(x.columns, i, i+1)
	}
}

// Find appends the filters that row may match to found. Each filter is appended once, in
// unspecified order.
func (x *Index[F]) Find(found []F, row datum.Row) []F {
	found = x.rest.appendTo(found)
	for _, c := range x.columns {
		if v := row.Column(c.place); !v.IsNull() { // NULL satisfies no simple conjunct
			found = c.find(found, v)
		}
	}
	return found
}

func (x *Index[F]) column(place int) (int, bool) {
	return slices.BinarySearchFunc(x.columns, place, func(c *column[F], place int) int { return cmp.Compare(c.place, place) })
}

// Estimated costs of ranges. The actual cost depends on their overlap, which is unknown.
const (
	costOfRange     = 8
	costOfHalfRange = 64 // unbounded on one side
)

// cost estimates how many other filters a lookup returns for a row that satisfies l, if a filter is
// indexed by l.
func (x *Index[F]) cost(l *operand.Limit) int {
	switch {
	case len(l.Values) == 0 && l.Prefix == "" && (l.Low.IsNull() || l.High.IsNull()):
		return costOfHalfRange
	case len(l.Values) == 0 && l.Prefix == "":
		return costOfRange
	}
	if i, ok := x.column(l.Column); ok {
		return x.columns[i].cost(l)
	}
	return 0
}

// merged combines each pair of a lower and an upper bound on the same column into one range.
func merged(limits []*operand.Limit) []*operand.Limit {
	out := make([]*operand.Limit, 0, len(limits))
	for _, l := range limits {
		i := slices.IndexFunc(out, func(o *operand.Limit) bool { return opposite(o, l) })
		if i < 0 {
			out = append(out, l)
			continue
		}
		if l.Low.IsNull() {
			out[i] = &operand.Limit{Column: l.Column, Low: out[i].Low, High: l.High}
		} else {
			out[i] = &operand.Limit{Column: l.Column, Low: l.Low, High: out[i].High}
		}
	}
	return out
}

func opposite(a, b *operand.Limit) bool {
	half := func(l *operand.Limit) bool {
		return len(l.Values) == 0 && l.Prefix == "" && l.Low.IsNull() != l.High.IsNull()
	}
	return a.Column == b.Column && half(a) && half(b) && a.Low.IsNull() != b.Low.IsNull()
}
