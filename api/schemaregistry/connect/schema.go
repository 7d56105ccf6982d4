package connect

import (
	"slices"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/row"
)

// Schema describes a value, in the format of Kafka Connect's JsonConverter. A nil Schema converts
// nothing.
type Schema struct {
	Name       string            `json:"name"`  // of the logical type
	Field      string            `json:"field"` // the name in the enclosing struct
	Fields     []Schema          `json:"fields"`
	Items      *Schema           `json:"items"`
	Parameters map[string]string `json:"parameters"`
}

// Member returns the schema of a field, or nil.
func (s *Schema) Member(name string) *Schema {
	if s == nil {
		return nil
	}
	i := slices.IndexFunc(s.Fields, func(f Schema) bool { return f.Field == name })
	if i < 0 {
		return nil
	}
	return &s.Fields[i]
}

// Row converts the members of a JSON object for their columns. It returns other values unchanged.
func (s *Schema) Row(columns *row.Schema, object []byte) ([]byte, error) {
	if s == nil || !slices.ContainsFunc(s.Fields, func(f Schema) bool { return f.Name != "" || f.Items != nil }) {
		return object, nil
	}
	return mapMembers(object, func(name string, value []byte) ([]byte, error) {
		i, ok := columns.Column(name)
		if !ok {
			return value, nil
		}
		v, err := s.Member(name).Value(columns.Columns[i].Type, value)
		if err != nil {
			return nil, datum.InColumn(name, err)
		}
		return v, nil
	})
}

// mapMembers replaces the value of each member of an object, and omits those for which f returns
// nil. It returns other values than objects unchanged.
func mapMembers(object []byte, f func(name string, value []byte) ([]byte, error)) ([]byte, error) {
	if len(object) == 0 || object[0] != '{' {
		return object, nil
	}
	out := append(make([]byte, 0, len(object)), '{')
	_, err := jsontext.Members(object, func(name, value []byte) error {
		value, err := f(string(name), value)
		if value == nil || err != nil {
			return err
		}
		if len(out) > 1 {
			out = append(out, ',')
		}
		out = append(append(jsontext.AppendString(out, name), ':'), value...)
		return nil
	})
	return append(out, '}'), err
}
