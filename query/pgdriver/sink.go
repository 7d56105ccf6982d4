package pgdriver

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/result"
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
		} else if s.pads(t) {
			s.row = append(s.row[:0], values...)
			values = s.row
			values[i] = padded(values[i], int(t.Held.Base().Width))
		}
	}
	return s.Sink.Row(values)
}

var charArray = pgvalue.Builtin(pgvalue.BPChar).Array().OID

// pads reports whether the values of a type get the padding that columns do not store. A routine gets
// arrays without it, because they do not ignore it when they are compared.
func (s *postgresSink) pads(t *pgvalue.Type) bool {
	return t.OID == pgvalue.BPChar || t.OID == charArray && !s.statement.Embedded
}

func padded(v datum.Value, width int) datum.Value {
	if v.IsNull() {
		return v
	}
	if v.Kind() != datum.List {
		return datum.TextOf(v.Str() + strings.Repeat(" ", max(0, width-len([]rune(v.Str())))))
	}
	items := make([]datum.Value, len(v.List()))
	for i, item := range v.List() {
		items[i] = padded(item, width)
	}
	return datum.ListOf(items)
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
