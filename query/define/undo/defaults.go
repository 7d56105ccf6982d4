package undo

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/row"
)

// defaulter returns the value of a column that reads as NULL in a deleted row.
type defaulter func(column row.Column, deletion *row.Change) (datum.Value, error)

func (s *Undoer) defaulterOf(v *materializer.View, t, from *catalog.Table) defaulter {
	d := drafting.NewDrafter(t, s.Caller, s.Now, s.IDs)
	d.Numbers.Catalog, d.Numbers.Drawn, d.Defaults = s.Transaction().Catalog(), s.Drawn, s.Defaults
	return func(column row.Column, deletion *row.Change) (null datum.Value, _ error) {
		if missed, err := missedDefault(v, from, &column, deletion); err != nil || !missed {
			return null, err
		}
		s.warnf("column %q of %s was added after the deletion, and got its default", column.Name, t.QualifiedName())
		return d.Default(&column)
	}
}

// missedDefault reports whether a row was deleted before a column was added and filled.
func missedDefault(v *materializer.View, t *catalog.Table, column *row.Column, deletion *row.Change) (bool, error) {
	first := t.Versions[slices.IndexFunc(t.Versions, func(s *row.Schema) bool { return s.ColumnByID(column.ID) >= 0 })]
	if !writtenUpTo(deletion.Old, first.Version-1) {
		return false, nil
	}
	required := t.IsNotNull(t.Schema().ColumnByID(column.ID))
	if required || first.Columns[first.ColumnByID(column.ID)].Default == nil {
		return required, nil
	}
	added, err := v.SchemaTime(t, first.Version)
	return deletion.Timestamp <= added, err
}
