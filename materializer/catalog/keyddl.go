package catalog

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Limits of keys.
const (
	maxKeys     = 128
	maxKeyParts = 32
)

// DefaultName returns the name that PostgreSQL gives a constraint or an index.
func DefaultName(table string, columns []string, suffix string) string {
	middle := strings.ReplaceAll(strings.Join(columns, "_"), ".", "_")
	for len(table)+len(middle)+min(len(middle), 1)+1+len(suffix) > MaxNameBytes {
		if len(table) > len(middle) {
			table = table[:len(table)-1]
		} else {
			middle = middle[:len(middle)-1]
		}
	}
	if middle != "" {
		table += "_" + middle
	}
	return strings.ToValidUTF8(table, "") + "_" + suffix
}

// CheckKeyable returns an error unless t can take part in both unique constraints and foreign keys.
func (t *Table) CheckKeyable() error {
	if t.Kind == Events {
		return problem.New(problem.Unsupported, "the event table %s cannot take part in a foreign key", t.QualifiedName()).
			WithHint("only tables of the types shared and user can")
	}
	if t.Kind != Shared && t.Kind != User || t.Derived != nil || t.Topic != nil || t.Namespace == SystemNamespace {
		return problem.New(problem.Unsupported, "%s cannot take part in a unique constraint or a foreign key", t.QualifiedName()).
			WithHint("tables of the types shared and user can, and event tables can have unique constraints")
	}
	return nil
}

// CheckKeyKind returns an error if t cannot have a unique constraint, or else a foreign key. A unique
// constraint of an event table requires feature.Safeguards.
func (t *Table) CheckKeyKind(unique bool) error {
	if unique && t.Kind == Events {
		return nil
	}
	return t.CheckKeyable()
}

// validateKeys verifies that the keys can be computed from the newest schema.
func (t *Table) validateKeys() error {
	if len(t.Keys) > maxKeys {
		return invalid("%s would have more than %d unique constraints and foreign keys", t.QualifiedName(), maxKeys)
	}
	for i, k := range t.Keys {
		if k.ID == 0 || k.ID > t.LastIndex || slices.ContainsFunc(t.Keys[:i], func(o *Key) bool { return o.ID == k.ID || o.Name == k.Name }) {
			return invalid("constraint %q of %s appears twice", k.Name, t.QualifiedName())
		}
		if err := cmp.Or(t.CheckKeyKind(k.IsUnique()), checkIdentifier("constraint", k.Name), t.validateParts(k)); err != nil {
			return err
		}
	}
	return nil
}

func (t *Table) validateParts(k *Key) error {
	if len(k.Parts) == 0 || len(k.Parts) > maxKeyParts {
		return invalid("a key has 1 to %d columns", maxKeyParts)
	}
	parts := k.Parts
	if k.Where != nil {
		parts = append(slices.Clip(parts), KeyPart{Expr: k.Where})
	}
	for _, p := range parts {
		if p.Expr == nil && t.Schema().ColumnByID(p.Column) < 0 || t.PartNode(p) == nil {
			return invalid("constraint %q of %s needs a column that does not exist", k.Label(), t.QualifiedName())
		}
		program, err := unlimited.CompileStored(t.PartNode(p), t.Schema().Fields())
		if err != nil {
			return err
		}
		if k.ID != 0 && !row.CanBeIndexed(program.Type().Kind) { // Index.Declared has no ID
			return problem.New(problem.Unsupported, "a value of type %s cannot be part of a key", program.Type())
		}
	}
	return nil
}

// CheckEntries returns an error unless a row has the same entry of k in two schemas.
func (k *Key) CheckEntries(before, after *row.Schema) error {
	for place, c := range after.Columns {
		i := before.ColumnByID(c.ID)
		if i >= 0 && before.Columns[i].Type.Plain().Equal(c.Type.Plain()) || !k.Uses(after, place) {
			continue
		}
		if i < 0 || k.computesWith(after, c.Name) || !KeepsKeys(before.Columns[i].Type, c.Type) {
			return invalid("column %q is used by %q and cannot change to %s", c.Name, k.Label(), c.Type).WithHint("drop that constraint or index first")
		}
	}
	return nil
}

func checkKeyTypes(old, t *Table) (err error) {
	for _, k := range t.Keys {
		if old.KeyByID(k.ID) != nil {
			err = cmp.Or(err, k.CheckEntries(old.Schema(), t.Schema()))
		}
	}
	return err
}

// indexNames returns the names that t occupies among the indexes of its namespace.
func (t *Table) indexNames() (names []string) {
	for _, ix := range t.Indexes {
		names = append(names, ix.Name)
	}
	for _, k := range t.Keys {
		if k.IsUnique() {
			names = append(names, k.Name)
		}
	}
	return names
}

