package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
)

// Constraint is a CHECK: a condition that must not be false for any row that is written. It is
// evaluated at apply, so it holds for every way of writing. Its expression depends on the row
// alone.
type Constraint struct {
	Name string `json:"name"`

	// expr.Encode, over the columns of the newest schema by name
	Expr []byte `json:"expr"`

	// the column that was set NOT NULL after rows existed: Expr says that it is not null
	NotNull string `json:"not_null,omitempty"`

	Unproven bool `json:"unproven,omitempty"` // rows from before the constraint may break it

	Guard *Guard `json:"guard,omitempty"` // not nil if it exists only while a statement runs
}

// Guard marks a constraint that refuses new rows while an ALTER TABLE checks the existing ones. It
// stands for a constraint that the table will have if the statement succeeds.
type Guard struct {
	Node      log.NodeID `json:"node"`      // runs the statement
	Statement string     `json:"statement"` // identifies the statement on that node

	// These are of the constraint that it stands for.
	Name    string `json:"name"`
	NotNull string `json:"not_null,omitempty"`
}

// unlimited is the budget for expressions that are already stored. They must keep their meaning,
// even if an earlier release accepted them without a limit.
var unlimited *expr.Budget

// Node returns the condition.
func (c Constraint) Node() (expr.Node, error) { return expr.Decode(c.Expr) }

// Columns lists the columns that the condition names.
func (c Constraint) Columns(s *row.Schema) []string {
	n, err := c.Node()
	if err != nil {
		return nil
	}
	p, err := unlimited.CompileFilter(n, s.Fields())
	if err != nil {
		return nil
	}
	var names []string
	for _, i := range p.Columns() {
		names = append(names, s.Columns[i].Name)
	}
	return names
}

// IsNotNull reports whether a column refuses NULL: by its definition, or by a constraint that was
// added later.
func (t *Table) IsNotNull(column int) bool {
	c := t.Schema().Columns[column]
	return c.NotNull || slices.ContainsFunc(t.Checks, func(k Constraint) bool { return k.NotNull == c.Name })
}

// validateChecks makes sure that the constraints can be evaluated over the newest schema.
func (t *Table) validateChecks() error {
	names := map[string]bool{}
	for _, c := range t.Checks {
		if err := checkIdentifier("constraint", c.Name); err != nil {
			return err
		}
		if names[c.Name] {
			return invalid("constraint %q of %s appears twice", c.Name, t.Name)
		}
		names[c.Name] = true
		n, err := c.Node()
		if err != nil {
			return invalid("constraint %q of %s does not decode", c.Name, t.Name).Because(err)
		}
		if _, err := unlimited.CompileFilter(n, t.Schema().Fields()); err != nil {
			return err
		}
	}
	return nil
}

func (c Constraint) Violation(t *Table) *problem.Error {
	if c.Guard != nil {
		c.Name, c.NotNull = c.Guard.Name, c.Guard.NotNull
	}
	if c.NotNull != "" {
		return problem.New(problem.NotNull, "column %q of %s is NOT NULL", c.NotNull, t.QualifiedName())
	}
	p := problem.New(problem.CheckViolation, "the row breaks constraint %q of %s", c.Name, t.QualifiedName())
	if n, err := c.Node(); err == nil {
		return p.WithHint("the constraint is CHECK %s", expr.SQL(n))
	}
	return p
}

// checkCostOfChecks refuses new constraints if compiling all of t's is too expensive. Apply does
// that without a budget for each change of the definition.
func (t *Table) checkCostOfChecks() error {
	budget := expr.DefaultBudget()
	for _, c := range t.Checks {
		if n, err := c.Node(); err == nil && len(t.Versions) > 0 {
			if _, err := budget.CompileFilter(n, t.Schema().Fields()); problem.Is(err, problem.TooExpensive) {
				return err
			}
		}
	}
	return nil // Validate reports other faults
}
