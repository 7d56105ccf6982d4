package catalog

import (
	"bytes"
	"encoding/json"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Enums returns all enums, sorted by qualified name.
func (c *Catalog) Enums() []*datum.Enum { return c.enums.Values() }

// Enum returns an enum by name, or nil.
func (c *Catalog) Enum(namespace, name string) *datum.Enum {
	e, _ := c.enums.Get(nameKey(namespace, name))
	return e
}

// EnumOwner returns the EnumObject of an enum. It is nil for an enum without an owner, such as a
// temporary one or one that was created before feature.Routines.
func (types TypeSet) EnumOwner(e *datum.Enum) *Object {
	return types.catalog.Objects().Find(EnumObject, e.Namespace, e.Name)
}

// Enums returns the enums of the columns of t.
func (t *Table) Enums() (all []*datum.Enum) {
	for _, column := range t.Schema().Columns {
		if e := column.Type.BaseEnum(); e != nil {
			all = append(all, e)
		}
	}
	return all
}

// EnumHistory is the definition of an EnumObject. It tells a renamed label from one of an earlier type with that name.
type EnumHistory struct {
	Renamed []FormerLabel `json:"renamed,omitempty"`
}

// FormerLabel is a name that the label with a rank has had.
type FormerLabel struct {
	Label string  `json:"label"`
	Rank  float64 `json:"rank"`
}

// EnumHistory returns that of an enum. It lacks the renames of release 0.4, and is empty without an EnumOwner.
func (types TypeSet) EnumHistory(e *datum.Enum) EnumHistory {
	if o := types.EnumOwner(e); o != nil {
		if h, err := DefinitionOf[EnumHistory](o); err == nil {
			return *h
		}
	}
	return EnumHistory{}
}

// RenamedLabels returns the labels of e by those of an earlier version of it that have the same ranks and differ.
// It returns nil if e lacks one of these ranks.
func RenamedLabels(earlier, e *datum.Enum) map[string]string {
	names := map[string]string{}
	for i, rank := range earlier.Ranks {
		at, ok := slices.BinarySearch(e.Ranks, rank)
		if !ok {
			return nil
		}
		if e.Labels[at] != earlier.Labels[i] {
			names[earlier.Labels[i]] = e.Labels[at]
		}
	}
	return names
}

// Relabeled returns a label or an array of labels with their new names. It returns any other value as it is.
func Relabeled(v datum.Value, names map[string]string) datum.Value {
	switch {
	case len(names) == 0:
	case v.Kind() == datum.List:
		items := slices.Clone(v.List())
		for i := range items {
			items[i] = Relabeled(items[i], names)
		}
		return datum.ListOf(items)
	case v.Kind() == datum.Text:
		if label, ok := names[v.Str()]; ok {
			return datum.TextOf(label)
		}
	}
	return v
}

// EnumCopies returns the copies of enums in the newest schema of t and in its plans.
func (t *Table) EnumCopies() []*datum.Enum {
	all := t.Enums()
	for _, g := range t.Derived.Generations() {
		for _, column := range g.Added {
			if e := column.Type.BaseEnum(); e != nil {
				all = append(all, e)
			}
		}
		for _, rest := range bytes.Split(g.Plan, []byte(`"enum":`))[1:] {
			if e := new(datum.Enum); json.NewDecoder(bytes.NewReader(rest)).Decode(e) == nil {
				all = append(all, e)
			}
		}
	}
	return all
}

// TablesWith returns the tables that use an enum.
func (types TypeSet) TablesWith(e *datum.Enum) []*Table {
	return slices.DeleteFunc(types.catalog.AllTables(), func(t *Table) bool { return !slices.ContainsFunc(t.EnumCopies(), e.Is) })
}

// EnumsIn returns the enums of a namespace.
func (types TypeSet) EnumsIn(namespace string) []*datum.Enum {
	return slices.DeleteFunc(types.catalog.Enums(), func(e *datum.Enum) bool { return e.Namespace != namespace })
}
