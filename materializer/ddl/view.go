package ddl

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/validate"
)

// CreateView plans CREATE VIEW. With replace, it replaces an existing view of the same name.
func (e *Editor) CreateView(def *catalog.StoredView, replace bool, now int64) *Editor {
	v := *def
	v.Created = now
	op := mutation.Insert
	if e.Catalog.StoredView(v.Namespace, v.Name) != nil {
		if !replace {
			return e.check(problem.New(problem.DuplicateTable, "view %s already exists", v.QualifiedName()).WithHint("write CREATE OR REPLACE VIEW"))
		}
		op = mutation.Upsert
	}
	return e.check(validate.View(e.Catalog, &v)).put(op, catalog.SystemViews,
		datum.TextOf(v.Namespace), datum.TextOf(v.Name), datum.TextOf(v.Query), e.encode(&v), datum.TextOf(v.Owner), datum.IntOf(datum.TimestampTZ, now))
}

// DropView plans DROP VIEW. With cascade, it also drops the views that depend on v.
func (e *Editor) DropView(v *catalog.StoredView, cascade bool) *Editor {
	return e.dropDependents(v.QualifiedName(), cascade).DropUsers(useOf(v), cascade).removeViews(v)
}

// dropDependents drops the views that depend on the named object, each before its own dependencies.
// Without cascade, it is an error if there are any.
func (e *Editor) dropDependents(name string, cascade bool) *Editor {
	if !cascade {
		return e.check(validate.Unused(e.Catalog, name))
	}
	return e.dropViews(e.Catalog.DependentViews(name, nil)...)
}

// dropViews removes views and the objects that depend on them.
func (e *Editor) dropViews(views ...*catalog.StoredView) *Editor {
	for _, v := range views {
		e.DropUsers(useOf(v), true)
	}
	return e.removeViews(views...)
}

func useOf(v *catalog.StoredView) catalog.Use {
	if v.Table != nil {
		return catalog.Use{Table: v.Table.ID}
	}
	return catalog.Use{View: v.QualifiedName()}
}

func (e *Editor) removeViews(views ...*catalog.StoredView) *Editor {
	for _, v := range views {
		if v.Table != nil {
			e.removeTable(v.Table)
		} else {
			e.removeObjects(e.Catalog.Objects().OnView(v)...)
			e.removeRightsOn(v.Object()).remove(catalog.SystemViews, datum.TextOf(v.Namespace), datum.TextOf(v.Name))
		}
	}
	return e
}

// DropColumnReaders drops the views of any kind and the objects that depend on a column.
func (e *Editor) DropColumnReaders(t *catalog.Table, column string) *Editor {
	var all []*catalog.StoredView
	for _, v := range e.Catalog.Dependents() {
		if use, _ := v.UseOf(t.QualifiedName()); slices.Contains(use.Columns, column) && !slices.Contains(all, v) {
			all = append(e.Catalog.DependentViews(v.QualifiedName(), all), v)
		}
	}
	if i, ok := t.Schema().Column(column); ok {
		e.DropUsers(catalog.Use{Table: t.ID, Column: t.Schema().Columns[i].Number()}, true)
	}
	return e.dropViews(all...)
}

// RenameView gives another qualified name to a view on which no other depends.
func (e *Editor) RenameView(v *catalog.StoredView, namespace, name string) error {
	next := *v
	next.Namespace, next.Name = namespace, name
	if e.Catalog.HasName(namespace, name) {
		return problem.New(problem.DuplicateTable, "%s already exists", next.QualifiedName())
	}
	e.CreateView(&next, true, v.Created).copyGrants(e.Catalog.Rights().GrantsOn(v.Object()), next.Object())
	return e.ReplaceUse(useOf(v), useOf(&next)).DropView(v, false).Apply()
}
