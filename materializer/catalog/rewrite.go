package catalog

import (
	"cmp"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

// This file has the changes that replace a column, table or view with a new one.

// ViewsOn returns the plain views that read a table or view directly.
func (c *Catalog) ViewsOn(qualified string) []*StoredView {
	return slices.DeleteFunc(c.StoredViews(), func(v *StoredView) bool {
		_, uses := v.uses(qualified)
		return !uses
	})
}

// DetachViews makes the plain views forget that they read a table or view, so that its name can be
// removed. The same batch must restore them with PutViews.
func (e *Edit) DetachViews(qualified string) error {
	for _, v := range e.Catalog.dependentViews(qualified, nil) {
		if v.table != nil {
			return problem.New(problem.DependentObjects, "%s %s uses %s", v.noun(), v.QualifiedName(), qualified).
				WithHint("drop the view first, and create it again with the new name")
		}
	}
	views := e.Catalog.ViewsOn(qualified)
	for i, v := range views {
		views[i] = new(*v)
		views[i].Uses = slices.DeleteFunc(slices.Clone(v.Uses), func(u ViewUse) bool { return u.String() == qualified })
	}
	return e.PutViews(views)
}

// PutViews replaces the definitions of views.
func (e *Edit) PutViews(views []*StoredView) error {
	for _, v := range views {
		if err := e.Add(e.Catalog.CreateView(v, true, v.Created)); err != nil {
			return err
		}
	}
	return nil
}

// RenameView renames a view on which no other depends.
func (e *Edit) RenameView(v *StoredView, name string) error {
	next := *v
	if next.Name = name; e.Catalog.HasName(v.Namespace, name) {
		return problem.New(problem.DuplicateTable, "%s already exists", next.QualifiedName())
	}
	if err := e.PutViews([]*StoredView{&next}); err != nil {
		return err
	}
	if err := e.copyGrants(v.Object(), next.Object()); err != nil {
		return err
	}
	return e.Add(e.Catalog.DropView(v, false))
}

// DropColumnReaders returns the mutations that drop the views of any kind that depend on a column.
func (c *Catalog) DropColumnReaders(t *Table, column string) ([]mutation.Mutation, error) {
	var all []*StoredView
	for _, v := range c.dependents() {
		if use, _ := v.uses(t.QualifiedName()); slices.Contains(use.Columns, column) && !slices.Contains(all, v) {
			all = append(c.dependentViews(v.QualifiedName(), all), v)
		}
	}
	return c.dropViews(all)
}

// WithColumn returns a copy of k in which one column ID is replaced with another.
func (k *Key) WithColumn(from, to uint32) *Key {
	next := *k
	next.Parts, next.Include = slices.Clone(k.Parts), withID(k.Include, from, to)
	for i := range next.Parts {
		if next.Parts[i].Column == from {
			next.Parts[i].Column = to
		}
	}
	if k.References != nil {
		next.References = new(*k.References)
		next.References.Sets = withID(k.References.Sets, from, to)
	}
	return &next
}

func withID(ids []uint32, from, to uint32) []uint32 {
	ids = slices.Clone(ids)
	for i := range ids {
		if ids[i] == from {
			ids[i] = to
		}
	}
	return ids
}

// ReplaceColumn replaces a column that no key mentions with one of another type. The new column is
// NULL in all rows, so the same batch must update each of them, which also checks the constraints.
func (e *Edit) ReplaceColumn(t *Table, place int, typ expr.Type) error {
	a, grants := t.Alter(), e.Catalog.rights.GrantsOn(t.Object())
	if err := a.replaceColumn(place, typ); err != nil {
		return err
	}
	from, to := t.Schema().Columns[place].ID, t.Object()
	to.Column = a.schema.Columns[place].ID
	err := e.Add(e.Catalog.ReplaceTable(a.Table(), e.Now))
	for _, g := range grants {
		if err == nil && g.Column == from {
			err = e.copyGrant(g, to)
		}
	}
	if err != nil {
		return err
	}
	return e.changeSequencesOf(t, func(q *Sequence) {
		if q.Column == from {
			q.Column = to.Column
		}
	})
}

func (a *Alteration) replaceColumn(place int, typ expr.Type) error {
	t, old, id := &a.table, a.schema.Columns[place], a.nextColumnID()
	def, err := convertedDefault(&old, typ)
	if err = cmp.Or(a.checkRetypable(place), err); err != nil {
		return err
	}
	for _, ix := range a.ownIndexes() {
		if slices.Contains(ix.Columns, old.ID) { // it is built again
			t.LastIndex++
			ix.ID, ix.Ready, ix.Columns = t.LastIndex, t.IsNew(), withID(ix.Columns, old.ID, id)
		}
		if ix.Declared != nil {
			ix.Declared = ix.Declared.WithColumn(old.ID, id)
		}
	}
	if t.Comments = maps.Clone(t.Comments); t.Comments[old.ID] != "" {
		t.Comments[id] = t.Comments[old.ID]
		delete(t.Comments, old.ID)
	}
	checks := len(t.Checks)
	a.schema.Columns[place], a.columns = row.Column{ID: id, Name: old.Name, Type: typ, Replaces: old.Number()}, true
	if old.NotNull {
		err = a.SetNotNull(old.Name)
	}
	if len(t.Checks) > checks {
		t.Checks[checks].Unproven = false
	}
	if err != nil || def == nil {
		return err
	}
	return a.SetDefault(old.Name, def)
}

func (e *Edit) changeSequencesOf(t *Table, change func(*Sequence)) error {
	for _, old := range e.Catalog.SequencesOf(t) {
		q := *old
		change(&q)
		if err := e.PutSequence(q); err != nil {
			return err
		}
	}
	return nil
}

// ReplaceWithHiddenKey replaces a shared table that no foreign key references with an empty one that
// has no primary key. The hidden key is its first column.
func (e *Edit) ReplaceWithHiddenKey(old *Table) error {
	c, def, s := e.Catalog, *old, WithHiddenKey(old.Schema())
	s.Version, s.Columns[0].ID = 1, old.Alter().nextColumnID()
	def.Versions, def.KeyName, def.Revision, def.group = []*row.Schema{s}, "", 0, c.GroupOf(log.Partition{Table: old.ID})
	if err := e.DetachViews(old.QualifiedName()); err != nil {
		return err
	}
	if err := e.Add(e.Catalog.dropTableRows(old)); err != nil {
		return err
	}
	t, all, err := e.Catalog.CreateTable(&def, e.Now)
	err = e.Add(all, err)
	for _, g := range c.rights.GrantsOn(old.Object()) {
		if err == nil {
			err = e.copyGrant(g, rights.Object{Schema: t.Namespace, Table: t.ID, Column: g.Column})
		}
	}
	if err == nil {
		err = e.changeSequencesOf(old, func(q *Sequence) { q.Table = t.ID })
	}
	if err != nil {
		return err
	}
	return e.PutViews(c.ViewsOn(old.QualifiedName()))
}
