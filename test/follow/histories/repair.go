package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// repair deletes some of the rows on which a migration has failed, and as few others as it can, so
// that the migration still meets data. It returns the failure if no row remains to be deleted.
func (m *migrator) repair(ctx context.Context, sql string, failure *pgconn.PgError) error {
	tables, err := readCatalog(ctx, m.source)
	if err != nil {
		return err
	}
	suspects := suspects(tables, sql, failure)
	if len(suspects) == 0 {
		return failure
	}
	if t := suspects[0]; failure.Code == notNullViolation && t.Name == failure.TableName {
		if c, ok := t.column(failure.ColumnName); ok {
			removed, err := m.remove(ctx, tables, t, identifier(c.Name)+" IS NULL")
			if err != nil || removed > 0 {
				return err
			}
		}
	}
	culprit := suspects[0] // if several tables cause the same failure, none cures it alone
	for _, t := range suspects {
		cures, err := m.curedWithout(ctx, tables, t, sql, failure)
		if err != nil {
			return err
		}
		if cures {
			culprit = t
			break
		}
	}
	_, err = m.remove(ctx, tables, culprit, culprit.rowRange(0, (culprit.rows+2)/3))
	return err
}

// suspects returns the tables with rows: first the one that the error names, then those that the
// migration names. Referenced tables come last in each group, because their rows take others along.
func suspects(tables catalog, sql string, failure *pgconn.PgError) catalog {
	mentioned := words(sql)
	var blamed, named, others catalog
	for _, t := range slices.Backward(tables) {
		switch {
		case t.rows == 0:
		case t.Name == failure.TableName:
			blamed = append(blamed, t)
		case mentioned[strings.ToLower(t.Name)]:
			named = append(named, t)
		default:
			others = append(others, t)
		}
	}
	return slices.Concat(blamed, named, others)
}

// curedWithout reports whether a migration passes its failure when a table is empty. It changes nothing.
func (m *migrator) curedWithout(ctx context.Context, tables catalog, t *table, sql string, failure *pgconn.PgError) (bool, error) {
	if _, err := m.beginRemoval(ctx, tables, t, "true"); err != nil {
		return false, err
	}
	next, failed := errors.AsType[*pgconn.PgError](m.source.exec(ctx, sql))
	return !failed || next.Message != failure.Message, m.source.exec(ctx, "ROLLBACK")
}

func (m *migrator) remove(ctx context.Context, tables catalog, t *table, condition string) (int, error) {
	removed, err := m.beginRemoval(ctx, tables, t, condition)
	if err != nil {
		return 0, err
	}
	m.removed += removed
	return removed, m.source.exec(ctx, "COMMIT")
}

// beginRemoval deletes rows in a new transaction, which it leaves open. Triggers and foreign keys
// could refuse that, so they are disabled meanwhile.
func (m *migrator) beginRemoval(ctx context.Context, tables catalog, t *table, condition string) (int, error) {
	if err := m.source.exec(ctx, "BEGIN; SET LOCAL session_replication_role = replica"); err != nil {
		return 0, err
	}
	removed, err := m.cascade(ctx, tables, t, condition)
	if err != nil {
		return 0, err
	}
	return removed, m.source.exec(ctx, "SET LOCAL session_replication_role = origin")
}

// cascade deletes the rows that satisfy a condition, and those that refer to them.
func (m *migrator) cascade(ctx context.Context, tables catalog, t *table, condition string) (int, error) {
	deleted, err := m.source.query(ctx, "DELETE FROM "+t.only()+" child WHERE "+condition)
	if err != nil || deleted.affected == 0 {
		return 0, err
	}
	removed := int(deleted.affected)
	for _, child := range tables {
		for _, r := range child.References {
			if r.Parent != t.String() {
				continue
			}
			n, err := m.cascade(ctx, tables, child, orphaned(r, t))
			if err != nil {
				return 0, err
			}
			removed += n
		}
	}
	return removed, nil
}

// orphaned is the condition that the row named child refers to a row that does not exist.
func orphaned(r reference, parent *table) string {
	var from, to []string
	for i := range r.From {
		from, to = append(from, "child."+identifier(r.From[i])), append(to, "parent."+identifier(r.To[i]))
	}
	return fmt.Sprintf("(%[1]s) IS NOT NULL AND NOT EXISTS (SELECT FROM %[2]s parent WHERE (%[3]s) = (%[1]s))",
		strings.Join(from, ", "), parent.only(), strings.Join(to, ", "))
}
