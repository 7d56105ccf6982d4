package pgcatalog

import (
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
)

// RowType returns the composite type of the visible columns of a table.
func RowType(t *catalog.Table) pgvalue.Type { return rowType(t.Namespace, t.Name, tableColumns(t)) }

func rowType(namespace, name string, columns []Column) pgvalue.Type {
	var fields []pgvalue.Column
	for _, c := range columns {
		if !c.Hidden {
			fields = append(fields, pgvalue.Column{Name: catalog.UnescapedName(c.Name), Type: c.Type})
		}
	}
	return pgvalue.Composite(namespace, name, fields)
}

// userType returns a type that the caller may know, or the zero Type.
func (v *View) userType(namespace, name string) pgvalue.Type {
	if e := v.Catalog.Enum(namespace, name); e != nil && v.seesEnum(e) {
		return enumType(e)
	}
	if o, u := v.Catalog.Types().UserType(namespace, name); o != nil && !v.hides(o) {
		return pgvalue.Of(u.Type)
	}
	columns := v.columns(namespace, name)
	return when(columns != nil, rowType(namespace, name, columns))
}

// userTypeNames lists the names that userType may know.
func (v *View) userTypeNames() (all []pgvalue.TypeName) {
	add := func(namespace, name string) { all = append(all, pgvalue.TypeName{Namespace: namespace, Name: name}) }
	for _, e := range v.Catalog.Enums() {
		add(e.Namespace, e.Name)
	}
	for _, o := range v.Catalog.Types().UserTypes() {
		add(o.Namespace, o.Name)
	}
	for _, t := range v.Catalog.Tables() {
		add(t.Namespace, t.Name)
	}
	for _, stored := range v.Catalog.StoredViews() {
		add(stored.Namespace, stored.Name)
	}
	return all
}

// definitionOf is Type.Definition with the OID and the name of a domain.
func definitionOf(t pgvalue.Type) pgvalue.Definition {
	d := t.Definition()
	if t.Domain != nil {
		d.OID, d.Name, d.Array, d.Element = t.DeclaredOID(), t.Domain.Name, 0, 0
	}
	return d
}
