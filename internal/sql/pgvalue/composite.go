package pgvalue

import (
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// TypeName identifies a user-defined type.
type TypeName struct{ Namespace, Name string }

// OID returns the OID of the type, which is even. The next number is that of its array type.
func (n TypeName) OID() uint32 {
	const first = 1 << 30
	return first + crc32.ChecksumIEEE([]byte(n.Namespace+"\x00"+n.Name))%first&^1
}

// Composite returns a composite type or the row type of a relation. Its values are held as Text, in
// the text format with the default Style.
func Composite(namespace, name string, fields []Column) Type {
	n := TypeName{namespace, name}
	return Type{OID: n.OID(), Held: datum.Type{Kind: datum.Text}, Fields: fields, Name: &n}
}

// RowOf returns a composite type without a name. Its OID identifies its fields; clients see Record.
func RowOf(fields []Column) Type {
	t := Composite("", "record", slices.Clone(fields))
	var identity []byte
	for i, f := range fields {
		t.Fields[i].Type = f.Type.Packed()
		identity = append(network.AppendUint32(identity, t.Fields[i].Type.OID), f.Name+f.Type.Held.Declared()...)
	}
	t.OID = TypeName{Name: string(identity)}.OID()
	return t
}

// Packed applies RowOf to a Record with Fields, or to the elements of an array of them.
func (t Type) Packed() Type {
	switch {
	case t.Fields == nil || t.Name != nil:
		return t
	case t.IsArray():
		return t.Element().Packed().Array()
	}
	return RowOf(t.Fields)
}

// IsComposite reports whether t comes from Composite or RowOf.
func (t Type) IsComposite() bool { return t.Name != nil && !t.IsArray() }

// IsRow reports whether t is a Record or a composite type.
func (t Type) IsRow() bool { return t.OID == Record || t.IsComposite() }

// IsAnonymous reports whether t is a Record or comes from RowOf.
func (t Type) IsAnonymous() bool { return t.OID == Record || t.IsComposite() && t.Name.Namespace == "" }

// UserName returns the name of t or of its elements, or nil if that type is built in.
func (t Type) UserName() *TypeName {
	switch e := t.Held.BaseEnum(); {
	case t.Domain != nil:
		return t.Domain
	case e != nil:
		return &TypeName{e.Namespace, e.Name}
	case t.Name != nil && t.Name.Namespace != "":
		return t.Name
	}
	return nil
}

// DeclaredOID returns the OID of t in the catalog, which differs from OID for a domain.
func (t Type) DeclaredOID() uint32 {
	if t.Domain != nil {
		return t.Domain.OID()
	}
	return t.OID
}

// Pack returns the composite value whose fields have the given values.
func (t Type) Pack(fields []datum.Value) datum.Value { return Style{Zone: time.UTC}.pack(fields, t) }

// Unpack is the inverse of Pack. All fields of NULL are NULL.
func (t Type) Unpack(v datum.Value) ([]datum.Value, error) {
	if v.IsNull() {
		return make([]datum.Value, len(t.Fields)), nil
	}
	return Style{Zone: time.UTC}.unpack(v.RawString(), t)
}

// Fit is Pack for new values, to which it applies the modifiers of the fields.
func (t Type) Fit(fields []datum.Value) (_ datum.Value, err error) {
	if len(fields) != len(t.Fields) {
		return datum.Value{}, invalid("42804", "wrong number of columns: %d, expected %d", len(fields), len(t.Fields))
	}
	for i, f := range t.Fields {
		keepsDigits := f.Type.Held.Base().Kind == datum.Decimal && f.Type.Modifier() < 0
		if !keepsDigits && err == nil {
			fields[i], err = datum.AssignValue(fields[i], f.Type.Held)
		}
	}
	return t.Pack(fields), err
}

func (st Style) pack(fields []datum.Value, t Type) datum.Value {
	texts := make([]datum.Value, len(fields))
	for i, v := range fields {
		switch field := &t.Fields[i].Type; {
		case v.IsNull():
		case field.OID == BPChar:
			texts[i] = datum.TextOf(fmt.Sprintf("%-*s", int(field.Held.Width), v))
		default:
			texts[i] = datum.TextOf(string(st.AppendText(nil, v, field)))
		}
	}
	return JoinRecord(texts)
}

var recordText = regexp.MustCompile(`(?s)^\((?:[^"\\)]|\\.|"(?:[^"\\]|\\.)*")*\)$`)

func (st Style) unpack(text string, t Type) (_ []datum.Value, err error) {
	fields := SplitRecord(text)
	if len(fields) != len(t.Fields) {
		return nil, malformedRecord(text)
	}
	for i := 0; i < len(fields) && err == nil; i++ {
		fields[i], err = st.Convert(fields[i], t.Fields[i].Type)
	}
	return fields, err
}

func malformedRecord(text string) error {
	return invalid("22P02", "malformed record literal: %s", quoted(text))
}

func (st Style) parseRecord(text string, t Type) (datum.Value, error) {
	text = trim(text)
	fields, err := st.unpack(text, t)
	if err != nil {
		return datum.Value{}, err
	}
	v, err := t.Fit(fields)
	if v.RawString() != text && !recordText.MatchString(text) {
		err = malformedRecord(text)
	}
	return v, err
}

func (st Style) parseBinaryRecord(src []byte, t Type) (datum.Value, error) {
	const header = 8 // of a field: its type and length
	if len(src) < 4 || int(network.Uint32(src)) != len(t.Fields) {
		return datum.Value{}, errBinary
	}
	src = src[4:]
	var fields []datum.Value
	for _, f := range t.Fields {
		if len(src) < header {
			return datum.Value{}, errBinary
		}
		if oid := network.Uint32(src); oid != f.Type.OID && f.Type.UserName() == nil {
			return datum.Value{}, invalid("42804", "binary data has type %d instead of expected %d", oid, f.Type.OID)
		}
		end := min(len(src), header+max(0, int(signed(src[4:header]))))
		one, err := st.parseFields(src[4:end], 1, f.Type)
		if err != nil {
			return datum.Value{}, err
		}
		fields, src = append(fields, one[0]), src[end:]
	}
	if len(src) > 0 {
		return datum.Value{}, errBinary
	}
	return t.Fit(fields)
}

// Restyle converts the composite values and ranges in v from their canonical text to that of st.
func (st Style) Restyle(v datum.Value, t Type) (_ datum.Value, err error) {
	switch {
	case v.Kind() == datum.List && t.IsArray():
		items := slices.Clone(v.List())
		for i := 0; i < len(items) && err == nil; i++ {
			items[i], err = st.Restyle(items[i], t.Element())
		}
		return datum.ListOf(items), err
	case v.Kind() != datum.Text:
	case t.IsKeyed():
		key, err := ParseText(v.Str(), Builtin(t.OID), time.UTC)
		return datum.TextOf(string(st.AppendText(nil, key, &t))), err
	case t.IsComposite():
		fields, err := t.Unpack(v)
		for i := 0; i < len(fields) && err == nil; i++ {
			fields[i], err = st.Restyle(fields[i], t.Fields[i].Type)
		}
		return st.pack(fields, t), err
	}
	return v, nil
}

var fieldEscapes = strings.NewReplacer(`"`, `""`, `\`, `\\`)

// JoinRecord returns the text format of a record whose fields are given as texts.
func JoinRecord(texts []datum.Value) datum.Value {
	fields := make([]string, len(texts))
	for i, text := range texts {
		if text.IsNull() {
			continue
		}
		if fields[i] = text.String(); fields[i] == "" || strings.ContainsAny(fields[i], `"\(),`+spaces) {
			fields[i] = `"` + fieldEscapes.Replace(fields[i]) + `"`
		}
	}
	return datum.TextOf("(" + strings.Join(fields, ",") + ")")
}
