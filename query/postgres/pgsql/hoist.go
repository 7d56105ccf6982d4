package pgsql

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/routine/callback"
)

// hoisting moves the inputs of expressions to another part of the statement.
type hoisting struct {
	byValue    []typed // columns and grouping keys
	byIdentity []typed // aggregates, which may equal those of a subquery
	read       func(place int, t pgvalue.Type) *sqltree.Node
	moved      query
}

// move returns the expression that reads x from the other part.
func (h *hoisting) move(x typed) *sqltree.Node {
	i := slices.IndexFunc(h.moved.targets, func(t target) bool { return t.Node == x.Node })
	if i < 0 {
		i = len(h.moved.targets)
		h.moved.targets = append(h.moved.targets, target{typed: x, name: fieldName(i)})
	}
	return h.read(i, x.Type)
}

// apply moves the inputs of an expression.
func (h *hoisting) apply(n *sqltree.Node) *sqltree.Node {
	return n.Replace(func(n *sqltree.Node) *sqltree.Node {
		if i := slices.IndexFunc(h.byIdentity, func(x typed) bool { return x.Node == n }); i >= 0 {
			return h.move(h.byIdentity[i])
		}
		if i := slices.IndexFunc(h.byValue, func(x typed) bool { return x.Constant == nil && x.Node.Equal(n) }); i >= 0 {
			return h.move(h.byValue[i])
		}
		return nil
	})
}

// effectsLast splits a query, so that its functions with effects are called after its other conditions, its
// order and its limit have been applied. DuckDB would call them for whole vectors of rows before that. The
// other routines in the select list follow a sort with a limit too, because calls are expensive.
func (a stager) effectsLast(q *query, s *scope) *query {
	isTop := a.staging.calls && a.staging.allowed && s.outermost && len(q.order) > 0 && q.tail.limit != nil && q.tail.locking == nil
	isLate := func(n *sqltree.Node) bool { return n.HasEffects() || isTop && n.Contains(isStableCall) }
	if !a.staging.effects && !isTop || len(q.from) == 0 || q.distinct || s.unnests || q.selectList().Calls("GROUPING") {
		return q
	}
	alias := sqltree.Name.With(a.names.add("input"))
	h := &hoisting{byValue: slices.Concat(q.group, s.values()), byIdentity: s.aggregated, moved: *q}
	h.read = func(i int, t pgvalue.Type) *sqltree.Node {
		n := sqltree.Path.Of(alias, sqltree.Name.With(fieldName(i)))
		numerics(a).link(typed{Node: n, Type: t}, h.moved.targets[i].Node)
		return n
	}
	h.moved.targets, h.moved.with = nil, nil
	outer := &query{with: q.with, oneRow: q.oneRow, targets: each(q.targets, func(t target) target {
		sorted := slices.ContainsFunc(q.order, func(by pgfunc.Sort) bool { return by.Node.Equal(t.Node) })
		if isLate(t.Node) && !sorted {
			t.typed = typed{Node: h.apply(t.Node), Type: t.Type}
		} else if texts := heldTexts([]typed{t.typed}); texts != nil && t.column != nil && len(q.group) == 0 {
			t.typed = typed{Node: digits.Held(h.move(texts[0]), t.Node), Type: t.Type}
		} else if !isFixed(t.typed) {
			t.typed = typed{Node: h.move(t.typed), Type: t.Type}
		}
		return t
	})}
	if q.where.HasEffects() && len(q.group)+len(s.aggregated) == 0 && q.having == nil && q.tail.locking == nil {
		h.moveCondition(outer)
	}
	own := outer.selectList().Replace(func(n *sqltree.Node) *sqltree.Node { return when(n.Is(sqltree.Query), sqltree.Null) })
	if outer.where == nil && !isLate(outer.selectList()) || own.Contains(isQueryOrAggregate) {
		return q
	}
	inner := &h.moved
	if !slices.ContainsFunc(inner.targets, func(t target) bool { return t.Type.Fields != nil && t.Type.Name == nil }) {
		inner, _ = a.lift(inner, s.parent)
	}
	outer.from = []*sqltree.Node{sqltree.As.Of(inner.nested(), alias)}
	return outer
}

