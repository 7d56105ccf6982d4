package ddl

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// PutEnum creates an enum, or replaces it by one with an additional label.
func (e *Editor) PutEnum(enum *datum.Enum, now int64) *Editor {
	old, op := e.Catalog.Enum(enum.Namespace, enum.Name), mutation.Insert
	if old != nil {
		op = mutation.Upsert
	}
	for _, t := range e.Catalog.AllTables() {
		if !slices.ContainsFunc(t.EnumCopies(), enum.Is) && !mentions(t.Schema(), enum) {
			continue
		}
		next := withEnum(t, old, enum)
		e.putTable(mutation.Upsert, next, next.Versions[len(t.Versions):], now)
	}
	labels := make([]datum.Value, len(enum.Labels))
	for i, label := range enum.Labels {
		labels[i] = datum.TextOf(label)
	}
	retypeDefinitions(e, Renaming{Type: replacing(enum, enum)}, now)
	return e.put(op, catalog.SystemTypes, datum.TextOf(enum.Namespace), datum.TextOf(enum.Name), datum.ListOf(labels), e.encode(enum))
}

// SetEnumOwner sets the owner of an enum, which may be new in the batch. It requires feature.Routines.
func (e *Editor) SetEnumOwner(enum *datum.Enum, owner string, now int64) *Editor {
	o := *cmp.Or(e.Catalog.Types().EnumOwner(enum), &catalog.Object{Kind: catalog.EnumObject, Namespace: enum.Namespace, Name: enum.Name})
	o.Owner = owner
	return e.PutObject(o, e.Catalog.Types().EnumHistory(enum), now)
}

// CopyEnumOwner gives an enum the owner, the comment and the history of another, if that has an owner.
func (e *Editor) CopyEnumOwner(from, to *datum.Enum, now int64) *Editor {
	if o := e.Catalog.Types().EnumOwner(from); o != nil {
		next := *cmp.Or(e.Catalog.Types().EnumOwner(to), &catalog.Object{Kind: catalog.EnumObject, Namespace: to.Namespace, Name: to.Name})
		next.Owner, next.Comment = o.Owner, o.Comment
		e.PutObject(next, e.Catalog.Types().EnumHistory(from), now)
	}
	return e
}

// RecordLabel adds the label at a position of an enum, which is about to be renamed, to its history. An enum without an
// owner has none.
func (e *Editor) RecordLabel(enum *datum.Enum, at int, now int64) *Editor {
	o, h := e.Catalog.Types().EnumOwner(enum), e.Catalog.Types().EnumHistory(enum)
	label := catalog.FormerLabel{Label: enum.Labels[at], Rank: enum.Ranks[at]}
	if o == nil || slices.Contains(h.Renamed, label) {
		return e
	}
	h.Renamed = append(slices.Clip(h.Renamed), label)
	return e.PutObject(*o, h, now)
}

// DropEnum plans DROP TYPE. The batch is rejected if a table uses the type.
func (e *Editor) DropEnum(enum *datum.Enum) *Editor {
	e.removeObjects(e.Catalog.Objects().Named(catalog.EnumObject, enum.Namespace, enum.Name)...)
	return e.remove(catalog.SystemTypes, datum.TextOf(enum.Namespace), datum.TextOf(enum.Name))
}

// withEnum returns the next revision of t, in which e replaces old.
func withEnum(t *catalog.Table, old, e *datum.Enum) *catalog.Table {
	a := Alter(t)
	a.schema.Columns, a.columns = withEnumInColumns(a.schema.Columns, e, e), mentions(t.Schema(), e)
	next := a.Table()
	next.Revision++
	if t.Derived == nil {
		return next
	}
	return withEnumInPlans(next, old, e)
}

func withEnumInPlans(t *catalog.Table, old, e *datum.Enum) *catalog.Table {
	return WithGenerations(t, func(g *catalog.Generation) {
		g.Added, g.Plan = withEnumInColumns(g.Added, old, e), bytes.ReplaceAll(g.Plan, enumJSON(old), enumJSON(e))
	})
}

func withEnumInColumns(columns []row.Column, old, e *datum.Enum) []row.Column {
	columns = slices.Clone(columns)
	for i, c := range columns {
		columns[i].Type = c.Type.Map(replacing(old, e))
	}
	return columns
}

func enumJSON(e *datum.Enum) []byte {
	raw, _ := json.Marshal(e) //nolint:errchkjson // the ranks are finite
	return raw
}

func mentions(s *row.Schema, e *datum.Enum) bool {
	return slices.ContainsFunc(s.Columns, func(c row.Column) bool { return c.Type.Mentions(e.Namespace, e.Name) })
}

// replacing returns the argument of datum.Type.Map that replaces an enum.
func replacing(old, next *datum.Enum) func(datum.Type) datum.Type {
	return func(t datum.Type) datum.Type {
		if old.Is(t.Enum) {
			t.Enum = next
		}
		return t
	}
}
