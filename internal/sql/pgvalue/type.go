// Package pgvalue maps PostgreSQL's types to Kalam's, and reads and writes their values in
// PostgreSQL's text and binary formats.
package pgvalue

import (
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Type is a PostgreSQL type together with the type in which Kalam holds its values.
type Type struct {
	OID uint32
	// Held also has the type modifier. A Decimal of Width 1 has no declared scale, and its values are
	// shown without trailing zeros.
	Held datum.Type
	// Fields are those of a record, or of the elements of an array of records. A query holds a record
	// as a struct with the fields f1, f2 and so on, and returns it as text.
	Fields []Column
	// FromZero marks TG_ARGV and its copies in variables, whose subscripts begin at 0.
	FromZero bool
	// Name is set for a composite type, which also has Fields but is held as text, and for its arrays.
	Name *TypeName
	// Domain, if not nil, names a domain. The other fields describe its base type.
	Domain *TypeName
}

// Column is a column of a relation or result, or a field of a record.
type Column struct {
	Name string
	Type Type
	// Table and Number are zero unless the values come directly from a column of a relation.
	Table  uint32
	Number int16
}

// Builtin returns the built-in type with an OID, or the zero Type.
func Builtin(oid uint32) Type {
	d := byOID[oid]
	if d == nil {
		return Type{}
	}
	t := Type{OID: d.OID, Held: datum.Type{Kind: d.kind}}
	if d.kind == datum.Decimal {
		t.Held = datum.Type{Kind: datum.Decimal, Precision: 38, Scale: 10, Width: 1}
	} else if d.Element != 0 {
		t.Held.Elem = new(Builtin(d.Element).Held)
	}
	if oid == d.Array {
		return t.Array()
	}
	return t
}

// Named returns the built-in type with a name of pg_type, such as int4 or _text, or the zero Type.
func Named(name string) Type { return Builtin(byName[name]) }

// Of returns the type of a column that has the type t in Kalam.
func Of(t datum.Type) Type {
	switch {
	case t.Alias != nil:
		return ofAlias(t)
	case t.Kind == datum.List && t.Elem == nil:
		return Builtin(Text).Array()
	case t.Kind == datum.List:
		return Of(*t.Elem).Array()
	case t.Enum != nil:
		return Type{OID: TypeName{t.Enum.Namespace, t.Enum.Name}.OID(), Held: t}
	case t.Kind == datum.Text && t.Width > 0:
		return Type{OID: Varchar, Held: t}
	}
	if i := slices.IndexFunc(Definitions, func(d Definition) bool { return d.kind == t.Kind }); i >= 0 {
		return Type{OID: Definitions[i].OID, Held: t}
	}
	return Builtin(Text)
}

// OfName is Of for the name of a type in a result. Types that no column can have become numeric or text.
func OfName(name string) Type {
	switch name {
	case "TINYINT", "UTINYINT", "USMALLINT", "UINTEGER":
		return Builtin(Int8)
	case "HUGEINT", "UBIGINT":
		return Of(datum.Type{Kind: datum.Decimal, Precision: 38})
	}
	t, _ := datum.ParseType(name) // the zero Type is shown as text
	return Of(t)
}

// IsArray reports whether t has elements, as int2vector and oidvector also do.
func (t Type) IsArray() bool { return t.Held.Kind == datum.List }

// Array returns the type of an array of t. An array of arrays has one more dimension, and the same OID.
func (t Type) Array() Type {
	a := Type{OID: t.OID | 1, Held: datum.Type{Kind: datum.List, Elem: &t.Held}, Fields: t.Fields, Name: t.Name}
	if d := byOID[t.OID]; d != nil {
		a.OID = d.Array
	}
	return a
}

// Element returns the type that has one dimension less than the array type t.
func (t Type) Element() Type {
	e := Type{OID: t.OID, Held: *t.Held.Elem, Fields: t.Fields, Name: t.Name}
	switch d := byOID[t.OID]; {
	case d != nil && t.OID == d.OID:
		e.OID = d.Element
	case d != nil && (d.Element != 0 || !e.IsArray()):
		e.OID = d.OID
	case !e.IsArray():
		e.OID &^= 1
	}
	return e
}

// Definition returns the row of pg_type for t.
func (t Type) Definition() Definition {
	d := Definition{OID: t.OID &^ 1, Array: t.OID | 1, Category: 'E', Length: 4}
	if known := byOID[t.OID]; known != nil {
		d = *known
	} else if e := t.Held.BaseEnum(); e != nil {
		d.Name, d.SQL = e.Name, e.Name
	} else if t.Name != nil {
		d.Name, d.SQL, d.Category, d.Length = t.Name.Name, t.Name.Name, 'C', -1
	}
	if t.OID == d.Array {
		return Definition{OID: t.OID, Name: "_" + d.Name, SQL: d.SQL + "[]", Category: 'A', Length: -1, Element: d.OID}
	}
	return d
}

// String returns the SQL name of t without its modifier.
func (t Type) String() string { return t.Definition().SQL }

// Modifier returns the atttypmod of a column of type t.
func (t Type) Modifier() int32 {
	const header = 4
	switch h := t.Held; {
	case t.IsArray():
		return t.Element().Modifier()
	case h.Alias != nil && h.Kind == datum.Decimal:
		return int32(t.declared(0)<<16|t.declared(1)) + header
	case h.Alias != nil:
		return int32(t.declared(0))
	case h.Kind == datum.Decimal && h.Width == 0:
		return int32(h.Precision)<<16 | int32(h.Scale) + header
	case h.Kind == datum.Decimal || h.Width == 0:
		return -1
	case h.Kind == datum.Text:
		return int32(h.Width) + header
	}
	return int32(t.Held.Width) - 1
}

// Spell returns the SQL name of a built-in type that is not an array, with a modifier, which may be -1.
func (t Type) Spell(modifier int32) string {
	const header = 4
	switch d := t.Definition(); {
	case t.OID == Numeric && modifier >= header:
		return fmt.Sprintf("numeric(%d,%d)", (modifier-header)>>16, uint16(modifier-header))
	case (t.OID == Varchar || t.OID == BPChar) && modifier > header:
		return fmt.Sprintf("%s(%d)", d.SQL, modifier-header)
	case t.OID == Interval && modifier > 0:
		return d.SQL + datum.IntervalModifier(modifier).Suffix()
	case d.Category == 'V' && modifier > 0:
		return fmt.Sprintf("%s(%d)", d.SQL, modifier)
	case d.Category == 'D' && modifier >= 0:
		return strings.Replace(d.SQL, " ", fmt.Sprintf("(%d) ", modifier), 1)
	default:
		return d.SQL
	}
}
