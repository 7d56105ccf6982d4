package pgdriver

import (
	"encoding/json"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call/result"
)

// jsonPlan converts the rows of EXPLAIN to the document of FORMAT JSON, which has a single node.
type jsonPlan struct {
	result.Sink
	plan map[string]string
}

func (s *jsonPlan) Row(values []datum.Value) error {
	key := strings.Clone(values[0].Str())
	if key == "path" {
		key = "Node Type"
	}
	s.plan[key] = strings.TrimPrefix(s.plan[key]+"\n"+values[1].Str(), "\n")
	return nil
}

func (s *jsonPlan) End(sum result.Summary) error {
	document, err := json.MarshalIndent([]map[string]any{{"Plan": s.plan}}, "", "  ")
	if err != nil {
		return err
	}
	if err := s.Sink.Row([]datum.Value{datum.JSONOf(string(document))}); err != nil {
		return err
	}
	sum.RowCount = 1
	return s.Sink.End(sum)
}
