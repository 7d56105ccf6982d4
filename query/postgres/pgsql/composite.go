package pgsql

import (
	"slices"
	"strconv"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// array translates ARRAY[...]. to is the type to which it is cast, or nil.
func (a exprTranslator) array(e *pg.A_ArrayExpr, to *pgvalue.Type, s *scope) typed {
	if len(e.Elements) == 0 {
		if to == nil {
			a.invalid(e.Location, "42P18", "cannot determine type of empty array")
		}
		return a.coerce(typed{Node: sqltree.Fill("'{}'"), Type: null.Type, Constant: new("{}")}, *to, pgfunc.Explicit, e.Location)
	}
	xs := a.unify("ARRAY", e.Location, each(e.Elements, func(n *pg.Node) typed {
		if inner := n.GetAArrayExpr(); inner != nil {
			return a.array(inner, to, s)
		}
		if to == nil {
			return a.expr(n, s)
		}
		x := a.exprFor(n, to.Element(), pgfunc.Explicit, s)
		if x.Type.IsArray() {
			return a.coerce(x, *to, pgfunc.Explicit, e.Location)
		}
		return a.coerce(x, to.Element(), pgfunc.Explicit, e.Location)
	})...)
	return typed{Node: sqltree.Group.Of(sqltree.Array.Of(pgfunc.Nodes(xs)...)), Type: xs[0].Type.Array()}
}

func fieldName(i int) string { return "f" + strconv.Itoa(i+1) }

func (a exprTranslator) rowFields(row *pg.RowExpr, s *scope) (fields []target) {
	for _, n := range row.Args {
		all, ok := a.expand(n, s)
		if !ok {
			all = []target{{typed: a.expr(n, s)}}
		}
		for _, t := range all {
			fields = append(fields, target{typed: t.typed, name: fieldName(len(fields))})
		}
	}
	return fields
}

func (a exprTranslator) record(fields []target) typed {
	if len(fields) == 0 {
		a.unsupported(-1, "a row without fields")
	}
	t, items := pgvalue.Builtin(pgvalue.Record), make([]*sqltree.Node, len(fields))
	for i, f := range fields {
		x := pgfunc.Padded(a.known(f.typed))
		t.Fields, items[i] = append(t.Fields, pgvalue.Column{Name: f.name, Type: x.Type}), sqltree.Field.With(fieldName(i), x.Node)
	}
	return typed{Node: sqltree.Call.With(parse.RecordFunction, items...), Type: t, Row: new(valuesOf(fields))}
}

func valuesOf(fields []target) []typed { return each(fields, func(f target) typed { return f.typed }) }

func (a *analyzer) fields(x typed) (fields []target) {
	all, err := a.env.Fields(x)
	a.check(-1, err)
	for i, f := range x.Type.Fields {
		fields = append(fields, target{typed: all[i], name: f.Name})
	}
	return fields
}

// exprFor is expr for a value that is converted to a type next. That determines the types of the
// parameters in a row constructor.
func (a exprTranslator) exprFor(n *pg.Node, to pgvalue.Type, c pgfunc.Context, s *scope) typed {
	if row := n.GetRowExpr(); row != nil && to.IsComposite() && a.intercept == nil {
		return a.must(row.Location)(a.env.PackIn(c, to, valuesOf(a.rowFields(row, s))))
	}
	return a.expr(n, s)
}

// withoutStars replaces each (x).* in a row of VALUES with the fields of x.
func (a exprTranslator) withoutStars(row []*pg.Node, s *scope) []*pg.Node {
	for i, n := range slices.Backward(row) {
		in := n.GetAIndirection()
		if !isStar(in.GetIndirection()) {
			continue
		}
		fields, _ := a.expand(n, s)
		row = slices.Replace(row, i, i+1, each(fields, func(f target) *pg.Node {
			field := proto.CloneOf(n)
			field.GetAIndirection().Indirection[len(in.Indirection)-1] = pg.MakeStrNode(f.name)
			return field
		})...)
	}
	return row
}

// expandComposites gives the fields of the composite results of functions in FROM their own columns.
func (a exprTranslator) expandComposites(q *query) *query {
	q = a.wrap(q)
	q.targets = slices.Concat(each(q.targets, func(t target) []target {
		if t.Type.IsComposite() {
			return a.fields(t.typed)
		}
		return []target{t}
	})...)
	return q
}

// indirection translates the subscripts and field selections after an expression.
func (a exprTranslator) indirection(n *pg.Node, steps []*pg.Node, s *scope) typed {
	x, at := a.expr(n, s), location(n)
	for i, step := range steps {
		switch index := step.GetAIndices(); {
		case index == nil:
			fields, name := a.fields(x), step.GetString_().GetSval()
			place := slices.IndexFunc(fields, func(f target) bool { return f.name == name })
			if place < 0 {
				a.fail(at, problem.UnknownColumn, "could not identify column %q in record data type", name)
			}
			a.bindings.noteField(selectionOf(n, i), x.Type)
			x = fields[place].typed
		case index.IsSlice && len(steps) > 1:
			a.unsupported(at, "a slice of several dimensions")
		case index.IsSlice:
			x = a.must(at)(a.env.Slice(x, a.bound(index.Lidx, s), a.bound(index.Uidx, s)))
		default:
			if x = a.must(at)(a.env.Subscript(x, a.expr(index.Uidx, s))); i == len(steps)-1 && x.Type.IsArray() {
				a.unsupported(at, "an array reference with too few subscripts")
			}
		}
	}
	return x
}

// bound translates an optional bound of a slice.
func (a exprTranslator) bound(n *pg.Node, s *scope) *typed {
	if n == nil {
		return nil
	}
	return new(a.expr(n, s))
}
