package subscribe

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/query/predicate"
)

// difference reads the rows that may match only one of two queries that differ in visibility. It
// uses the primary key or an index if possible. It may also return rows that match both queries or
// neither.
type difference struct {
	view  *materializer.View
	parts []differencePart // still to be read
}

// differencePart is a key range in one partition, or a single key.
type differencePart struct {
	access.Path
	left, entered bool // look for rows that only the first, or only the second, query matches
}

// newDifference returns the difference of two queries on t, a table in the view's catalog. If
// allOfNow is set, it also looks for entered rows among those that both queries match.
func newDifference(v *materializer.View, t *catalog.Table, before, now *liveQuery, allOfNow bool) *difference {
	d := &difference{view: v}
	shown, shows := expr.Conjuncts(before.bound.policy), expr.Conjuncts(now.bound.policy)
	left, entered := pathTo(t, before, without(shown, shows)), pathTo(t, now, without(shows, shown))
	if allOfNow {
		entered = pathTo(t, now, shows)
	}
	for _, p := range []*access.Path{left, entered} {
		if p != nil && !p.Limited() {
			d.add(p, true, true)
			return d
		}
	}
	d.add(left, true, false)
	d.add(entered, false, true)
	return d
}

// pathTo returns the access path to the rows of q that also satisfy conditions, or nil if there are
// no such rows.
func pathTo(t *catalog.Table, q *liveQuery, conditions []expr.Node) *access.Path {
	where := q.bound.where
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
	return access.To(predicate.Of(t, where, q.bound.owner), nil)
}

func (d *difference) add(p *access.Path, left, entered bool) {
	if p == nil {
		return
	}
	part := differencePart{Path: *p, left: left, entered: entered}
	for _, key := range p.Keys {
		part.Keys = [][]expr.Value{key}
		d.parts = append(d.parts, part)
	}
	if p.Keys != nil {
		return
	}
	for _, r := range p.Ranges {
		for _, partition := range p.Partitions {
			part.Ranges, part.Partitions = []storage.Range{r}, []log.PartitionID{partition}
			d.parts = append(d.parts, part)
		}
	}
}

// without returns conditions that are true wherever shown is true and hidden is not. If the two
// differ only in the list of one IN, it omits the values that are in both lists. For example, these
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
	a, ok := shown[place].(expr.In)
	b, too := hidden[place].(expr.In)
	if !ok || !too || a.Not || b.Not || textOf(a.X) != textOf(b.X) {
		return shown
	}
	both := make(map[string]bool, len(b.List))
	for _, v := range b.List {
		both[textOf(v)] = true
	}
	a.List = slices.DeleteFunc(slices.Clone(a.List), func(v expr.Node) bool { return both[textOf(v)] })
	less := slices.Clone(shown)
	if less[place] = a; len(a.List) == 0 {
		less[place] = expr.Literal{Value: expr.BoolOf(false)}
	}
	return less
}

// each calls visit for each row until visit returns false. It returns true after the last row. It
// keeps no iterator open between calls.
func (d *difference) each(ctx context.Context, visit func(*differencePart, access.Row) (more bool, err error)) (done bool, err error) {
	for len(d.parts) > 0 {
		more, err := d.visitPart(ctx, visit)
		if err != nil || !more {
			return false, err
		}
		d.parts = d.parts[1:]
	}
	return true, nil
}

// visitPart calls visit for the remaining rows of the first part.
func (d *difference) visitPart(ctx context.Context, visit func(*differencePart, access.Row) (bool, error)) (more bool, err error) {
	part, visited := &d.parts[0], 0
	for row, err := range part.Rows(d.view, false) {
		if err != nil {
			return false, err
		}
		if visited++; visited%checkEvery == 0 && ctx.Err() != nil {
			part.Ranges[0].Start = slices.Clone(row.Entry)
			return false, context.Cause(ctx)
		}
		more, err := visit(part, row)
		switch {
		case err != nil:
			return false, err
		case more:
		case part.Keys != nil:
			d.parts = d.parts[1:]
			return false, nil
		default:
			part.Ranges[0].Start = append(slices.Clone(row.Entry), 0)
			return false, nil
		}
	}
	return true, nil
}
