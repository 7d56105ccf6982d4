package follow

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// null represents NULL in a result. No generated value equals it.
const null = `\N`

// result is the result of a statement in PostgreSQL's text format.
type result struct {
	columns []string
	rows    [][]string
}

func queryOnce(ctx context.Context, url, sql string) (result, error) {
	conn, err := pgconn.Connect(ctx, url)
	if err != nil {
		return result{}, err
	}
	defer conn.Close(ctx)
	r, err := lastResult(ctx, conn, sql)
	if err != nil {
		return result{}, fmt.Errorf("%s: %w", sql, err)
	}
	return r, nil
}

func lastResult(ctx context.Context, conn *pgconn.PgConn, sql string) (result, error) {
	var last result
	results := conn.Exec(ctx, sql)
	for results.NextResult() {
		last = result{}
		reader := results.ResultReader()
		for _, field := range reader.FieldDescriptions() {
			last.columns = append(last.columns, field.Name)
		}
		for reader.NextRow() {
			row := make([]string, len(last.columns))
			for i, value := range reader.Values() {
				row[i] = string(value)
				if value == nil {
					row[i] = null
				}
			}
			last.rows = append(last.rows, row)
		}
		_, _ = reader.Close() // results.Close returns the error
	}
	if err := results.Close(); err != nil {
		return result{}, err
	}
	return last, nil
}

// cell returns the value of a column in one of the rows, or "" if there is no such column.
func (r result) cell(row []string, column string) string {
	if i := slices.Index(r.columns, column); i >= 0 {
		return row[i]
	}
	return ""
}

// lines returns some columns of each row as text.
func (r result) lines(columns []string) []string {
	lines := make([]string, len(r.rows))
	for i, row := range r.rows {
		var line strings.Builder
		for _, column := range columns {
			line.WriteString(column + "=" + r.cell(row, column) + " ")
		}
		lines[i] = line.String()
	}
	return lines
}

// missing returns the lines of want that got lacks. Duplicates count separately.
func missing(got, want []string) []string {
	counts := make(map[string]int, len(got))
	for _, line := range got {
		counts[line]++
	}
	var lacking []string
	for _, line := range want {
		counts[line]--
		if counts[line] < 0 {
			lacking = append(lacking, line)
		}
	}
	slices.Sort(lacking)
	return lacking
}

// difference describes how Kalam's rows differ from the source's, regardless of their order. It
// returns "" if they are equal.
func difference(got, want []string) string {
	lacking, extra := missing(got, want), missing(want, got)
	if len(lacking)+len(extra) == 0 {
		return ""
	}
	return fmt.Sprintf("of %d rows, Kalam lacks %d and has %d others\n  only in the source: %.400q\n  only in Kalam:      %.400q",
		len(want), len(lacking), len(extra), lacking[:min(2, len(lacking))], extra[:min(2, len(extra))])
}
