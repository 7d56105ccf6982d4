package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// The following methods of Catalog are the counterparts for indexes of those in ddl.go.

// CreateIndex returns the mutations of CREATE INDEX on the named columns of t. The index of a user
// table starts with the user column, like its key. The index must be backfilled afterwards; see
// indexing.Range. That of a new table is ready at once, because the commit indexes all its rows.
func (c *Catalog) CreateIndex(t *Table, name string, columns []string, now int64) ([]mutation.Mutation, error) {
	return c.createIndex(t, &Index{Name: name, Created: now}, columns, false)
}

// DeclareIndex is CreateIndex for an index that has more than a list of columns. computes allows
// Index.Computed and Index.Partial.
func (c *Catalog) DeclareIndex(t *Table, name string, k *Key, computes bool, now int64) ([]mutation.Mutation, error) {
	var columns []string
	for _, p := range k.Parts[:min(len(k.Parts), maxIndexedColumns-1)] {
		if k.Method != "" && k.Method != "hash" || p.Expr != nil || !row.CanBeIndexed(t.ColumnOf(p).Type.Kind) || slices.Contains(columns, t.ColumnOf(p).Name) {
			break
		}
		columns = append(columns, t.ColumnOf(p).Name)
	}
	return c.createIndex(t, &Index{Name: name, Created: now, Declared: k}, columns, computes)
}

func (c *Catalog) createIndex(t *Table, ix *Index, columns []string, computes bool) ([]mutation.Mutation, error) {
	if other, _ := c.Index(t.Namespace, ix.Name); other != nil {
		return nil, duplicateIndex(other, ix.Name)
	}
	if t.Kind == User && len(columns) > 0 && !slices.ContainsFunc(columns, func(c string) bool { return t.Schema().Spelling(c) == UserColumn }) {
		columns = append([]string{UserColumn}, columns...)
	}
	for _, column := range columns {
		place, ok := t.Schema().Column(column)
		if !ok {
			return nil, withSuggestion(problem.New(problem.UnknownColumn, "column %q of %s does not exist", column, t.QualifiedName()).About(column), column, t.visible())
		}
		ix.Columns = append(ix.Columns, t.Schema().Columns[place].ID)
	}
	if computes {
		ix = t.withComputation(*ix)
	}
	next := *t
	next.LastIndex++
	ix.ID, ix.Ready = next.LastIndex, t.IsNew() || ix.IsUnused()
	next.Indexes = append(slices.Clone(t.Indexes), ix)
	return c.ReplaceTable(&next, ix.Created)
}

func duplicateIndex(t *Table, name string) *problem.Error {
	return problem.New(problem.DuplicateTable, "index %q already exists, on %s", name, t.QualifiedName())
}

// Index returns the index with the given name in a namespace, and its table. Both are nil if there
// is no such index. For the name of a unique key, only the index is nil.
func (c *Catalog) Index(namespace, name string) (*Table, *Index) {
	t, ok := c.tables.byIndex.Get(nameKey(namespace, name))
	if !ok {
		return nil, nil
	}
	return t, t.Index(name)
}

// visible returns the names of the columns that are not hidden.
func (t *Table) visible() (names []string) {
	for _, c := range t.Schema().Columns {
		if !c.Hidden {
			names = append(names, c.Name)
		}
	}
	return names
}

// DropIndex returns the mutations of DROP INDEX.
func (c *Catalog) DropIndex(t *Table, ix *Index, now int64) ([]mutation.Mutation, error) {
	next := *t
	next.Indexes = slices.DeleteFunc(slices.Clone(t.Indexes), func(o *Index) bool { return o.ID == ix.ID })
	return c.ReplaceTable(&next, now)
}

// IndexBuilt returns the mutations that make an index available to readers. All ranges of all
// partitions must have been applied.
func (c *Catalog) IndexBuilt(t *Table, ix *Index, now int64) ([]mutation.Mutation, error) {
	next := *t
	next.Indexes = slices.Clone(t.Indexes)
	for i, o := range next.Indexes {
		if o.ID == ix.ID {
			ready := *o
			ready.Ready = true
			next.Indexes[i] = &ready
		}
	}
	return c.ReplaceTable(&next, now)
}

// ownIndexes replaces the indexes with copies that the caller may modify.
func (a *Alteration) ownIndexes() []*Index {
	a.table.Indexes = slices.Clone(a.table.Indexes)
	for i, ix := range a.table.Indexes {
		a.table.Indexes[i] = new(*ix)
	}
	return a.table.Indexes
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

// IndexedTable returns the table that has an index, a unique key or a primary key with a name, or nil.
func (c *Catalog) IndexedTable(namespace, name string) *Table {
	if t, _ := c.Index(namespace, name); t != nil {
		return t
	}
	for t := range c.tables.in(namespace) {
		if t.PrimaryKeyName() == name && t.HasStoredPrimaryKey() {
			return t
		}
	}
	return nil
}
