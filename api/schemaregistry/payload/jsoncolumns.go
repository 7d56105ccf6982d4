package payload

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/api/schemaregistry/connect"
	"kalamlog.dev/kalam/materializer/row"
)

// jsonNode is the part of a JSON Schema in which Kafka Connect's converter records logical types.
type jsonNode struct {
	Title      string              `json:"title"`
	Parameters map[string]string   `json:"connect.parameters"`
	Properties map[string]jsonNode `json:"properties"`
	Items      *jsonNode           `json:"items"`
	OneOf      []jsonNode          `json:"oneOf"` // of an optional value: null, and then its type
}

func (n jsonNode) connectSchema(field string) connect.Schema {
	if len(n.OneOf) == 2 {
		return n.OneOf[1].connectSchema(field)
	}
	s := connect.Schema{Name: n.Title, Field: field, Parameters: n.Parameters}
	if n.Items != nil {
		s.Items = new(n.Items.connectSchema(""))
	}
	for name, property := range n.Properties {
		s.Fields = append(s.Fields, property.connectSchema(name))
	}
	return s
}

// jsonReader returns the reader for the payloads of a JSON Schema.
func jsonReader(text string, columns *row.Schema) valueReader {
	var root jsonNode
	hasLogicalTypes := strings.Contains(text, `"io.debezium.`) || strings.Contains(text, `"org.apache.kafka.connect.`)
	if columns == nil || !hasLogicalTypes || json.Unmarshal([]byte(text), &root) != nil {
		return readJSON
	}
	s := root.connectSchema("")
	convert := s.Row
	if connect.IsEnvelope(columns, slices.Collect(maps.Keys(root.Properties))) {
		convert = s.Envelope
	}
	return func(dst, body []byte) ([]byte, error) {
		if !json.Valid(body) {
			return dst, errNotJSON
		}
		converted, err := convert(columns, bytes.TrimSpace(body))
		return append(dst, converted...), err
	}
}
