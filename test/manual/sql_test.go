package manual

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/manual/page"
	"kalamlog.dev/kalam/test/process"
)

// example is a statement or transaction that is sent as one request.
type example struct {
	line int
	sql  string
	want []string // the rows of all results, or the error
}

const result = "-- => "

// examplesOf splits a SQL block into examples. A statement must end at the end of a line.
func examplesOf(b page.Block) []example {
	var all []example
	next := example{line: b.Line}
	transaction := false
	for i, line := range strings.Split(strings.TrimSuffix(b.Text, "\n"), "\n") {
		line, want, shown := strings.Cut(line, result)
		statement, _, _ := strings.Cut(line, " -- ")
		statement = strings.TrimSpace(statement)
		if strings.TrimSpace(next.sql) == "" {
			next.line = b.Line + i
		}
		next.sql += line + "\n"
		inBody := strings.Count(next.sql, "$$")%2 == 1
		begins, ends := statement == "BEGIN;", statement == "COMMIT;" || statement == "ROLLBACK;"
		if transaction = (transaction || begins) && !ends; !transaction && !inBody && strings.HasSuffix(statement, ";") {
			all = append(all, next)
			next = example{}
		}
		if shown && len(all) > 0 {
			last := &all[len(all)-1]
			last.want = append(last.want, want)
		}
	}
	if strings.TrimSpace(next.sql) != "" {
		all = append(all, next)
	}
	return all
}

// sql runs a block of SQL.
func (r *reader) sql(t *testing.T, b page.Block) {
	t.Helper()
	r.streams = true
	if strings.Contains(b.Text, somePosition) {
		b.Text = strings.ReplaceAll(b.Text, somePosition, r.position(t))
	}
	for _, e := range examplesOf(b) {
		results, err := r.server.SQL(t.Context(), e.sql)
		got := rowsOf(results)
		if refused, ok := errors.AsType[*process.RefusedError](err); ok {
			got = []string{refused.Reply.Code + ": " + refused.Reply.Message}
		} else if err != nil {
			t.Fatalf("%s:%d: %v", b.Page, e.line, err)
		}
		if (err != nil || len(e.want) > 0) && !prints(strings.Join(e.want, "\n"), strings.Join(got, "\n")) {
			t.Errorf("%s:%d: %s\ngives\n%s", b.Page, e.line, strings.TrimSpace(e.sql), strings.Join(got, "\n"))
		}
	}
}

// somePosition is the example position used in pages. The test servers have not reached it when
// they run the examples.
const somePosition = "1:4711"

// position returns the newest position of the server.
func (r *reader) position(t *testing.T) string {
	t.Helper()
	results, err := r.server.SQL(t.Context(), "SELECT count(*) FROM system.tables")
	if err != nil {
		t.Fatal(err)
	}
	return results[0].Position
}

func rowsOf(results []wire.Result) []string {
	var rows []string
	for _, r := range results {
		for _, row := range r.Rows {
			cells := make([]string, len(row))
			for i, cell := range row {
				cells[i] = textOf(cell)
			}
			rows = append(rows, strings.Join(cells, ", "))
		}
	}
	return rows
}

func textOf(cell json.RawMessage) string {
	var text string
	if string(cell) == "null" {
		return "NULL"
	}
	if json.Unmarshal(cell, &text) == nil {
		return text
	}
	return string(cell)
}
