package rejection

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// ConstraintObject names a constraint of t in an error.
func ConstraintObject(t *catalog.Table, name string) problem.Object {
	return problem.Object{Schema: t.Namespace, Table: t.Name, Constraint: name}
}

// ColumnObject names a column of t in an error.
func ColumnObject(t *catalog.Table, name string) problem.Object {
	return problem.Object{Schema: t.Namespace, Table: t.Name, Column: name}
}

// NotNull returns the error for a row with NULL in a column. values is nil if the row is unknown.
func NotNull(t *catalog.Table, column string, values []datum.Value) *problem.Error {
	return withNull(t, problem.New(problem.NotNull, "column %q of %s is NOT NULL", column, t.QualifiedName()), column, values)
}

// NullAssigned is like NotNull for a statement that sets the column to NULL.
func NullAssigned(t *catalog.Table, column string, values []datum.Value) *problem.Error {
	return withNull(t, problem.New(problem.NotNull, "column %q of %s must not be NULL", column, t.QualifiedName()), column, values)
}

// ExplainNull adds the table and the row to an error from encoding values, if NOT NULL is its cause.
func ExplainNull(t *catalog.Table, err error, values []datum.Value) error {
	if !problem.Is(err, problem.NotNull) {
		return err
	}
	for i, c := range t.Schema().Columns {
		if c.NotNull && values[i].IsNull() {
			return withNull(t, problem.As(err), c.Name, values)
		}
	}
	return err
}

func withNull(t *catalog.Table, p *problem.Error, column string, values []datum.Value) *problem.Error {
	return p.On(ColumnObject(t, column)).WithReason(problem.NullValue).Because(rowEvidence(t, values))
}

// duplicateKey returns the error for a new row whose encoded primary key exists.
func duplicateKey(t *catalog.Table, key []byte) *problem.Error {
	k := t.KeyByID(0)
	p := problem.New(problem.DuplicateKey, "key %s already exists in %s", row.FormatKey(t.Schema(), key), t.QualifiedName())
	p.Object, p.Reason = ConstraintObject(t, k.Name), problem.DuplicateValue
	if values, err := row.DecodeKey(t.Schema(), key); err == nil && t.ID >= catalog.FirstUserTable {
		p.Err = KeyEvidence(t, k, t.ShownParts(k), values)
	}
	return p
}

// CheckViolation returns the error for a row of t that violates c.
func CheckViolation(c catalog.Constraint, t *catalog.Table, values []datum.Value) *problem.Error {
	if c.Guard != nil {
		c.Name, c.NotNull = c.Guard.Name, c.Guard.NotNull
	}
	if c.NotNull != "" {
		return NotNull(t, c.NotNull, values)
	}
	if d := c.Domain; d != nil && d.Name == "" {
		return problem.New(problem.NotNull, "domain %s does not allow null values", d.Domain)
	} else if d != nil {
		return problem.New(problem.CheckViolation, "value for domain %s violates check constraint %q", d.Domain, d.Name).On(problem.Object{Constraint: d.Name})
	}
	p := problem.New(problem.CheckViolation, "the row breaks constraint %q of %s", c.Name, t.QualifiedName())
	p.Object, p.Reason, p.Err = ConstraintObject(t, c.Name), problem.CheckFailed, rowEvidence(t, values)
	if n, err := c.Node(); err == nil {
		return p.WithHint("the constraint is CHECK %s", expr.SQL(n))
	}
	return p
}