// CheckReferences verifies the foreign keys from and to a table that was created, altered or dropped.
// Apply calls it at the end of a batch, so the order of the batch's definitions does not matter.
func (c *Catalog) CheckReferences(id log.TableID) *problem.Error {
	if c.copies {
		return nil
	}
	all := c.Referrers(id)
	if t := c.TableByID(id); t != nil {
		for _, k := range t.Keys {
			if !k.IsUnique() {
				all = append(all, TableKey{t, k})
			}
		}
	}
	for _, from := range all {
		to := c.Target(from.Table, from.Key)
		if to.Key == nil || len(to.Key.Parts) != len(from.Key.Parts) {
			return errReferenced(from)
		}
		if c.GroupOf(log.Partition{Table: from.Table.ID}) != c.GroupOf(log.Partition{Table: to.Table.ID}) {
			return problem.New(problem.Unsupported, "%s cannot reference %s, which is in another Raft group", from.Table.QualifiedName(), to.Table.QualifiedName()).
				WithHint("create both tables in one schema")
		}
	}
	return nil
}

func errReferenced(by TableKey) *problem.Error {
	return problem.New(problem.DependentObjects, "foreign key %q of %s depends on what would be dropped", by.Key.Label(), by.Table.QualifiedName()).
		WithHint("drop the foreign key first, or use CASCADE")
}

// DropForeignKeys returns the mutations that drop foreign keys because their target is dropped. It
// is an error if there are any and cascade is false.
func (c *Catalog) DropForeignKeys(keys []TableKey, cascade bool) (all []mutation.Mutation, err error) {
	for i, by := range keys {
		if !cascade {
			return nil, errReferenced(by)
		}
		if slices.ContainsFunc(keys[:i], func(o TableKey) bool { return o.Table == by.Table }) {
			continue
		}
		a := by.Table.Alter()
		a.DropKeys(func(k *Key) bool { return slices.Contains(keys, TableKey{by.Table, k}) })
		ms, err := c.ReplaceTable(a.Table(), 0) // only schema versions have a time
		if err != nil {
			return nil, err
		}
		all = append(all, ms...)
	}
	return all, nil
}

// OtherReferrers is Referrers without the table's own keys.
func (c *Catalog) OtherReferrers(id log.TableID) []TableKey {
	return slices.DeleteFunc(c.Referrers(id), func(r TableKey) bool { return r.Table.ID == id })
}

// referrersOutside returns the foreign keys that reference a namespace from other namespaces.
func (c *Catalog) referrersOutside(namespace string) (all []TableKey) {
	for t := range c.tables.in(namespace) {
		all = append(all, c.Referrers(t.ID)...)
	}
	return slices.DeleteFunc(all, func(r TableKey) bool { return r.Table.Namespace == namespace })
}

// CheckKeyName returns an error if a new key of the altered table cannot have a name.
func (a *Alteration) CheckKeyName(c *Catalog, name string, unique bool) error {
	t := &a.table
	if other, _ := c.Index(t.Namespace, name); unique && other != nil && other.ID != t.ID {
		return duplicateIndex(other, name)
	}
	isPrimary := name == t.PrimaryKeyName() && !t.HasHiddenKey()
	if unique && (slices.Contains(t.indexNames(), name) || isPrimary) {
		return duplicateIndex(t, name)
	}
	if a.hasConstraint(name) || isPrimary {
		return problem.New(problem.DuplicateObject, "constraint %q of %s already exists", name, t.QualifiedName())
	}
	return checkIdentifier("constraint", name)
}

func (a *Alteration) hasConstraint(name string) bool {
	return a.check(name) >= 0 || a.table.KeyNamed(name) != nil
}

// PutKey adds k, or replaces the key with its ID. If it has no ID, it gets the next one.
func (a *Alteration) PutKey(k Key) *Key {
	t := &a.table
	k.ID = cmp.Or(k.ID, t.LastIndex+1)
	t.LastIndex, t.Keys = max(t.LastIndex, k.ID), slices.Clone(t.Keys)
	if i := slices.Index(t.Keys, t.KeyByID(k.ID)); i >= 0 {
		t.Keys[i] = &k
	} else {
		t.Keys = append(t.Keys, &k)
	}
	return &k
}

// DropKeys removes the unwanted keys, and reports whether there were any.
func (a *Alteration) DropKeys(unwanted func(*Key) bool) bool {
	before := len(a.table.Keys)
	a.table.Keys = slices.DeleteFunc(slices.Clone(a.table.Keys), unwanted)
	return len(a.table.Keys) < before
}

// NamePrimaryKey sets the constraint name of the primary key.
func (a *Alteration) NamePrimaryKey(name string) { a.table.KeyName = name }

// renameInKeys renames a column in the expressions of all keys and indexes.
func (a *Alteration) renameInKeys(name, to string) {
	renamed := func(encoded []byte) []byte {
		if encoded == nil {
			return nil
		}
		return expr.Encode(expr.Rename(a.schema.Respell(a.table.PartNode(KeyPart{Expr: encoded})), name, to))
	}
	inKey := func(k Key) Key {
		k.Sources = slices.Clone(k.Sources)
		for i, s := range k.Sources {
			k.Sources[i] = s.Renamed(name, to)
		}
		k.Where, k.Parts = renamed(k.Where), slices.Clone(k.Parts)
		for i := range k.Parts {
			k.Parts[i].Expr = renamed(k.Parts[i].Expr)
		}
		return k
	}
	for _, k := range a.table.Keys {
		a.PutKey(inKey(*k))
	}
	for _, ix := range a.ownIndexes() {
		if ix.Declared != nil {
			ix.Declared = new(inKey(*ix.Declared))
		}
	}
}
