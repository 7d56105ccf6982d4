package policy

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/plan/predicate"
)

// Complete returns an engine whose conditions read no table when they are evaluated. The set of
// each expr.Probe in them is a *ValueSet.
func (e *Engine) Complete() *Engine {
	next := *e
	next.complete = true
	return &next
}

// Among is like Complete, for a live query that needs only some rows of the table. Its conditions may
// hide other rows, so that a large subquery reads only the parents of these.
func (e *Engine) Among(rows *predicate.Rows) *Engine {
	next := e.Complete()
	next.live, next.among, next.amongDigest = true, nil, ""
	for _, c := range rows.Columns() {
		if len(c.Values) == 0 || len(c.Values) > predicate.MaxKeys || !e.isCompared(rows.Table, c.Place) {
			continue
		}
		in := expr.In{X: expr.Column{Name: rows.Table.Schema().Columns[c.Place].Name}}
		for _, v := range c.Values {
			in.List = append(in.List, expr.Literal{Value: v})
		}
		next.among, next.amongDigest = append(next.among, in), digest(next.amongDigest, expr.SQL(in))
	}
	return next
}

// isCompared reports whether a policy of t compares a column with the result of a subquery. Queries
// that differ only in other columns share a Bound.
func (e *Engine) isCompared(t *catalog.Table, place int) bool {
	compares := func(n expr.Node) bool {
		call, _ := n.(expr.Call)
		return call.Name == memberCall && slices.ContainsFunc(call.Args, func(x expr.Node) bool { return placeOf(t, x) == place })
	}
	c := e.newestCatalog()
	for _, p := range c.Rights().Policies(t.ID) {
		if read, err := e.parsedIn(c, p); err == nil && p.Using != "" && contains(read.using.Node, compares) {
			return true
		}
	}
	return false
}

// awaitTurn waits until no other call is binding key. One change wakes all live queries of a caller,
// and only the first has to bind the policies.
func (e *shared) awaitTurn(ctx context.Context, key boundKey) (release func(), _ error) {
	done := make(chan struct{})
	for {
		other, busy := e.turns.LoadOrStore(key, done)
		if !busy {
			return func() {
				e.turns.Delete(key)
				close(done)
			}, nil
		}
		released, _ := other.(chan struct{})
		select {
		case <-released:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
