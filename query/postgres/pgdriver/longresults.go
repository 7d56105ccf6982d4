package pgdriver

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/digits"
)

// WithLongResults returns a sink that converts the long numbers of a live query to their announced types.
func WithLongResults(out result.Sink, long parse.LongResults) result.Sink {
	return &longSink{Sink: out, long: long}
}

type longSink struct {
	result.Sink
	long parse.LongResults
	row  []datum.Value
}

func (s *longSink) Begin(columns []result.Column) error {
	columns = slices.Clone(columns)
	for i := range columns {
		if scale, ok := s.long[i]; ok {
			columns[i].Type = digits.Announced(scale).Held.Plain().String()
		}
	}
	return s.Sink.Begin(columns)
}

func (s *longSink) Row(values []datum.Value) (err error) {
	s.row = append(s.row[:0], values...)
	for i, v := range values {
		if scale, ok := s.long[i]; ok && !v.IsNull() {
			if s.row[i], err = digits.Announced(scale).Hold(v); err != nil {
				return err
			}
		}
	}
	return s.Sink.Row(s.row)
}
