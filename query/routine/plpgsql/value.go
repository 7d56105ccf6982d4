package plpgsql

import (
	"fmt"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/call"
)

// Value is the value of a variable or expression. It is immutable.
type Value struct {
	Type  pgvalue.Type
	Datum datum.Value
	// Fields, if not nil, has the values of a row in place of Datum.
	Fields []datum.Value
}

var (
	boolType = pgvalue.Builtin(pgvalue.Bool)
	intType  = pgvalue.Builtin(pgvalue.Int4)
	textType = pgvalue.Builtin(pgvalue.Text)
)

// Text returns a value of type text.
func Text(s string) Value { return Value{Type: textType, Datum: datum.TextOf(s)} }

// IsNull reports whether v itself is NULL, as opposed to all its fields.
func (v *Value) IsNull() bool { return v.Fields == nil && v.Datum.IsNull() }

// Packed returns v as a query holds it.
func (v *Value) Packed() call.Typed {
	if v.Fields != nil {
		return call.Typed{Type: v.Type.Packed(), Value: v.Type.Pack(v.Fields)}
	}
	return call.Typed{Type: v.Type.Packed(), Value: v.Datum}
}

// Unpacked returns the fields of a row. Those of NULL are NULL.
func (v *Value) Unpacked() ([]datum.Value, error) {
	if v.Fields != nil {
		return v.Fields, nil
	}
	return v.Type.Unpack(v.Datum)
}

// perValue estimates the overhead of an element or a field, in bytes.
const perValue = 48

func (v *Value) size() int {
	n := v.Datum.Size()
	if v.Datum.Kind() == datum.List {
		n += perValue * len(v.Datum.List())
	}
	for _, f := range v.Fields {
		n += perValue + f.Size()
	}
	return n
}

// rowOf returns a row of a result. If fields is nil, they are all NULL.
func rowOf(columns []pgvalue.Column, fields []datum.Value) Value {
	if fields == nil {
		fields = make([]datum.Value, len(columns))
	}
	return Value{Type: pgvalue.Type{OID: pgvalue.Record, Held: textType.Held, Fields: columns}, Fields: fields}
}

// fieldOf returns a field of a row whose Fields are set, or NULL if it has too few.
func fieldOf(row *Value, i int) Value {
	if i >= len(row.Fields) {
		return Value{Type: textType}
	}
	return Value{Type: row.Type.Fields[i].Type, Datum: row.Fields[i]}
}

// convert converts a value for a variable of a type.
func (a *Activation) convert(v Value, to pgvalue.Type) Value {
	switch from := &v.Type; {
	case to.OID == 0:
		return v
	case to.Domain != nil:
		base := to
		base.Domain = nil
		return a.cast(a.convert(v, base), to)
	case to.IsRow():
		return a.convertRow(v, to)
	case v.IsNull():
		return Value{Type: to}
	case from.OID == to.OID && to.Modifier() < 0 && from.Held.Base().Kind == to.Held.Base().Kind: // a number keeps its scale, and an array its dimensions
		v.Type.Domain, v.Datum = nil, v.Type.AsShown(v.Datum)
		return v
	case from.IsArray() && to.IsArray():
		return a.convertArray(v, to)
	case from.OID == pgvalue.Text && to.IsArray():
		texts := textType.Array().WithDimensions(pgvalue.Dimensions([]byte(v.Datum.Str()), false))
		return a.convertArray(Value{Type: texts, Datum: must(a.Host.Style().ParseText(v.Datum.Str(), texts))}, to)
	}
	return a.cast(v, to)
}

func (a *Activation) cast(v Value, to pgvalue.Type) Value {
	x := must(a.Host.Cast(a.ctx, v.Packed(), to))
	return Value{Type: x.Type, Datum: x.Type.AsShown(x.Value)}
}

func (a *Activation) convertArray(v Value, to pgvalue.Type) Value {
	to = to.WithDimensions(dimensionsOf(v.Datum))
	from, element := v.Type.Fitting(v.Datum).Element(), to.Element()
	all := make([]datum.Value, len(v.Datum.List()))
	for i, x := range v.Datum.List() {
		all[i] = a.part(Value{Type: from, Datum: x}, element)
	}
	to.FromZero = v.Type.FromZero
	return Value{Type: to, Datum: datum.ListOf(all)}
}

func dimensionsOf(v datum.Value) (n int) {
	for ; v.Kind() == datum.List && len(v.List()) > 0; v = v.List()[0] {
		n++
	}
	return n
}

// part converts a value for a field or an element.
func (a *Activation) part(v Value, to pgvalue.Type) datum.Value {
	v = a.convert(v, to)
	return v.Packed().Value
}

func (a *Activation) convertRow(v Value, to pgvalue.Type) Value {
	switch {
	case v.IsNull():
		return Value{Type: to}
	case to.Fields == nil && !v.Type.IsRow():
		fail("0A000", "input of anonymous composite types is not implemented")
	case to.Fields == nil, len(v.Type.Fields) > 0 && &v.Type.Fields[0] == &to.Fields[0]:
		return v
	case !v.Type.IsRow(), v.Type.Fields == nil:
		return Value{Type: to, Datum: must(a.Host.Style().ParseText(a.text(v), to))}
	}
	v.Fields = must(v.Unpacked())
	fields := make([]datum.Value, len(to.Fields))
	for i := range fields {
		fields[i] = a.part(fieldOf(&v, i), to.Fields[i].Type)
	}
	return Value{Type: to, Fields: fields}
}

// text returns the text format of a value that is not NULL.
func (a *Activation) text(v Value) string {
	if v.Type.OID == pgvalue.BPChar || v.Type.IsRow() && v.Type.Fields == nil {
		return fmt.Sprintf("%-*s", int(v.Type.Held.Width), v.Datum.Str()) // a stored row has no padding
	}
	if v.Type.Held.Base().Kind.IsInteger() && strings.HasPrefix(v.Type.String(), "reg") { // only the catalog has the names
		return a.cast(v, textType).Datum.Str()
	}
	var bounds []byte
	if v.Type.FromZero {
		bounds = fmt.Appendf(nil, "[0:%d]=", len(v.Datum.List())-1)
	}
	x, style := v.Packed(), a.Host.Style()
	return string(style.AppendText(bounds, must(style.Restyle(x.Value, x.Type)), &x.Type))
}
