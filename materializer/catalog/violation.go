package catalog

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/row"
)

// ConstraintObject names a constraint of t in an error.
func (t *Table) ConstraintObject(name string) problem.Object {
	return problem.Object{Schema: t.Namespace, Table: t.Name, Constraint: name}
}

// ColumnObject names a column of t in an error.
func (t *Table) ColumnObject(name string) problem.Object {
	return problem.Object{Schema: t.Namespace, Table: t.Name, Column: name}
}

// notNull returns the error for a row with NULL in a column. values is nil if the row is unknown.
func (t *Table) notNull(column string, values []expr.Value) *problem.Error {
	return t.withNull(problem.New(problem.NotNull, "column %q of %s is NOT NULL", column, t.QualifiedName()), column, values)
}

// NullAssigned is like notNull for a statement that sets the column to NULL.
func (t *Table) NullAssigned(column string, values []expr.Value) *problem.Error {
	return t.withNull(problem.New(problem.NotNull, "column %q of %s must not be NULL", column, t.QualifiedName()), column, values)
}

// ExplainNull adds the table and the row to an error from encoding values, if NOT NULL is its cause.
func (t *Table) ExplainNull(err error, values []expr.Value) error {
	if !problem.Is(err, problem.NotNull) {
		return err
	}
	for i, c := range t.Schema().Columns {
		if c.NotNull && values[i].IsNull() {
			return t.withNull(problem.As(err), c.Name, values)
		}
	}
	return err
}

func (t *Table) withNull(p *problem.Error, column string, values []expr.Value) *problem.Error {
	return p.On(t.ColumnObject(column)).WithReason(problem.NullValue).Because(t.RowEvidence(values))
}

// duplicateKey returns the error for a new row whose encoded primary key exists.
func (t *Table) duplicateKey(key []byte) *problem.Error {
	k := t.KeyByID(0)
	p := problem.New(problem.DuplicateKey, "key %s already exists in %s", row.FormatKey(t.Schema(), key), t.QualifiedName())
	p.Object, p.Reason = t.ConstraintObject(k.Name), problem.DuplicateValue
	if values, err := row.DecodeKey(t.Schema(), key); err == nil && t.ID >= FirstUserTable {
		p.Err = t.KeyEvidence(k, t.ShownParts(k), values)
	}
	return p
}
