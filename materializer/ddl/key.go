package ddl

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/validate"
)

// DropForeignKeys drops foreign keys because their target is dropped. It is an error if there are any
// and cascade is false.
func (e *Editor) DropForeignKeys(keys []catalog.TableKey, cascade bool) *Editor {
	for i, by := range keys {
		if !cascade {
			return e.check(validate.StillReferenced(by))
		}
		if slices.ContainsFunc(keys[:i], func(o catalog.TableKey) bool { return o.Table == by.Table }) {
			continue
		}
		a := Alter(by.Table)
		a.DropKeys(func(k *catalog.Key) bool { return slices.Contains(keys, catalog.TableKey{Table: by.Table, Key: k}) })
		e.ReplaceTable(a.Table(), 0) // only schema versions have a time
	}
	return e
}

// CheckKeyName returns an error if a new key of the altered table cannot have a name.
func (a *Alteration) CheckKeyName(c *catalog.Catalog, name string, unique bool) error {
	t := &a.table
	if other, _ := c.Index(t.Namespace, name); unique && other != nil && other.ID != t.ID {
		return validate.DuplicateIndex(other, name)
	}
	isPrimary := name == t.PrimaryKeyName() && !t.HasHiddenKey()
	if unique && (slices.Contains(t.IndexNames(), name) || isPrimary) {
		return validate.DuplicateIndex(t, name)
	}
	if a.hasConstraint(name) || isPrimary {
		return problem.New(problem.DuplicateObject, "constraint %q of %s already exists", name, t.QualifiedName())
	}
	return validate.Identifier("constraint", name)
}

func (a *Alteration) hasConstraint(name string) bool {
	return a.check(name) >= 0 || a.table.KeyNamed(name) != nil
}

// PutKey adds k, or replaces the key with its ID. If it has no ID, it gets the next one.
func (a *Alteration) PutKey(k catalog.Key) *catalog.Key {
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
func (a *Alteration) DropKeys(unwanted func(*catalog.Key) bool) bool {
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
		return expr.Encode(expr.Rename(a.schema.Respell(a.table.PartNode(catalog.KeyPart{Expr: encoded})), name, to))
	}
	inKey := func(k catalog.Key) catalog.Key {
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

// SyncPrimaryIndex renames or drops the index through which reads find rows by an added primary key,
// and which has the name of that key. With create, it also adds a missing one.
func (a *Alteration) SyncPrimaryIndex(create bool) {
	t := &a.table
	t.Indexes = slices.Clone(t.Indexes)
	switch k, i := t.AddedPrimaryKey(), slices.IndexFunc(t.Indexes, func(ix *catalog.Index) bool { return ix.Primary }); {
	case i >= 0 && k == nil:
		t.Indexes = slices.Delete(t.Indexes, i, i+1)
	case i >= 0:
		t.Indexes[i] = new(*t.Indexes[i])
		t.Indexes[i].Name = k.Name
	case k != nil && create:
		t.LastIndex++
		ix := &catalog.Index{ID: t.LastIndex, Name: k.Name, Created: k.Created, Ready: t.IsNew(), Primary: true}
		for _, p := range k.Parts[:min(len(k.Parts), catalog.MaxIndexedColumns)] {
			ix.Columns = append(ix.Columns, p.Column)
		}
		t.Indexes = append(t.Indexes, ix)
	}
}
