package pgsql

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// setOperation is a UNION, INTERSECT or EXCEPT whose operands still have their own types.
type setOperation struct {
	operator    string
	left, right *query
	chained     bool // left needs no parentheses if it is a set operation
}

// combined converts the operands of o to the types of targets, and combines them.
func (a *analyzer) combined(o *setOperation, targets []target) *sqltree.Node {
	term := func(t *query, chained bool) *sqltree.Node {
		t = a.convert(t, func(i int, x typed) typed {
			x = a.coerce(x, targets[i].Type, pgfunc.Implicit, -1)
			if !a.release04 {
				x = pgfunc.Covered(x, targets[i].Type)
			}
			return pgfunc.Unpadded(x)
		}, false)
		if t.with == nil && t.tail == (tail{}) && len(t.order) == 0 && (t.set == nil || chained) {
			return t.node()
		}
		return t.nested()
	}
	return sqltree.Set.With(o.operator, term(o.left, o.chained), term(o.right, false))
}

// mayExceed reports whether a column of q, or of one of its operands, has more integer digits than t.
func (q *query) mayExceed(i int, t pgvalue.Type) bool {
	x, o := q.targets[i].typed, q.operation
	return x.Type.OID == pgvalue.Numeric && pgfunc.Covered(x, t).Node != x.Node || o != nil && (o.left.mayExceed(i, t) || o.right.mayExceed(i, t))
}

// withAllDigits makes a set operation return the plain numerics as text that its common type might not hold.
func (a numerics) withAllDigits(q *query) *query {
	wide := map[int]pgvalue.Type{}
	for i, t := range q.targets {
		if t.Type.OID == pgvalue.Numeric && t.Type.Held.Width != 0 && q.mayExceed(i, t.Type) {
			wide[i] = t.Type
		}
	}
	if len(wide) == 0 {
		return q
	}
	outer := a.wrap(a.asTexts(&query{with: q.with, set: q.set, operation: q.operation, targets: q.targets}, wide))
	for _, by := range q.order {
		i := slices.IndexFunc(q.targets, func(t target) bool { return t.Node.Equal(by.Node) })
		keys := []typed{outer.targets[i].typed}
		if _, isText := wide[i]; isText { // the integer part, and the fraction with its sign
			keys = []typed{
				of(pgvalue.Numeric, sqltree.Cast.With("DECIMAL(38,0)", sqltree.Fill("split_part($1, '.', 1)", keys[0].Node))),
				of(pgvalue.Numeric, sqltree.Cast.With("DECIMAL(38,37)", sqltree.Fill("regexp_replace($1, '[0-9]+', '0')", keys[0].Node))),
			}
		}
		for _, by.Expr = range keys {
			outer.order = append(outer.order, by)
		}
	}
	for i, t := range wide {
		outer.targets[i].Type = t.WithOwnScale()
	}
	outer.tail = q.tail
	return outer
}

// asTexts converts some numeric columns of q to texts that are equal if the numbers are.
func (a numerics) asTexts(q *query, columns map[int]pgvalue.Type) *query {
	text := pgvalue.Builtin(pgvalue.Text)
	if q.operation == nil || len(q.order) > 0 {
		return a.convert(q, func(i int, x typed) typed {
			t, ok := columns[i]
			if !ok {
				return x
			}
			trimmed, err := a.env.Call(pgfunc.Call{Name: "trim_scale", Args: []typed{a.coerce(x, t, pgfunc.Implicit, -1)}})
			a.check(-1, err)
			return a.coerce(trimmed.Expr, text, pgfunc.Explicit, -1)
		}, false)
	}
	out, o := *q, *q.operation
	out.targets = slices.Clone(q.targets)
	for i := range columns {
		out.targets[i].Type = text
	}
	o.left, o.right = a.asTexts(o.left, columns), a.asTexts(o.right, columns)
	out.operation, out.set = &o, a.combined(&o, out.targets)
	return &out
}
