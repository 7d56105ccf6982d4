package subscribe

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/predicate"
)

// difference reads the rows that may match only one of two queries that differ in visibility. It
// uses the primary key or an index if possible. It may also return rows that match both queries or
// neither.
type difference struct {
	parts []differencePart // still to be read
}

// differencePart is one scan of a difference.
type differencePart struct {
	scan          *tableScan
	left, entered bool // look for rows that only the first, or only the second, query matches
}

// newDifference returns the difference of two queries on t, a table in the view's catalog. If
// allOfNow is set, it also looks for entered rows among those that both queries match.
func (r *Registry) newDifference(v *materializer.View, t *catalog.Table, before, now *liveQuery, allOfNow bool) *difference {
	d := new(difference)
	add := func(p []*access.Path, left, entered bool) {
		if p != nil {
			d.parts = append(d.parts, differencePart{r.newTableScan(v, p...), left, entered})
		}
	}
	shown, shows := expr.Conjuncts(before.bound.policy), expr.Conjuncts(now.bound.policy)
	left, entered := pathsTo(v, t, before, without(shown, shows)), pathsTo(v, t, now, without(shows, shown))
	if allOfNow {
		entered = pathsTo(v, t, now, shows)
	}
	for _, p := range [][]*access.Path{left, entered} {
		if !access.AreLimited(p) {
			add(p, true, true)
			return d
		}
	}
	add(left, true, false)
	add(entered, false, true)
	return d
}

// pathsTo returns the access paths to the rows of q that also satisfy conditions, or nil if there are
// no such rows.
func pathsTo(v *materializer.View, t *catalog.Table, q *liveQuery, conditions []expr.Node) []*access.Path {
	where := q.bound.Where
	for _, n := range conditions {
		switch {
		case textOf(n) == "false":
			return nil
		case where == nil:
			where = n
		default:
			where = expr.Binary{Op: "AND", L: n, R: where}
		}
	}
	rows := predicate.Of(t, where, q.bound.owner)
	choice := pathChoice{view: v, rows: rows, planned: []*access.Path{access.To(rows, nil)}, policy: conditions}
	return choice.cheapest()
}

// without returns conditions that are true wherever shown is true and hidden is not. If the two
// differ only in the result of one subquery, it omits the values that both have. For example, these
// are the rooms that a caller neither enters nor leaves.
func without(shown, hidden []expr.Node) []expr.Node {
	if len(shown) != len(hidden) {
		return shown
	}
	place := -1
	for i := range shown {
		if textOf(shown[i]) == textOf(hidden[i]) {
			continue
		}
		if place >= 0 {
			return shown
		}
		place = i
	}
	if place < 0 {
		return shown
	}
	less := slices.Clone(shown)
	a, ok := shown[place].(expr.In)
	b, too := hidden[place].(expr.In)
	if !ok || !too || a.Not || b.Not || textOf(a.X) != textOf(b.X) {
		less[place] = policy.Except(shown[place], hidden[place])
		return less
	}
	both := make(map[string]bool, len(b.List))
	for _, v := range b.List {
		both[textOf(v)] = true
	}
	a.List = slices.DeleteFunc(slices.Clone(a.List), func(v expr.Node) bool { return both[textOf(v)] })
	if less[place] = a; len(a.List) == 0 {
		less[place] = expr.Literal{Value: datum.BoolOf(false)}
	}
	return less
}

// each calls visit for each row until visit returns false. It returns true after the last row. It
// keeps no iterator open between calls.
func (d *difference) each(ctx context.Context, visit func(*differencePart, log.PartitionID, materializer.KeyedRow) (more bool, err error)) (done bool, err error) {
	for ; len(d.parts) > 0; d.parts = d.parts[1:] {
		part := &d.parts[0]
		done, err := part.scan.each(ctx, func(p log.PartitionID, r materializer.KeyedRow) (bool, error) { return visit(part, p, r) })
		if !done {
			return false, err
		}
	}
	return true, nil
}
