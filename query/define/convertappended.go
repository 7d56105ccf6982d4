package define

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
)

// This file converts the columns of streams and event tables.

// isAppendOnly reports whether t is a stream or an event table that SQL has defined. Its rows cannot be
// rewritten, so only a stored conversion can convert them.
func isAppendOnly(t *catalog.Table) bool {
	return (t.Kind == catalog.Stream || t.Kind == catalog.Events) && t.Topic == nil && t.Derived == nil && t.ID >= catalog.FirstUserTable
}

// convertsAppended reports whether an action on an append-only table needs a conversion. A smaller width
// does not, because it applies only to new rows.
func (s *statement) convertsAppended(c *catalog.Catalog, t *catalog.Table, a parse.Alteration) bool {
	if a.Kind != parse.SetType || a.Using == nil && !s.Translated && !s.hasLongValues(t, a.Name) {
		return false
	}
	column, _, missing := visibleColumn(t.Schema(), a.Name)
	to, err := s.columnType(a.Column.Type)
	return missing == nil && err == nil && (a.Using != nil || !s.canSetType(c, t, a.Name, to) || reformats(column.Type, to))
}

// convertAppended converts a column of an append-only table, whose rows it only checks.
func (p *stepper) convertAppended(ctx context.Context, place int, a parse.Alteration) error {
	t := p.table()
	if t.Schema().IsKey(place) {
		return problem.New(problem.Unsupported, "column %q is part of the primary key of %s and cannot be converted", a.Name, t.QualifiedName()).
			WithHint("copy the rows to a new table")
	}
	if _, err := p.converter(t, a); err != nil { // it reports the errors of USING with their location
		return err
	}
	stored, err := p.storedConversion(ctx, t, a)
	if err != nil {
		return err
	}
	if err := p.checkConvertible(ctx, t, stored, row.Column{Name: a.Name, Type: a.Column.Type}); err != nil {
		return err
	}
	if t.Kind == catalog.Events { // a stream has no other versions
		if err := p.survey(ctx, t, place, a.Column.Type, stored); err != nil {
			return err
		}
	}
	return p.replaceColumn(ctx, place, a, stored, func() error { return p.recheck(ctx, t.Schema().Columns[place].Name) })
}

// checkConvertible returns the first error of a conversion in the current rows of t.
func (p *stepper) checkConvertible(ctx context.Context, t *catalog.Table, c *row.Conversion, to row.Column) error {
	converter, err := row.NewConverter(c, t.Schema().Columns, to)
	if err != nil {
		return err
	}
	inputs := &row.Schema{Columns: converter.Inputs}
	return p.queryAll(ctx, selectColumns(t, inputs.Fields()), func(values []datum.Value) error {
		_, err := converter.Convert(datum.Values(values))
		return err
	})
}

// recheck returns an error if an existing row breaks a valid constraint that reads a column.
func (p *stepper) recheck(ctx context.Context, column string) error {
	t := p.table()
	for _, k := range t.Checks {
		if k.Unproven || !slices.Contains(k.Columns(t.Schema()), column) {
			continue
		}
		broken, err := p.breaks(ctx, t, k)
		if err != nil {
			return err
		}
		if broken {
			return brokenBy(t, k)
		}
	}
	return nil
}
