package pgsql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// isPartial reports whether an item of SET assigns to a subscript or a field.
func isPartial(n *pg.Node) bool {
	r := n.GetResTarget()
	return len(r.Indirection) > 0 && r.Val.GetMultiAssignRef() == nil
}

// partialSets translates the partial items of SET to one assignment for each of their columns.
func (w writer) partialSets(list []*pg.Node, s *scope) []*sqltree.Node {
	columns, values := w.partialValues(list, s)
	return each(columns, func(c *column) *sqltree.Node {
		return sqltree.Infix.With("=", sqltree.Name.With(c.Name), w.must(-1)(w.env.Assign(values[c], c.Column)).Node)
	})
}

// partialValues returns the columns of the partial items of SET, and their complete values.
func (w writer) partialValues(list []*pg.Node, s *scope) (columns []*column, values map[*column]typed) {
	values = map[*column]typed{}
	for _, n := range list {
		if !isPartial(n) {
			continue
		}
		r := n.GetResTarget()
		c := w.column(pg.MakeResTargetNodeWithName(r.Name, r.Location))
		if !slices.Contains(columns, c) {
			columns, values[c] = append(columns, c), c.value()
		}
		values[c] = w.withPart(values[c], r.Indirection, r, s)
		limitGrowth(w.analyzer, values[c], n)
	}
	return columns, values
}

// withPart returns whole with the value of r in the part that some steps select.
func (w writer) withPart(whole typed, steps []*pg.Node, r *pg.ResTarget, s *scope) typed {
	if len(steps) == 0 {
		return exprTranslator{w.analyzer}.exprFor(r.Val, whole.Type, pgfunc.Assignment, s)
	}
	if name := steps[0].GetString_().GetSval(); name != "" && whole.Type.IsComposite() {
		fields := w.fields(whole)
		i := slices.IndexFunc(fields, func(f target) bool { return f.name == name })
		if i < 0 {
			w.fail(r.Location, problem.UnknownColumn, "type %s has no field %q", whole.Type, name)
		}
		fields[i].typed = w.withPart(fields[i].typed, steps[1:], r, s)
		return w.must(r.Location)(w.env.PackIn(pgfunc.Assignment, whole.Type, valuesOf(fields)))
	}
	if slice := steps[0].GetAIndices(); slice.GetIsSlice() && len(steps) == 1 {
		return w.must(r.Location)(w.env.WithSlice(whole, exprTranslator{w.analyzer}.bound(slice.Lidx, s), exprTranslator{w.analyzer}.bound(slice.Uidx, s), w.expr(r.Val, s)))
	}
	subscripts := each(steps, func(step *pg.Node) typed {
		if index := step.GetAIndices(); index == nil || index.IsSlice {
			w.unsupported(r.Location, "an assignment to this part of a column")
		}
		return w.expr(step.GetAIndices().Uidx, s)
	})
	return w.must(r.Location)(w.env.WithElement(whole, subscripts, w.expr(r.Val, s)))
}
