package write

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/write/compiled"
	"kalamlog.dev/kalam/query/write/quotient"
	"kalamlog.dev/kalam/query/write/sequencefunc"
)

// draftValues adds the mutations of VALUES of which only DuckDB can compute some. DuckDB would give
// the values of a column one type, which may change them. So it gets only those values that package
// expr cannot compute, each as a column of a single row.
func (in *inserter) draftValues(ctx context.Context, rows [][]parse.Clause) error {
	if err := in.Begin(make([]result.Column, len(rows[0]))); err != nil {
		return err
	}
	trees := sqltree.TreeOf(in.Select.Tree)
	var asked []*sqltree.Node
	var wanted []*datum.Value
	var exact quotient.Columns
	values, budget := make([][]datum.Value, len(rows)), meter.DefaultBudget()
	for i, row := range rows {
		values[i] = make([]datum.Value, len(row))
		for j, part := range row {
			if trees.Is(sqltree.Values) {
				part.Tree = trees.Args[i].Args[j]
			}
			column := in.schema.Columns[in.places[j]]
			if part.Empty() || in.computes(ctx, budget, part, column.Type, &values[i][j]) {
				continue
			}
			value, quotient := in.newValue(part, column)
			exact.Note(len(wanted), quotient, column)
			asked, wanted = append(asked, value), append(wanted, &values[i][j])
		}
	}
	if err := in.ask(ctx, asked, exact, wanted); err != nil {
		return err
	}
	for i, row := range rows {
		for j, part := range row {
			in.set[in.places[j]] = !part.Empty()
		}
		if err := in.take(values[i]); err != nil {
			return err
		}
	}
	return nil
}

// computes reports whether package expr computes a value for a column of type t, and stores it in v.
// All values together have one budget, because they are kept until the query has run.
func (in *inserter) computes(ctx context.Context, budget *meter.Budget, value parse.Clause, t datum.Type, v *datum.Value) bool {
	n, ok := in.expression(value)
	if !ok {
		return false
	}
	if l, ok := n.(expr.Literal); ok {
		*v = l.Value
		return true
	}
	var err error
	*v, err = in.constant(ctx, budget, n, nil, t)
	return err == nil
}

// expression converts a value. ok is false if package expr cannot represent it.
func (in *inserter) expression(value parse.Clause) (_ expr.Node, ok bool) {
	if value.Tree != nil {
		return sqltree.Value(sqltree.TreeOf(value.Tree))
	}
	n, err := parse.ValueAt(in.Text, value.Part)
	return n, err == nil
}

// ask evaluates values with a query of one row, and stores them in wanted.
func (in *inserter) ask(ctx context.Context, values []*sqltree.Node, exact quotient.Columns, wanted []*datum.Value) error {
	if len(wanted) == 0 {
		return nil
	}
	q := in.compose(in.allRows(in.With, sqltree.Query.Of(sqltree.Values.Of(sqltree.Group.Of(values...)))))
	return in.query(ctx, q, result.Rows(func(row []datum.Value) error {
		row, err := exact.Resolve(row)
		if err == nil {
			row, err = result.Keep(row)
		}
		for i := range min(len(row), len(wanted)) {
			*wanted[i] = row[i]
		}
		return err
	}))
}

// checkGenerated applies OVERRIDING to a value for a column with a sequence or an expression.
func (in *inserter) checkGenerated(place int) error {
	c := &in.schema.Columns[place]
	if c.Identity() != "" && (in.OverridesUser || in.OverridesSystem) {
		in.set[place] = in.OverridesSystem
		return nil
	}
	return drafting.CheckAssignable(c)
}

// keptValue returns the programs of a value in a row of VALUES. It returns nil for one that needs none.
func (in *inserter) keptValue(row, i int) *compiled.Expression {
	switch in.Rows[row][i].(type) {
	case expr.Literal, expr.Param:
		return nil
	}
	return element(in.kept.values, row*len(in.Rows[0])+i)
}

// programOf is compiled.Expression.For for a value of VALUES and a column of type t.
func (in *inserter) programOf(n expr.Node, kept *compiled.Expression, t datum.Type) (compiled.Program, bool) {
	return kept.For(in.Call, n, func() []datum.Field { return nil }, func(n expr.Node, fields []datum.Field) (expr.Node, *expr.Program, error) {
		in.Compilations.Add(1)
		program, err := expr.Compile(expr.ForColumn(n, t), fields)
		return n, program, err
	})
}

// constant evaluates a value of VALUES for a column of type t. kept may be nil.
func (in *inserter) constant(ctx context.Context, budget *meter.Budget, n expr.Node, kept *compiled.Expression, t datum.Type) (datum.Value, error) {
	if v, ok := in.PlainValue(n); ok && v.Kind() == t.Kind {
		return v, nil
	}
	if p, ok := in.programOf(n, kept, t); ok {
		if v, err := p.Eval(p.Over(nil)); err == nil {
			return v, nil
		}
	}
	if kept != nil {
		in.Compilations.Add(1)
	}
	n, err := in.sequencer(&in.drafter.Numbers).Resolve(ctx, n)
	if err != nil {
		return datum.Value{}, err
	}
	return in.ConstantWithin(budget, expr.ForColumn(n, t))
}

// drawsEarly reports whether a sequence may advance before all of VALUES is evaluated.
func (in *inserter) drawsEarly() bool {
	if len(in.Rows) > 1 && slices.ContainsFunc(in.schema.Columns, func(c row.Column) bool { return c.Sequence() != "" }) {
		return true
	}
	return slices.ContainsFunc(in.Rows, func(values []expr.Node) bool {
		return slices.ContainsFunc(values, func(n expr.Node) bool {
			_, plain := in.PlainValue(n)
			return n != nil && !plain && expr.CallsNamed(n, "nextval", "setval")
		})
	})
}

// needsDuckDB reports whether package expr lacks a function in VALUES. Finding that out while the rows
// are drafted would waste the sequence values that were drawn by then.
func (in *inserter) needsDuckDB() bool {
	budget := meter.DefaultBudget()
	for i, values := range in.Rows {
		budget.Over(nil)
		for j, n := range values {
			switch n.(type) {
			case nil, expr.Literal, expr.Param:
				continue
			}
			if _, ok := in.programOf(n, in.keptValue(i, j), in.schema.Columns[in.places[j]].Type); ok {
				continue
			}
			if _, err := in.ConstantWithin(budget, sequencefunc.WithoutSequences(n)); needsQuery(err) {
				return true
			}
		}
	}
	return false
}
