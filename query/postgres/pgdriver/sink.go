package pgdriver

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/call/result"
)

// postgresSink gives a result the names and types that its translation has announced.
type postgresSink struct {
	result.Sink
	statement *translation
	describes bool
	columns   []result.Column
	row       []datum.Value
}

func postgresColumns(columns []pgvalue.Column) []result.Column {
	if columns == nil {
		return nil
	}
	out := make([]result.Column, len(columns))
	for i, c := range columns {
		out[i] = result.Column{Name: c.Name, Type: c.Type.Held.String(), Postgres: &columns[i]}
	}
	return out
}

func (s *postgresSink) Begin(actual []result.Column) error {
	if s.columns = s.statement.columns; s.columns == nil {
		for _, c := range actual {
			c.Postgres = &pgvalue.Column{Name: c.Name, Type: pgvalue.OfName(c.Type)}
			s.columns = append(s.columns, c)
		}
	}
	return s.Sink.Begin(s.columns)
}

func (s *postgresSink) Row(values []datum.Value) (err error) {
	values = values[:len(s.columns)]
	for i := range values {
		if t := &s.columns[i].Postgres.Type; values[i].Kind() != t.Held.Kind && !values[i].IsNull() {
			s.row = append(s.row[:0], values...)
			values = s.row
			if values[i], err = t.Hold(values[i]); err != nil {
				return err
			}
		} else if t.OID == pgvalue.BPChar && !values[i].IsNull() { // columns store it without padding
			s.row = append(s.row[:0], values...)
			values = s.row
			values[i] = datum.TextOf(values[i].Str() + strings.Repeat(" ", max(0, int(t.Held.Width)-len([]rune(values[i].Str())))))
		}
	}
	return s.Sink.Row(values)
}

func (s *postgresSink) End(sum result.Summary) error {
	if !s.statement.Analyzed {
		for _, name := range sum.Params {
			sum.PostgresParams = append(sum.PostgresParams, pgvalue.OfName(name))
		}
	} else if s.describes {
		sum.PostgresParams, sum.Params = s.statement.Params, []string{}
		for _, t := range sum.PostgresParams {
			sum.Params = append(sum.Params, t.Held.String())
		}
	}
	return s.Sink.End(sum)
}
