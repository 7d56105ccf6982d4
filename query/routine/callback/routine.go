package callback

import (
	"encoding/json"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Routine is the subject of a call of a user's function. Views store it as JSON.
type Routine struct {
	Namespace string `json:"schema"`
	Name      string `json:"name"`
	Detail    string `json:"inputs"` // of the catalog.Object

	Args    []Type `json:"args,omitempty"`    // if the function does not determine their types
	Columns []Type `json:"columns,omitempty"` // a column definition list
	// Rows makes the result a list of row numbers in Returned. Otherwise a set is a list of its values.
	Rows bool `json:"rows,omitempty"`
}

// RoutineOf returns the identity of a function.
func RoutineOf(o *catalog.Object) Routine {
	return Routine{Namespace: o.Namespace, Name: o.Name, Detail: o.Detail}
}

// String returns the JSON of r.
func (r Routine) String() string {
	text, _ := json.Marshal(r) // it has only plain fields
	return string(text)
}

// Names reports whether r is a call of o.
func (r Routine) Names(o *catalog.Object) bool {
	return r.Namespace == o.Namespace && r.Name == o.Name && r.Detail == o.Detail
}

// Type identifies the type of an argument, a column or a field.
type Type struct {
	Name   string `json:"name,omitempty"`
	OID    uint32 `json:"oid,omitempty"`
	Fields []Type `json:"fields,omitempty"` // of an anonymous row, which has no OID
	List   bool   `json:"list,omitempty"`   // it is an array of such rows
}

// TypesOf describes columns.
func TypesOf(columns []pgvalue.Column) (all []Type) {
	for _, c := range columns {
		t := Type{Name: c.Name, OID: c.Type.OID}
		if c.Type.Fields != nil && c.Type.UserName() == nil {
			t = Type{Name: c.Name, Fields: TypesOf(c.Type.Fields), List: c.Type.IsArray()}
		}
		all = append(all, t)
	}
	return all
}

// ColumnsOf is the inverse of TypesOf, but gives no modifiers.
func ColumnsOf(types []Type, byOID func(uint32) (pgvalue.Type, error)) (all []pgvalue.Column, _ error) {
	for _, t := range types {
		fields, err := ColumnsOf(t.Fields, byOID)
		c := pgvalue.Column{Name: t.Name, Type: pgvalue.RowOf(fields)}
		if t.Fields == nil {
			c.Type, err = byOID(t.OID)
		} else if t.List {
			c.Type = c.Type.Array()
		}
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}
