package tableschema

import (
	"encoding/json"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// jsonObject and jsonProperty are the part of JSON Schema that rows need.
type jsonObject struct {
	Schema     string                   `json:"$schema"`
	Title      string                   `json:"title"`
	Type       string                   `json:"type"`
	Properties map[string]*jsonProperty `json:"properties"`
	Required   []string                 `json:"required,omitempty"`
	// Without others a later version can add a column and still read older rows.
	Additional bool `json:"additionalProperties"`
}

type jsonProperty struct {
	Type            any             `json:"type,omitempty"`
	Description     string          `json:"description,omitempty"`
	ContentEncoding string          `json:"contentEncoding,omitempty"`
	Items           *jsonProperty   `json:"items,omitempty"`
	Default         json.RawMessage `json:"default,omitempty"`
}

func jsonText(r record) string {
	out := jsonObject{
		Schema: "http://json-schema.org/draft-07/schema#", Title: r.name, Type: "object", Properties: make(map[string]*jsonProperty, len(r.fields)),
	}
	for i := range r.fields {
		f := &r.fields[i]
		p := jsonPropertyOf(f.Type)
		if f.NotNull {
			p.Default = literalDefault(f)
			out.Required = append(out.Required, f.Name)
		} else {
			p.orNull()
		}
		out.Properties[f.Name] = p
	}
	return encodeJSON(out)
}

func (p *jsonProperty) orNull() {
	if p.Type != nil { // without a type anything goes
		p.Type = []any{p.Type, "null"}
	}
}

// jsonPropertyOf returns the schema of a type's values. Some validators refuse every schema with a
// "format" that they do not know, so the SQL type is told in words.
func jsonPropertyOf(t datum.Type) *jsonProperty {
	switch t.Kind {
	case datum.Bool:
		return &jsonProperty{Type: "boolean"}
	case datum.SmallInt, datum.Integer, datum.BigInt:
		return &jsonProperty{Type: "integer"}
	case datum.Real, datum.Double:
		return &jsonProperty{Type: "number"}
	case datum.Text, datum.Interval:
		return &jsonProperty{Type: "string"}
	case datum.Blob:
		return &jsonProperty{Type: "string", ContentEncoding: "base64"}
	case datum.JSON, datum.JSONB:
		return &jsonProperty{}
	case datum.List:
		items := jsonPropertyOf(*t.Elem)
		items.orNull()
		return &jsonProperty{Type: "array", Items: items}
	case datum.Decimal, datum.Date, datum.Time, datum.Timestamp, datum.TimestampTZ, datum.UUID, datum.Null:
	}
	return &jsonProperty{Type: "string", Description: t.String()}
}

func jsonWriter(fields []field) rowWriter {
	prefixes := make([][]byte, len(fields))
	for i := range fields {
		before := byte(',')
		if i == 0 {
			before = '{'
		}
		prefixes[i] = append(jsontext.AppendString([]byte{before}, []byte(fields[i].Name)), ':')
	}
	return func(dst []byte, row datum.Row) []byte {
		if len(fields) == 0 {
			dst = append(dst, '{')
		}
		for i := range fields {
			dst = datum.AppendJSON(append(dst, prefixes[i]...), row.Column(fields[i].place))
		}
		return append(dst, '}')
	}
}
