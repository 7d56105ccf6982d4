package policy

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
)

// firstRow has the ORDER BY, which may be empty, of a scalar subquery with LIMIT 1.
//
// The sort keys follow the value in the columns of the subquery, so a change of either changes its
// result. The tuples of such a result include NULL.
type firstRow struct{ order []parse.OrderItem }

// splitFirstRow returns the item in a parse.FirstRowCall and its order. Any other n is the item.
func splitFirstRow(n expr.Node) (item expr.Node, _ *firstRow) {
	call, ok := n.(expr.Call)
	if !ok || call.Name != parse.FirstRowCall {
		return n, nil
	}
	first := new(firstRow)
	for by := range slices.Chunk(call.Args[1:], 3) {
		first.order = append(first.order, parse.OrderItem{Expr: by[0], Desc: isTruth(by[1], true), NullsFirst: isTruth(by[2], true)})
	}
	return call.Args[0], first
}

// keys returns the expressions of ORDER BY. f may be nil.
func (f *firstRow) keys() (all []expr.Node) {
	for i := 0; f != nil && i < len(f.order); i++ {
		all = append(all, f.order[i].Expr)
	}
	return all
}

// firstValue returns the value in the first row of q, or NULL. A query may return any of the rows that
// tie for the first place, depending on its plan, so it is an error if their values differ.
func (q *subquery) firstValue() (expr.Node, error) {
	first, ambiguous := []datum.Value{{}}, false
	seen := false
	for key := range q.found.keys() {
		tuple, err := appendTuple(nil, key)
		if err != nil {
			return nil, err
		}
		order := -1
		if seen {
			order = q.compareRows(tuple, first)
		}
		if order < 0 {
			first, ambiguous, seen = tuple, false, true
		} else if order == 0 && datum.Compare(tuple[0], first[0]) != 0 {
			ambiguous = true
		}
	}
	if ambiguous {
		return nil, problem.New(problem.Cardinality, "LIMIT 1 could choose any of several rows of %s, which have different values", q.of.QualifiedName()).
			WithHint("add an ORDER BY that decides between them, or compare with IN (SELECT ...)")
	}
	return q.literal(0, first[0]), nil
}

// compareRows compares two tuples of q by its ORDER BY.
func (q *subquery) compareRows(a, b []datum.Value) int {
	for i, by := range q.first.order {
		x, y := a[i+1], b[i+1]
		order, reversed := q.programs[i+1].Type().Comparer()(x, y), by.Desc
		if x.IsNull() || y.IsNull() {
			reversed = by.NullsFirst
		}
		if order != 0 && reversed {
			return -order
		} else if order != 0 {
			return order
		}
	}
	return 0
}
