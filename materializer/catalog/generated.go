package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/row"
)

// GeneratedColumns returns the positions of the generated columns in the newest schema.
func (t *Table) GeneratedColumns() []int { return t.plan().generated }

func generatedColumns(s *row.Schema) (places []int) {
	for i := range s.Columns {
		if s.Columns[i].Generated != nil {
			places = append(places, i)
		}
	}
	return places
}

func compileGenerated(b *expr.Budget, s *row.Schema, place int) (*expr.Program, error) {
	n, err := expr.Decode(s.Columns[place].Generated.Expr)
	if err != nil {
		return nil, invalid("the expression of column %q does not decode", s.Columns[place].Name).Because(err)
	}
	return b.CompileStored(n, s.Fields())
}

// CheckAssignable returns an error if a user may not give c a value.
func CheckAssignable(c *row.Column) error {
	switch {
	case c.Generated != nil:
		return problem.New(problem.GeneratedAlways, "column %q is a generated column and only accepts DEFAULT", c.Name).
			On(problem.Object{Column: c.Name})
	case c.Identity() == row.Always:
		return problem.New(problem.GeneratedAlways, "column %q is GENERATED ALWAYS AS IDENTITY and only accepts DEFAULT", c.Name).
			On(problem.Object{Column: c.Name}).
			WithHint("INSERT accepts a value with OVERRIDING SYSTEM VALUE")
	}
	return nil
}

// validateGenerated verifies that generated columns can be computed from the given values of a row.
func (t *Table) validateGenerated() error {
	s := t.Schema()
	for _, place := range generatedColumns(s) {
		c := &s.Columns[place]
		p, err := compileGenerated(unlimited, s, place)
		switch {
		case err != nil:
			return err
		case c.Default != nil:
			return problem.New(problem.SyntaxError, "the generated column %q cannot have a default", c.Name)
		case s.IsKey(place):
			return problem.New(problem.Unsupported, "the generated column %q cannot be part of the primary key", c.Name).WithHint("make it UNIQUE")
		}
		for _, i := range p.Columns() {
			if s.Columns[i].Generated != nil || s.Columns[i].Hidden || t.Kind == Events && i == t.VersionColumn() {
				return invalid("the generated column %q cannot use column %q, which the server computes", c.Name, s.Columns[i].Name)
			}
		}
	}
	return nil
}

// generate computes the generated columns of a drafted row. Apply computes them again, but row
// policies and ON CONFLICT need the values earlier.
func (d *Drafter) generate(values []expr.Value) error {
	if d.budget == nil {
		d.budget = new(expr.Budget)
	}
	*d.budget = *expr.DefaultBudget()
	over := d.budget.Over(expr.Values(values))
	for i, place := range d.generated {
		if i == len(d.programs) {
			p, err := compileGenerated(unlimited, d.schema, place)
			if err != nil {
				return err
			}
			d.programs = append(d.programs, p)
		}
		v, err := d.programs[i].Eval(over)
		if err == nil {
			values[place], err = AssignColumn(d.schema.Columns[place], v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkNotGenerating returns an error if a generated column uses the column at place.
func (a *Alteration) checkNotGenerating(place int, code problem.Code) error {
	for _, i := range generatedColumns(a.schema) {
		if p, err := compileGenerated(unlimited, a.schema, i); err != nil || slices.Contains(p.Columns(), place) {
			return problem.New(code, "the generated column %q uses column %q", a.schema.Columns[i].Name, a.schema.Columns[place].Name).
				WithHint("drop the generated column or its expression first")
		}
	}
	return nil
}

func (a *Alteration) renameInGenerated(name, to string) error {
	for _, i := range generatedColumns(a.schema) {
		g := *a.schema.Columns[i].Generated
		for _, encoded := range []*[]byte{&g.Source, &g.Expr} {
			n, err := expr.Decode(*encoded)
			if err != nil {
				return err
			}
			*encoded = expr.Encode(expr.Rename(a.schema.Respell(n), name, to))
		}
		a.schema.Columns[i].Generated = &g
	}
	return nil
}

// DropExpression makes the generated column at place an ordinary one, which keeps its values.
func (a *Alteration) DropExpression(place int) {
	a.schema.Columns[place].Generated, a.columns = nil, true
}
