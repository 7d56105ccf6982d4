// Package result defines how statements return results: the columns, a stream of rows, and finally
// a summary.
package result

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/log"
)

// Column describes one column of a result. Type is its SQL name.
type Column struct {
	Name string
	Type string
	// Postgres is set for statements in PostgreSQL's dialect.
	Postgres *pgvalue.Column
}

// Sink receives the results of a request as they come. An error that it returns ends the request.
type Sink interface {
	// Begin starts the result of a statement, also of one without columns.
	Begin(columns []Column) error
	// Row takes one row; values are valid during the call.
	Row(values []datum.Value) error
	End(s Summary) error
}

// Single is a Sink that can take only one result with columns.
type Single interface {
	// RefuseSecondResult returns the error for a batch that has several, before any of it has run.
	RefuseSecondResult() error
}

// Summary closes a statement's result.
type Summary struct {
	RowCount  int64        // rows returned or changed
	Position  log.Position // that the read shows, or the write's
	PlanCache string       // "hit" or "miss"
	Batches   int          // of a write: each was all or nothing
	Warnings  []string     // about a statement that has succeeded
	Notices   []string     // what IF [NOT] EXISTS has skipped, in PostgreSQL's dialect
	Params    []string     // the parameter types of a statement that was described or prepared

	PostgresParams []pgvalue.Type // the same in PostgreSQL's dialect
}

// Table is a result that is complete in memory. It has no columns if the statement returns no rows.
type Table struct {
	Columns []Column
	Rows    [][]datum.Value
}

// Send writes the table to a sink. If the table has columns, its number of rows becomes the
// summary's.
func (t Table) Send(out Sink, s Summary) error {
	if err := out.Begin(t.Columns); err != nil {
		return err
	}
	for _, r := range t.Rows {
		if err := out.Row(r); err != nil {
			return err
		}
	}
	if t.Columns != nil {
		s.RowCount = int64(len(t.Rows))
	}
	return out.End(s)
}

// Keep returns a copy of the values of a row. The originals are valid only until the next row.
func Keep(values []datum.Value) ([]datum.Value, error) {
	out := make([]datum.Value, len(values))
	for i, v := range values {
		var err error
		if out[i], _, err = datum.DecodeValue(datum.AppendValue(nil, v)); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// Rows is a Sink that is called for each row and ignores columns and summaries.
type Rows func(values []datum.Value) error

// Begin implements Sink.
func (Rows) Begin([]Column) error { return nil }

// Row implements Sink.
func (f Rows) Row(values []datum.Value) error { return f(values) }

// End implements Sink.
func (Rows) End(Summary) error { return nil }
