package catalog

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/row"
)

// TypeSet has the enums, domains and composite types of a catalog, and finds their users.
type TypeSet struct{ catalog *Catalog }

// Types returns the user-defined types of c.
func (c *Catalog) Types() TypeSet { return TypeSet{c} }

// UserType is the definition of a DomainObject or CompositeObject. Columns have copies of all that
// they need from it, so apply never reads it.
type UserType struct {
	Type datum.Type `json:"type"` // its Alias names the object

	NotNull bool               `json:"not_null,omitempty"`
	Default *DomainExpression  `json:"default,omitempty"`
	Checks  []DomainExpression `json:"checks,omitempty"` // sorted by name
}

// DomainValue is the column by which a constraint of a domain refers to its value.
const DomainValue = "value"

// DomainExpression is a constraint or the default of a domain.
type DomainExpression struct {
	Name      string       `json:"name,omitempty"`
	SQL       string       `json:"sql"`              // in PostgreSQL's dialect
	Expr      []byte       `json:"expr"`             // its translation, from expr.Encode
	Source    *expr.Source `json:"source,omitempty"` // of a default
	NotValid  bool         `json:"not_valid,omitempty"`
	Functions []uint32     `json:"functions,omitempty"` // the objects that Expr has inlined
}

// Base returns the type on which a domain is based.
func (u *UserType) Base() datum.Type {
	t := u.Type
	t.Alias = t.Alias.Base
	return t
}

// UserType returns a domain or composite type. Both results are nil if there is none.
func (types TypeSet) UserType(namespace, name string) (*Object, *UserType) {
	c := types.catalog
	if o := cmp.Or(c.Objects().Find(DomainObject, namespace, name), c.Objects().Find(CompositeObject, namespace, name)); o != nil {
		if u, err := DefinitionOf[UserType](o); err == nil {
			return o, u
		}
	}
	return nil, nil
}

// UserTypes returns all domains and composite types.
func (types TypeSet) UserTypes() []*Object {
	c := types.catalog
	return slices.Concat(c.Objects().OfKind(DomainObject), c.Objects().OfKind(CompositeObject))
}

// TablesOfType returns the tables with a column whose type mentions a user-defined type.
func (types TypeSet) TablesOfType(namespace, name string) []*Table {
	return slices.DeleteFunc(types.catalog.AllTables(), func(t *Table) bool {
		return !slices.ContainsFunc(t.Schema().Columns, func(column row.Column) bool { return column.Type.Mentions(namespace, name) })
	})
}

// RelationsOfType is like TablesOfType, but also includes views.
func (types TypeSet) RelationsOfType(namespace, name string) (all []ViewUse) {
	c := types.catalog
	for _, t := range types.TablesOfType(namespace, name) {
		all = append(all, ViewUse{Namespace: t.Namespace, Name: t.Name})
	}
	for _, v := range c.StoredViews() {
		if slices.ContainsFunc(v.Columns, func(c ViewColumn) bool { return c.Aliased != nil && c.Aliased.Mentions(namespace, name) }) {
			all = append(all, ViewUse{Namespace: v.Namespace, Name: v.Name})
		}
	}
	return all
}

// Lacks reports whether the alias of t names a type that has been dropped.
func (types TypeSet) Lacks(t datum.Type) bool {
	if t.Alias == nil || t.Alias.Namespace == "" {
		return false
	}
	_, u := types.UserType(t.Alias.Namespace, t.Alias.Name)
	return u == nil || !u.Type.Equal(t) || !u.Type.Format().Is(t.Format()) ||
		!slices.EqualFunc(u.Type.Alias.Fields, t.Alias.Fields, func(a, b datum.AliasField) bool { return a.Name == b.Name && a.Type.Equal(b.Type) })
}
