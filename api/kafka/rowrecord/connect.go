package rowrecord

import (
	"bytes"
	"encoding/json"
	"slices"

	"kalamlog.dev/kalam/api/schemaregistry/connect"
	"kalamlog.dev/kalam/internal/problem"
)

// schemas keeps the last schema: the records of a topic mostly have the same one.
type schemas struct {
	text []byte
	last *connect.Schema
}

func (s *schemas) parse(text []byte) (*connect.Schema, error) {
	if len(text) == 0 || string(text) == "null" {
		return nil, nil //nolint:nilnil // there is none
	}
	if s.last != nil && bytes.Equal(s.text, text) {
		return s.last, nil
	}
	parsed := new(connect.Schema)
	if err := json.Unmarshal(text, parsed); err != nil {
		return nil, problem.New(problem.BadJSON, "the schema beside the value is none of Kafka Connect's: %v", err)
	}
	s.text, s.last = slices.Clone(text), parsed
	return parsed, nil
}
