package payload

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"kalamlog.dev/kalam/api/schemaregistry/connect"
	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/materializer/row"
)

// messageType is a type of messages, ready to be read. Messages are read from the bytes right into
// JSON: building them first, as the Protobuf module does for types that it gets to know at run time,
// takes ten times as long.
type messageType struct {
	name   protoreflect.FullName
	fields []messageField // in the order of the declaration
	places map[protowire.Number]int
	known  valueReader // of a type that stands for one value; nil for others

	descriptor protoreflect.MessageDescriptor
	defaults   []byte // an encoded message with the declared defaults, which a payload overrides
}

type messageField struct {
	number   protowire.Number
	name     []byte // with its quotes and a colon
	kind     protoreflect.Kind
	message  *messageType // nil for scalars
	symbols  map[protoreflect.EnumNumber][]byte
	optional bool // left out if it is absent
	list     bool
	object   bool  // a map; message is the type of its entries
	json     bool  // a string that holds JSON text
	rivals   []int // the other fields of its oneof

	text  bool        // it is stored as TEXT
	bytes bytesWriter // nil means base64

	to      target
	logical *connect.Schema // converts the value for to; may be nil
}

// valueReader appends a message, of which it gets the bytes.
type valueReader func(dst, message []byte) ([]byte, error)

func newProtobufDecoder(s *schema.Schema, columns *row.Schema) (*Decoder, error) {
	file := s.Protobuf()
	types := protobufCompiler{}
	for i := range file.Messages().Len() {
		types.compile(file.Messages().Get(i))
	}
	if columns != nil {
		var err error
		if types, err = types.bind(columns); err != nil {
			return nil, err
		}
	}
	return &Decoder{title: "Protobuf", read: func(dst, body []byte) ([]byte, error) {
		indexes, body, err := messageIndexes(body)
		if err != nil {
			return dst, err
		}
		of, err := s.Message(indexes)
		if err != nil {
			return dst, err
		}
		t := types[of.FullName()]
		in := messageInput{found: make([]occurrence, 0, len(t.fields)), ends: make([]chain, 0, 2*len(t.fields))}
		return in.read(dst, t, body)
	}}, nil
}

// messageIndexes reads which message of the file follows: their number, then the indexes. A lone 0
// stands for the first message.
func messageIndexes(body []byte) (indexes []int, rest []byte, err error) {
	n, size := binary.Varint(body)
	if size <= 0 || n < 0 || n > maxDepth {
		return nil, nil, errShort
	}
	body = body[size:]
	if n == 0 {
		return []int{0}, body, nil
	}
	for range n {
		i, size := binary.Varint(body)
		if size <= 0 {
			return nil, nil, errShort
		}
		indexes, body = append(indexes, int(i)), body[size:]
	}
	return indexes, body, nil
}

// protobufCompiler has the types that it has met: they may contain each other.
type protobufCompiler map[protoreflect.FullName]*messageType

func (c protobufCompiler) compile(m protoreflect.MessageDescriptor) *messageType {
	if found := c[m.FullName()]; found != nil {
		return found
	}
	t := &messageType{
		name: m.FullName(), known: knownMessages[m.FullName()], fields: make([]messageField, m.Fields().Len()), places: map[protowire.Number]int{},
		descriptor: m,
	}
	c[t.name] = t
	for i := range t.fields {
		f := m.Fields().Get(i)
		t.places[f.Number()] = i
		t.fields[i] = c.field(f)
	}
	for i := range m.Messages().Len() {
		c.compile(m.Messages().Get(i))
	}
	return t
}

func (c protobufCompiler) field(f protoreflect.FieldDescriptor) messageField {
	to := messageField{
		number: f.Number(), name: append(jsontext.AppendString(nil, []byte(columnOf(f))), ':'), kind: f.Kind(),
		optional: f.HasPresence(), list: f.IsList(), object: f.IsMap(),
		json: f.Kind() == protoreflect.StringKind && parameterOf(f, JSONProperty) == JSONType,
	}
	if f.Message() != nil {
		to.message = c.compile(f.Message())
	}
	if f.Enum() != nil {
		to.symbols = map[protoreflect.EnumNumber][]byte{}
		for i := range f.Enum().Values().Len() {
			v := f.Enum().Values().Get(i)
			if to.symbols[v.Number()] == nil { // of two names for one number the first counts
				to.symbols[v.Number()] = jsontext.AppendString(nil, []byte(v.Name()))
			}
		}
	}
	if one := f.ContainingOneof(); one != nil {
		for i := range one.Fields().Len() {
			if other := one.Fields().Get(i); other != f {
				to.rivals = append(to.rivals, other.Index())
			}
		}
	}
	return to
}

// columnOf returns the name of a field's column. No field can have the names of some columns, which
// then are its parameter.
func columnOf(f protoreflect.FieldDescriptor) string {
	if name := parameterOf(f, ColumnProperty); name != "" {
		return name
	}
	return string(f.Name())
}
