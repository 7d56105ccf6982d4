package ddl

import (
	"fmt"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Renewed returns the definition of a new, empty table that is like t.
func Renewed(t *catalog.Table) *catalog.Table {
	a := Alter(t)
	for _, ix := range a.ownIndexes() {
		ix.Ready = true
	}
	next, s := a.Table(), t.Schema()
	next.Versions, next.Revision = []*row.Schema{{Version: 1, Columns: slices.Clone(s.Columns), Key: slices.Clone(s.Key)}}, 0
	return next
}

// StoredByPrimaryKey is Renewed for a table with an added primary key, which replaces the hidden key.
// That remains as a hidden column with an index, unless dropsColumn is set.
func StoredByPrimaryKey(t *catalog.Table, dropsColumn bool) *catalog.Table {
	next, k := Renewed(t), t.AddedPrimaryKey()
	s := next.Schema()
	s.Columns, s.Key = slices.DeleteFunc(s.Columns, func(c row.Column) bool { return dropsColumn && catalog.IsHiddenKey(&c) }), nil
	for _, p := range k.Parts {
		s.Key = append(s.Key, s.ColumnByID(p.Column))
		next.Checks = slices.DeleteFunc(next.Checks, func(c catalog.Constraint) bool { return c.NotNull == t.ColumnOf(p).Name })
	}
	next.Indexes = slices.DeleteFunc(next.Indexes, func(ix *catalog.Index) bool { return ix.Primary })
	next.Keys = slices.DeleteFunc(slices.Clone(t.Keys), (*catalog.Key).IsPrimary)
	next.Keys, next.KeyAdded, next.KeyComment = redirected(next.Keys, t, next), true, k.Comment
	if k.Name != next.PrimaryKeyName() {
		next.KeyName = k.Name
	}
	if !dropsColumn && len(next.Indexes) < catalog.MaxIndexes {
		next.LastIndex++
		ix := &catalog.Index{ID: next.LastIndex, Name: fmt.Sprint("_key_", t.ID), Created: k.Created, Ready: true, Implicit: true}
		for _, place := range t.Schema().Key {
			ix.Columns = append(ix.Columns, t.Schema().Columns[place].ID)
		}
		next.Indexes = append(next.Indexes, ix)
	}
	return next
}

// StoredByHiddenKey is the reverse of StoredByPrimaryKey. The hidden key precedes the visible columns.
func StoredByHiddenKey(t *catalog.Table) *catalog.Table {
	next, k := Renewed(t), t.KeyByID(0)
	s := next.Schema()
	hidden := catalog.WithHiddenKey(s).Columns[0]
	hidden.ID, s.Key = Alter(t).nextColumnID(), []int{0}
	if t.Kind == catalog.User {
		s.Key = []int{0, 1}
	}
	if _, ok := t.FormerKey(); !ok {
		s.Columns = slices.Insert(s.Columns, len(s.Key)-1, hidden)
	}
	next.Indexes = next.ListedIndexes()
	next.LastIndex++
	k.ID, k.Primary = next.LastIndex, true
	next.Keys = append([]*catalog.Key{k}, t.Keys...)
	next.Keys, next.KeyAdded, next.KeyName, next.KeyComment = redirected(next.Keys, t, next), false, "", ""
	return next
}

// redirected returns the keys of a table, with those that reference it pointing to its successor.
func redirected(keys []*catalog.Key, old, next *catalog.Table) (all []*catalog.Key) {
	for _, k := range keys {
		if !k.IsUnique() && k.References.Table == 0 {
			k = redirect(k, old, next)
		}
		all = append(all, k)
	}
	return all
}

// redirect returns a foreign key that references next instead of old. Its entries remain valid,
// because they do not contain the addresses of the referenced rows.
func redirect(k *catalog.Key, old, next *catalog.Table) *catalog.Key {
	k, r := new(*k), *k.References
	if r.Key == primaryID(old) {
		r.Key = primaryID(next)
	}
	if r.Table != 0 {
		r.Table = next.ID
	}
	k.References = &r
	return k
}

func primaryID(t *catalog.Table) uint32 {
	if k := t.AddedPrimaryKey(); k != nil {
		return k.ID
	}
	return 0
}
