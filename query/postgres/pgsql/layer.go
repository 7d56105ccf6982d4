package pgsql

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// layers moves the inputs of a query to a subquery where DuckDB cannot compute them in place: the
// arguments of nested set-returning functions, the volatile arguments that the columns of such a function
// share, and the volatile keys of a window.
type layers struct{ *analyzer }

// split returns q itself if it needs no subquery.
func (a layers) split(q *query, s *scope) *query {
	if !s.unnests && s.windowKeys == nil {
		return q
	}
	all := sqltree.List.Of(q.selectList(), sqltree.List.Of(each(q.order, func(by pgfunc.Sort) *sqltree.Node { return by.Node })...))
	h := &hoisting{byValue: s.values(), byIdentity: untyped(outermost(all, isAggregation))}
	groups := sqltree.List.Of(pgfunc.Nodes(q.group)...)
	switch depth, shared := max(setDepth(all), setDepth(groups)), a.sharedArguments(q); {
	case depth > 1:
		isInner := func(n *sqltree.Node) bool { return isUnnest(n) && setDepth(n) < depth }
		h.byValue = append(h.byValue, untyped(outermost(sqltree.List.Of(all, groups), isInner))...)
		if setDepth(groups) == depth {
			h.byIdentity = nil
			return a.beforeGrouping(q, h, s)
		}
		h.byIdentity = append(h.byIdentity, shared...)
	case shared != nil:
		h.byIdentity = append(h.byIdentity, shared...)
	case s.windowKeys != nil && len(outermost(all, isWindow)) > 0:
		h.byValue, h.byIdentity = append(h.byValue, s.windowKeys...), groupAggregates(all)
	default:
		return q
	}
	if groups.Contains(func(n *sqltree.Node) bool { return n.Is(sqltree.GroupingSet) }) {
		a.unsupported(-1, "a nested set-returning function or a volatile window with grouping sets")
	}
	h.byValue, h.moved = append(h.byValue, q.group...), query{from: q.from, where: q.where, group: q.group, having: q.having}
	outer := *q
	outer.where, outer.group, outer.having = nil, nil, nil
	return a.over(outer, h, s)
}

// beforeGrouping is split for a query that groups by a nested set-returning function.
func (a layers) beforeGrouping(q *query, h *hoisting, s *scope) *query {
	outer := *q
	h.moved, outer.where = query{from: q.from, where: q.where}, nil
	return a.over(outer, h, s)
}

// withSharedArguments is split for the calls of an item of FROM.
func (a layers) withSharedArguments(q *query) *query {
	if shared := a.sharedArguments(q); shared != nil {
		return a.over(*q, &hoisting{byIdentity: shared}, new(scope))
	}
	return q
}

// over returns q as a query of h.moved, to which it moves its inputs.
func (a layers) over(q query, h *hoisting, s *scope) *query {
	alias := sqltree.Name.With(a.names.add("input"))
	h.read = func(i int, t pgvalue.Type) *sqltree.Node {
		n := sqltree.Path.Of(alias, sqltree.Name.With(fieldName(i)))
		numerics(a).link(typed{Node: n, Type: t}, h.moved.targets[i].Node)
		return n
	}
	apply := func(x typed) typed {
		x.Node, x.Row = h.apply(x.Node), nil
		return x
	}
	q.targets = each(q.targets, func(t target) target {
		t.typed = apply(t.typed)
		return t
	})
	q.order = each(q.order, func(by pgfunc.Sort) pgfunc.Sort { return pgfunc.Sort{Expr: apply(by.Expr), Direction: by.Direction} })
	if q.distinctOn != nil {
		q.distinctOn = each(q.distinctOn, apply)
	}
	q.group, q.having = each(q.group, apply), h.apply(q.having)
	q.from = []*sqltree.Node{sqltree.As.Of(a.split(&h.moved, s).nested(), alias)}
	return &q
}

func untyped(nodes []*sqltree.Node) []typed {
	return each(nodes, func(n *sqltree.Node) typed { return typed{Node: n} })
}

func isWindow(n *sqltree.Node) bool { return n.Is(sqltree.Over) }

// setDepth returns how deeply the set-returning functions of a tree are nested.
func setDepth(tree *sqltree.Node) (depth int) {
	for _, n := range outermost(tree, isUnnest) {
		depth = max(depth, 1+setDepth(n.Args[0]))
	}
	return depth
}

// sharedArguments returns the volatile operands that the set-returning functions of q repeat, or nil.
func (a layers) sharedArguments(q *query) (all []typed) {
	if !a.staging.effects && !a.staging.volatile {
		return nil
	}
	var calls, lists []*sqltree.Node
	for _, n := range outermost(q.selectList(), isUnnest) {
		if !slices.Contains(calls, n) { // the fields of one result
			calls, lists = append(calls, n), append(lists, n.Args[0])
		}
	}
	for rest := sqltree.List.With("", lists...); ; {
		operand := caller(a).repeatedOperand(rest)
		if operand == nil {
			return all
		}
		all = append(all, typed{Node: operand})
		rest = rest.Replace(func(n *sqltree.Node) *sqltree.Node { return when(n == operand, sqltree.Null) })
	}
}

// groupAggregates returns the aggregates of a tree that are not window functions.
func groupAggregates(tree *sqltree.Node) []typed {
	ofWindow := map[*sqltree.Node]bool{}
	return untyped(outermost(tree, func(n *sqltree.Node) bool {
		if isWindow(n) {
			ofWindow[n], ofWindow[n.Args[0]], ofWindow[n.Args[0].Arg(0)] = true, true, true // the last is the call of a Filter
		}
		return isAggregation(n) && !ofWindow[n]
	}))
}
