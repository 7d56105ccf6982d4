package payload

import (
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
