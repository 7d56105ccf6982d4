package bind

import (
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// commonType returns the type to which two values are converted in one column.
func (b *binder) commonType(x, y *plan.Scalar) datum.Type {
	if !b.Standing {
		return wider(x.Type(), y.Type())
	}
	both, err := b.compile(expr.Call{Name: "coalesce", Args: []expr.Node{x.Node, y.Node}}, false)
	if err != nil {
		refuse("it mixes %s and %s; cast one of them", x.Type(), y.Type())
	}
	return both.Type().Plain()
}

// wider is commonType for the cases in which DuckDB's choice is certain.
func wider(x, y datum.Type) datum.Type {
	switch {
	case x.Equal(y) || y.Kind == datum.Null || x.Kind.IsInteger() && y.Kind.IsInteger() && x.Kind > y.Kind:
		return x
	case x.Kind != datum.Null && (!x.Kind.IsInteger() || !y.Kind.IsInteger()):
		refuse("it mixes %s and %s in one column", x, y)
	}
	return y
}

func converted(n expr.Node, from, to datum.Type) expr.Node {
	if from.Equal(to) {
		return n
	}
	return expr.Cast{X: n, Type: to}
}

func (b *block) values(s *scope) (r relation) {
	v, types := new(plan.Values), make([]datum.Type, len(b.Values[0]))
	for _, list := range b.Values {
		if len(list) != len(types) {
			refuse("its VALUES lists differ in length")
		}
		row := make([]*plan.Scalar, len(list))
		for i, n := range list {
			row[i] = b.scalar(b.within(s).bind(n))
			if t := row[i].Type(); b.Stored && types[i].Kind != datum.Null && !t.Equal(types[i]) {
				types[i] = b.commonType(b.scalar(plan.Ref(b.newColumn(types[i]))), row[i])
			} else {
				types[i] = wider(types[i], t)
			}
		}
		v.Rows = append(v.Rows, row)
	}
	for i, t := range types {
		r.columns = append(r.columns, column{name: "col" + strconv.Itoa(i), id: b.newColumn(t)})
		for _, row := range v.Rows {
			if !row[i].Type().Equal(t) {
				row[i] = b.scalar(expr.Cast{X: row[i].Node, Type: t})
			}
		}
	}
	v.Columns = r.ids()
	r.Node = plan.New(v)
	return b.typed(r)
}

// setOperation binds UNION, INTERSECT or EXCEPT. The caller removes duplicates from the result.
func (b *block) setOperation(s *scope) relation {
	left, right := b.query(b.Union[0], s), b.query(b.Union[1], s)
	op, columns := b.align(&left, &right)
	if b.Intersect {
		op.Kind = plan.Intersect
	} else if b.Except {
		op.Kind = plan.Except
		if b.Distinct {
			left.add(&plan.Distinct{Keys: op.Operands[0]})
		}
	}
	return b.typed(relation{plan.New(op, left.Node, right.Node), columns})
}

// align converts two operands to their common types.
func (b *binder) align(left, right *relation) (op *plan.SetOperation, columns []column) {
	if len(left.columns) != len(right.columns) {
		refuse("the operands of a set operation have different columns")
	}
	op = new(plan.SetOperation)
	for i, c := range left.columns {
		t := b.commonType(b.scalar(plan.Ref(c.id)), b.scalar(plan.Ref(right.columns[i].id)))
		for side, r := range []*relation{left, right} {
			id := r.columns[i].id
			op.Operands[side] = append(op.Operands[side], b.project(r, converted(plan.Ref(id), b.Fields[id].Type, t)))
		}
		c.id = b.newColumn(t)
		op.Columns, columns = append(op.Columns, c.id), append(columns, c)
	}
	return op, columns
}

// withQuery is a query of WITH. Each reference to it is bound separately.
type withQuery struct {
	*parse.Relation
	recursive bool

	// These fields are set within the second operand of a recursive query.
	columns  []column
	previous plan.Column
}

// expand binds a reference to the WITH query that s defines.
func (b *binder) expand(s *scope) (r relation) {
	switch w := s.with; {
	case w.columns != nil:
		r.columns = slices.Clone(w.columns)
		for i, c := range r.columns {
			r.columns[i].id = b.newColumn(b.Fields[c.id].Type)
		}
		r.Node = plan.New(&plan.Unnest{Lists: []*plan.Scalar{b.scalar(plan.Ref(w.previous))}, Columns: r.ids()})
	case w.recursive && w.Query.Union != nil:
		r = b.recursion(w, s.parent)
	default:
		r = b.query(w.Query, s.parent)
	}
	return b.renamed(b.typed(r), s.with.Relation)
}

func (b *binder) recursion(w *withQuery, s *scope) relation {
	q := w.Query
	if q.Intersect || q.Except || len(q.With)+len(q.OrderBy) > 0 || q.Limit.Given || q.Offset.Given {
		refuse("a recursive query is more than a UNION")
	}
	first := b.typed(b.query(q.Union[0], s))
	previous := b.newColumn(datum.Type{Kind: datum.List, Elem: new(datum.Type)})
	inner := s.child(nil)
	inner.with = &withQuery{Relation: w.Relation, columns: first.columns, previous: previous}
	step := b.query(q.Union[1], inner)
	op, columns := b.align(&first, &step)
	if !step.Free.Has(previous) || !slices.Equal(op.Operands[0], first.ids()) {
		refuse("a recursive query changes its types, or does not refer to itself")
	}
	return relation{plan.New(&plan.Recursion{SetOperation: *op, Previous: previous, Distinct: q.Distinct}, first.Node, step.Node), columns}
}
