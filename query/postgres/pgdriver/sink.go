package pgdriver

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/postgres/digits"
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
		if t := &s.columns[i].Postgres.Type; values[i].Kind() != t.Held.Kind && !values[i].IsNull() || t.IsLongArray(values[i]) {
			s.row = append(s.row[:0], values...)
			values = s.row
			values[i], err = t.Hold(values[i])
			if err == nil && t.OID == pgvalue.Numeric && s.statement.ForRoutine {
				values[i], err = digits.ForRoutine(values[i])
			}
			if err != nil {
				return err
			}
		} else if (t.OID == pgvalue.BPChar || t.OID == charArray) && !values[i].IsNull() { // columns store it without padding
			s.row = append(s.row[:0], values...)
			values = s.row
			values[i] = padded(values[i], int(t.Held.Base().Width))
		}
	}
	return s.Sink.Row(values)
}

var charArray = pgvalue.Builtin(pgvalue.BPChar).Array().OID

// padded adds spaces to a text, or to the elements of an array.
func padded(v datum.Value, width int) datum.Value {
	if v.Kind() == datum.Text {
		return datum.TextOf(v.Str() + strings.Repeat(" ", max(0, width-len([]rune(v.Str())))))
	}
	if v.Kind() != datum.List {
		return v
	}
	elements := make([]datum.Value, len(v.List()))
	for i, e := range v.List() {
		elements[i] = padded(e, width)
	}
	return datum.ListOf(elements)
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
