package payload

import (
	"encoding/binary"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/api/schemaregistry/connect"
	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/materializer/row"
)

// Decoder reads payloads that were written with one schema. It is immutable and safe for concurrent
// use.
type Decoder struct {
	title string
	read  func(dst, body []byte) ([]byte, error)
}

// NewDecoder compiles a schema for the columns that its payloads are stored in. With nil, no value is
// adapted to a column.
func NewDecoder(s *schema.Schema, columns *row.Schema) (*Decoder, error) {
	switch s.Type {
	case schema.Avro:
		return newAvroDecoder(s.Avro(), columns)
	case schema.Protobuf:
		return newProtobufDecoder(s, columns)
	case schema.JSON:
		return &Decoder{title: "JSON", read: jsonReader(s.Text, columns)}, nil
	}
	return nil, fmt.Errorf("payloads of type %q are unknown", s.Type)
}

// Append appends the JSON text of what follows the header of a payload:
//
//   - records and messages are objects, maps too
//   - decimals are strings, bytes base64, or UTF-8 text for a TEXT column
//   - dates, times and timestamps have the form in which JSON has them in rows
//   - what a union has is written as if it was alone, so that null is null
//   - an unset field of a message is left out, unless it declares a default or its column is
//     nullable and would get a default.
//
// The error is a *problem.Error.
func (d *Decoder) Append(dst, body []byte) ([]byte, error) {
	out, err := d.read(dst, body)
	if err != nil {
		if problem.As(err) != nil { // a column does not accept the value
			return dst, err
		}
		return dst, problem.New(problem.InvalidValue, "the payload is not what its %s schema says: %s", d.title, err).Because(err)
	}
	return out, nil
}

// appendDocument appends a string that is annotated as JSON text.
func (t target) appendDocument(dst, text []byte) ([]byte, error) {
	if t.kind().IsJSON() && (string(text) == "null" || string(text) == connect.Placeholder) {
		return t.convert(&connect.Schema{Name: connect.JSON}, jsontext.AppendString(dst, text), len(dst))
	}
	return readJSON(dst, text)
}

func readJSON(dst, body []byte) ([]byte, error) {
	if !jsonscan.Valid(string(body)) {
		return dst, errNotJSON
	}
	return append(dst, body...), nil
}

// headerBytes is the length of what precedes a payload in Confluent's wire format: a zero byte and
// the id of the schema, big-endian.
const headerBytes = 5

// Split returns the id of the schema that a payload is written with, and the rest. ok is false if it
// does not begin as Confluent's wire format does.
func Split(payload []byte) (id int32, body []byte, ok bool) {
	if len(payload) < headerBytes || payload[0] != 0 {
		return 0, nil, false
	}
	id = int32(binary.BigEndian.Uint32(payload[1:]))
	return id, payload[headerBytes:], id >= 0
}

// AppendHeader begins a payload that is written with a schema.
func AppendHeader(dst []byte, id int32) []byte {
	return binary.BigEndian.AppendUint32(append(dst, 0), uint32(id))
}

// A payload of a few bytes can stand for a value without end, if its schema allows it.
const (
	maxDepth = 100
	maxJSON  = 16 << 20 // bytes of JSON from one payload
)

var (
	errShort   = errors.New("it ends too early")
	errLonger  = errors.New("it goes on after its end")
	errDeep    = errors.New("it nests too deep")
	errLarge   = errors.New("it is too large")
	errNotJSON = errors.New("it is no JSON")
)
