package payload

import (
	"unicode/utf8"

	"kalamlog.dev/kalam/api/schemaregistry/connect"
	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/row"
)

// target is the column, or the element of a list column, that a value is decoded for. The JSON form
// of some values depends on it. The zero target stands for no column.
type target struct {
	column *row.Column
	typ    *datum.Type
}

// targetOf returns the target of a row's field.
func targetOf(columns *row.Schema, field string) target {
	i, ok := columns.Column(field)
	if !ok {
		return target{}
	}
	return target{&columns.Columns[i], &columns.Columns[i].Type}
}

// keyTarget returns the target of a payload that is a single value. Only a record's key can be one.
func keyTarget(columns *row.Schema) target {
	if len(columns.Key) == 0 {
		return target{}
	}
	c := &columns.Columns[columns.Key[len(columns.Key)-1]] // a user table's key begins with the user
	return target{c, &c.Type}
}

// needsConversion reports whether t cannot store the plain form of the logical type with this name.
func (t target) needsConversion(name string) bool {
	switch name {
	case "", connect.JSON:
		return false
	case connect.VariableDecimal:
		return t.column != nil && !t.kind().IsJSON()
	case connect.Bits, connect.Point:
		return t.kind() == datum.Text
	}
	return connect.IsTemporal(t.kind())
}

// convert replaces the JSON value in dst[start:], which has the logical type s, with its form for t.
func (t target) convert(s *connect.Schema, dst []byte, start int) ([]byte, error) {
	convert := s.Value
	if t.typ != &t.column.Type {
		convert = s.Element
	}
	v, err := convert(*t.typ, dst[start:])
	if err != nil {
		return dst, datum.InColumn(t.column.Name, err)
	}
	return append(dst[:start], v...), nil
}

func (t target) kind() datum.Kind {
	if t.typ == nil {
		return datum.Null
	}
	return t.typ.Kind
}

// element returns the target of an array's items.
func (t target) element() target {
	if t.kind() != datum.List {
		return target{}
	}
	return target{t.column, t.typ.Elem}
}

// bytesWriter appends the JSON form of a binary value.
type bytesWriter func(dst, b []byte) ([]byte, error)

// bytes returns the writer of binary values. Only BLOB decodes base64: other types would take its
// characters for the value.
func (t target) bytes() bytesWriter {
	switch t.kind() {
	case datum.Null, datum.Blob, datum.JSON, datum.JSONB:
		return appendBase64
	case datum.Text, datum.Interval:
		return t.appendUTF8
	case datum.Bool, datum.SmallInt, datum.Integer, datum.BigInt, datum.Real, datum.Double, datum.Decimal,
		datum.Date, datum.Time, datum.Timestamp, datum.TimestampTZ, datum.UUID, datum.List:
	}
	return t.refuseBytes
}

func (t target) appendUTF8(dst, b []byte) ([]byte, error) {
	if !utf8.Valid(b) {
		p := problem.New(problem.InvalidValue, "the binary value is not valid UTF-8")
		return dst, datum.InColumn(t.column.Name, p.WithHint("store binary data in a BLOB column"))
	}
	return jsontext.AppendString(dst, b), nil
}

func (t target) refuseBytes(dst, _ []byte) ([]byte, error) {
	p := problem.New(problem.InvalidValue, "the binary value cannot be stored as %s", *t.typ)
	return dst, datum.InColumn(t.column.Name, p)
}
