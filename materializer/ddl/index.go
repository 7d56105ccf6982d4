package ddl

import (
	"bytes"
	"reflect"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/suggest"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
)

// CreateIndex plans CREATE INDEX on the named columns of t. The index of a user table starts with the
// user column, like its key. The index must be backfilled afterwards; see indexing.Range. That of a
// new table is ready at once, because the commit indexes all its rows.
func (e *Editor) CreateIndex(t *catalog.Table, name string, columns []string, now int64) *Editor {
	return e.createIndex(t, &catalog.Index{Name: name, Created: now}, columns, false)
}

// DeclareIndex is CreateIndex for an index that has more than a list of columns. computes allows
// Index.Computed and Index.Partial.
func (e *Editor) DeclareIndex(t *catalog.Table, name string, k *catalog.Key, computes bool, now int64) *Editor {
	var columns []string
	for _, p := range k.Parts[:min(len(k.Parts), catalog.MaxIndexedColumns-1)] {
		if k.Method != "" && k.Method != "hash" || p.Expr != nil || !row.CanBeIndexed(t.ColumnOf(p).Type.Kind) || slices.Contains(columns, t.ColumnOf(p).Name) {
			break
		}
		columns = append(columns, t.ColumnOf(p).Name)
	}
	return e.createIndex(t, &catalog.Index{Name: name, Created: now, Declared: k}, columns, computes)
}

func (e *Editor) createIndex(t *catalog.Table, ix *catalog.Index, columns []string, computes bool) *Editor {
	if other, _ := e.Catalog.Index(t.Namespace, ix.Name); other != nil {
		return e.check(validate.DuplicateIndex(other, ix.Name))
	}
	if t.Kind == catalog.User && len(columns) > 0 && !slices.ContainsFunc(columns, func(c string) bool { return t.Schema().Spelling(c) == catalog.UserColumn }) {
		columns = append([]string{catalog.UserColumn}, columns...)
	}
	for _, column := range columns {
		place, ok := t.Schema().Column(column)
		if !ok {
			p := problem.New(problem.UnknownColumn, "column %q of %s does not exist", column, t.QualifiedName()).About(column)
			return e.check(suggest.Hint(p, column, visibleNames(t)))
		}
		ix.Columns = append(ix.Columns, t.Schema().Columns[place].ID)
	}
	if computes {
		ix = t.WithComputation(*ix)
	}
	next := *t
	next.LastIndex++
	ix.ID, ix.Ready = next.LastIndex, t.IsNew() || ix.IsUnused()
	next.Indexes = append(slices.Clone(t.Indexes), ix)
	return e.ReplaceTable(&next, ix.Created)
}

// MarkUnique sets Index.Unique for an index that the pending mutations create.
func (e *Editor) MarkUnique(table log.TableID, name string, now int64) *Editor {
	if e.Apply() != nil {
		return e
	}
	a := Alter(e.Catalog.TableByID(table))
	a.ownIndexes()
	a.table.Index(name).Unique = true
	return e.ReplaceTable(a.Table(), now)
}

// DropIndex plans DROP INDEX.
func (e *Editor) DropIndex(t *catalog.Table, ix *catalog.Index, now int64) *Editor {
	next := *t
	next.Indexes = slices.DeleteFunc(slices.Clone(t.Indexes), func(o *catalog.Index) bool { return o.ID == ix.ID })
	return e.ReplaceTable(&next, now)
}

// IndexBuilt makes an index available to readers. All ranges of all partitions must have been applied.
func (e *Editor) IndexBuilt(t *catalog.Table, ix *catalog.Index, now int64) *Editor {
	a := Alter(t)
	for _, o := range a.ownIndexes() {
		o.Ready = o.Ready || o.ID == ix.ID
	}
	return e.ReplaceTable(a.Table(), now)
}

// ActivateIndexes renews the dormant indexes of t, which must then be backfilled.
func (e *Editor) ActivateIndexes(t *catalog.Table, now int64) *Editor {
	next := *t
	renewIndexes(&next, t.IsDormant)
	return e.ReplaceTable(&next, now)
}

// visibleNames returns the names of the columns that are not hidden.
func visibleNames(t *catalog.Table) (names []string) {
	for _, c := range t.Schema().Columns {
		if !c.Hidden {
			names = append(names, c.Name)
		}
	}
	return names
}

// renewComputed renews each index that computes with columns that have other types than before.
func renewComputed(t *catalog.Table, before *row.Schema) {
	renewIndexes(t, func(ix *catalog.Index) bool { return validate.SameEntries(ix.Computation(), before, t.Schema()) != nil })
}

// renewIndexes gives new IDs to some declared indexes, so that they are built again.
func renewIndexes(t *catalog.Table, outdated func(*catalog.Index) bool) {
	t.Indexes = slices.Clone(t.Indexes)
	for i, old := range t.Indexes {
		if outdated(old) {
			t.LastIndex++
			ix := t.WithComputation(*old)
			ix.ID, ix.Ready, t.Indexes[i] = t.LastIndex, t.IsNew() || ix.IsUnused(), ix
		}
	}
}

// ownIndexes replaces the indexes with copies that the caller may modify.
func (a *Alteration) ownIndexes() []*catalog.Index {
	a.table.Indexes = slices.Clone(a.table.Indexes)
	for i, ix := range a.table.Indexes {
		a.table.Indexes[i] = new(*ix)
	}
	return a.table.Indexes
}

// RemoveIndex removes an index that PutIndex will add again.
func (a *Alteration) RemoveIndex(name string) {
	a.table.Indexes = slices.DeleteFunc(a.ownIndexes(), func(ix *catalog.Index) bool { return ix.Name == name })
}

// PutIndex adds a declared index, or replaces the one with its name. It is built again unless that has the same
// expressions. computes is as in DeclareIndex.
func (a *Alteration) PutIndex(ix catalog.Index, computes bool) {
	all := a.ownIndexes()
	i := slices.IndexFunc(all, func(o *catalog.Index) bool { return o.Name == ix.Name })
	if i >= 0 && bytes.Equal(all[i].Declared.Where, ix.Declared.Where) && reflect.DeepEqual(all[i].Declared.Parts, ix.Declared.Parts) {
		all[i].Declared = ix.Declared
		return
	}
	a.RemoveIndex(ix.Name)
	t, next := a.Table(), &ix
	ix.Computed, ix.Partial, ix.Further, ix.Inverted = false, false, 0, nil
	if computes {
		next = t.WithComputation(ix)
	}
	a.table.LastIndex++
	next.ID, next.Ready = a.table.LastIndex, t.IsNew() || next.IsUnused()
	a.table.Indexes = append(a.table.Indexes, next)
}

// RenameIndex renames an index, a unique key or the primary key, which must exist.
func (a *Alteration) RenameIndex(name, to string) {
	a.ownIndexes()
	if k := a.table.KeyNamed(name); k != nil && k.IsUnique() {
		a.PutKey(*k).Name = to
		a.SyncPrimaryIndex(false)
	} else if ix := a.table.Index(name); ix != nil {
		ix.Name = to
	} else {
		a.NamePrimaryKey(to)
	}
}
