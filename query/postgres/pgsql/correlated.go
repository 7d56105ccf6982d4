package pgsql

import (
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/routine/callback"
)

// perOuterRow makes a correlated subquery a step if it locks rows, or if its LIMIT or OFFSET depends on
// the outer row. The step runs for each such row, whose columns are its last parameters.
func (a stager) perOuterRow(q *query, outer *scope) *query {
	if !a.staging.allowed || q.tail == (tail{}) {
		return q
	}
	var inputs []*sqltree.Node
	h := &hoisting{read: func(i int, t pgvalue.Type) *sqltree.Node {
		if i == len(inputs) {
			inputs = append(inputs, sqltree.Param.With("input"+strconv.Itoa(i)))
		}
		return sqltree.Cast.With(t.Held.Plain().Declared(), inputs[i])
	}}
	for ; outer != nil; outer = outer.parent {
		h.byValue = append(h.byValue, outer.values()...)
	}
	isOuter := func(n *sqltree.Node) bool { return has(h.byValue, n) }
	if !q.tail.limit.Contains(isOuter) && !q.tail.offset.Contains(isOuter) && (q.tail.locking == nil || !q.node().Contains(isOuter)) {
		return q
	}
	held := a.packed(q)
	tree := h.apply(a.complete(held.node()))
	if tree == nil {
		return q
	}
	s := a.newStep()
	s.Query, s.inputs, s.asText = tree, inputs, numerics(a).isExact()
	args := each(h.moved.targets, func(t target) *sqltree.Node { return t.Node })
	return a.rows(callback.Returned, caller(a).callback(callback.Rows.Of(s.Name), pgvalue.Builtin(pgvalue.Int8).Array(), args...).Node, held.columns())
}

// numberInputs places the inputs of s after the parameters of its statement.
func (s *Step) numberInputs(params int) {
	if s.inputs == nil {
		return
	}
	s.Params = params
	s.Query = s.Query.Replace(func(n *sqltree.Node) *sqltree.Node {
		if i := slices.IndexFunc(s.inputs, n.Equal); i >= 0 {
			return sqltree.Param.With(strconv.Itoa(params + i + 1))
		}
		return nil
	})
}