func isStableCall(n *sqltree.Node) bool {
	kind, _ := callback.Split(n.Target())
	return kind == callback.Stable
}

// moveCondition gives the outer query the conditions with effects, and the limit that follows them.
func (h *hoisting) moveCondition(outer *query) {
	var early, late []*sqltree.Node
	for _, n := range h.moved.where.Conjuncts() {
		if n.HasEffects() {
			late = append(late, h.apply(n))
		} else {
			early = append(early, n)
		}
	}
	h.moved.where, outer.where = sqltree.Chain("AND", early...), sqltree.Chain("AND", late...)
	h.moved.tail, outer.tail = tail{}, h.moved.tail
}

// needsQuery reports whether a write cannot evaluate an expression by itself.
func needsQuery(n *sqltree.Node) bool {
	return n.Contains(func(n *sqltree.Node) bool {
		return n.Is(sqltree.Query) || n.Is(sqltree.Lambda) || n.Is(sqltree.Call) && builtin.NeedsQuery(n.Text) ||
			n.IsCall(callback.Function, duck.HostFunction, parse.RecordFunction, "random")
	})
}

// differsByRow reports whether RETURNING has a function that a write would call once for all its rows.
func differsByRow(n *sqltree.Node) bool {
	return n.Calls(pgeval.RandomUUID, "pg_clock_timestamp")
}

// returned is a RETURNING clause that a query evaluates on the rows of its write.
type returned struct {
	step  *Step
	query *query
}

// returnedInputs returns the columns that a write must return, so that a query can compute targets.
func (a stager) returnedInputs(targets []target, s *scope) *query {
	step := a.newStep()
	step.asText = numerics(a).isExact()
	q, row := a.numbered(a.all(step.Name))
	h := &hoisting{byValue: s.values(), read: func(i int, t pgvalue.Type) *sqltree.Node { return a.field(step.Name, row, i, t).Node }}
	generated := func(n *sqltree.Node) *sqltree.Node { // a query lacks these functions
		if t := map[string]string{"ulid": "text", "snowflake_id": "int8"}[n.Text]; t != "" && n.Is(sqltree.Call) {
			return caller(a).callback(callback.Builtin.Of(n.Text), pgvalue.Named(t)).Node
		}
		return nil
	}
	q.targets = each(targets, func(t target) target {
		x := a.known(t.typed)
		t.typed = typed{Node: h.apply(x.Node).Replace(generated), Type: x.Type}
		return t
	})
	a.staging.returned = &returned{step, q}
	return &h.moved
}

// returningStep makes the write that was just translated a step. The query is nil without RETURNING.
func (a stager) returningStep(write *sqltree.Node) (*Step, *query) {
	r := a.staging.returned
	if a.staging.returned = nil; r == nil {
		r = &returned{step: a.newStep()}
	} else if own := write.Arg(0); own.Is(sqltree.With) || own.Is(sqltree.WithRecursive) {
		r.query.with = own
	}
	r.step.Write, r.step.When = a.complete(write), After
	if r.step.View, a.staging.view = a.staging.view, nil; r.step.View != nil {
		r.step.Write, r.step.Query = nil, r.step.Write
	}
	return r.step, r.query
}

// perConflict returns an expression of DO UPDATE in a form that the write can evaluate.
func (a stager) perConflict(n *sqltree.Node, t pgvalue.Type, s *scope) *sqltree.Node {
	if !a.staging.allowed || !needsQuery(n) {
		return n
	}
	h := &hoisting{byValue: s.values(), read: func(i int, t pgvalue.Type) *sqltree.Node {
		return a.field(callback.Outer, sqltree.Int(1), i, t).Node
	}}
	step := a.newStep()
	step.Query = a.complete((&query{targets: []target{{typed: typed{Node: h.apply(n)}, name: "value"}}}).node())
	return caller(a).callback(callback.Query.Of(step.Name), t, pgfunc.Nodes(valuesOf(h.moved.targets))...).Node
}
