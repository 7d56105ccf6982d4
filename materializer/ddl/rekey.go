package ddl

import (
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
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
func StoredByPrimaryKey(t *catalog.Table) *catalog.Table {
	next, k := Renewed(t), t.AddedPrimaryKey()
	s := next.Schema()
	s.Columns, s.Key = slices.DeleteFunc(s.Columns, func(c row.Column) bool { return catalog.IsHiddenKey(&c) }), nil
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
	s.Columns = slices.Insert(s.Columns, len(s.Key)-1, hidden)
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

// Restart returns the definition with which a materialized view is created again in c.
type Restart func(c *catalog.Catalog, view *catalog.Table) (*catalog.Table, error)

// Substitute drops old and puts the hidden table with the definition next in its place. Privileges,
// policies, sequences, foreign keys and views pass to it.
func (e *Editor) Substitute(old, next *catalog.Table, restart Restart, now int64) error {
	before := e.Catalog
	views := before.DependentViews(old.QualifiedName(), nil)
	if err := e.dropViews(views...).removeTable(old).Apply(); err != nil {
		return err
	}
	if err := e.RenameTable(next, old.Name, now).copyRights(before, old, next).Apply(); err != nil {
		return err
	}
	for _, by := range before.OtherReferrers(old.ID) {
		a := Alter(e.Catalog.TableByID(by.Table.ID))
		a.PutKey(*redirect(by.Key, old, next))
		e.check(e.ReplaceTable(a.Table(), now).Apply())
	}
	err := e.changeSequencesOf(old, func(q *catalog.Sequence) { q.Table = next.ID })
	for i := len(views) - 1; i >= 0 && err == nil; i-- {
		err = e.restoreView(before, views[i], restart, now)
	}
	return err
}

// restoreView creates a view of before again.
func (e *Editor) restoreView(before *catalog.Catalog, v *catalog.StoredView, restart Restart, now int64) error {
	if v.Table == nil {
		return e.CreateView(v, false, v.Created).copyGrants(before.Rights().GrantsOn(v.Object()), v.Object()).Apply()
	}
	def, err := restart(e.Catalog, v.Table)
	if err != nil {
		return err
	}
	def.Group = before.GroupOf(log.Partition{Table: v.Table.ID})
	t, _, err := e.CreateTable(def, now)
	if err != nil {
		return err
	}
	return e.copyRights(before, v.Table, t).Apply()
}

// copyRights repeats the grants and policies that a table has in c on another.
func (e *Editor) copyRights(c *catalog.Catalog, from, to *catalog.Table) *Editor {
	for _, p := range c.Rights().Policies(from.ID) {
		moved := *p
		moved.Table = to.ID
		e.putEntity(mutation.Insert, catalog.SystemPolicies, &moved)
	}
	return e.copyGrants(slices.DeleteFunc(c.Rights().GrantsOn(from.Object()), func(g *rights.Grant) bool {
		return from.Schema().ColumnByID(g.Column) >= 0 && to.Schema().ColumnByID(g.Column) < 0
	}), to.Object())
}
