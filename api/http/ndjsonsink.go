package http

import (
	"net/http"
	"strconv"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query"
)

// ndjsonSink writes each row as an object on its own line. An error after the response has started
// is reported in a final line {"error":{...}}.
type ndjsonSink struct {
	out     *resultWriter
	single  singleResult
	columns []string
}

// Begin implements query.Sink.
func (n *ndjsonSink) Begin(columns []query.Column) error {
	if len(columns) == 0 {
		return nil
	}
	n.columns = distinctNames(columns)
	return n.single.next()
}

// distinctNames renames duplicate columns as DuckDB does in a subquery (id, id_1), because most
// JSON readers keep only the last of two members with the same name.
func distinctNames(columns []query.Column) []string {
	given := make(map[string]bool, len(columns))
	for _, c := range columns {
		given[c.Name] = true
	}
	names := make([]string, len(columns))
	used := make(map[string]bool, len(columns))
	for i, c := range columns {
		names[i] = c.Name
		for n := 1; used[names[i]]; n++ {
			if next := c.Name + "_" + strconv.Itoa(n); !given[next] {
				names[i] = next
			}
		}
		used[names[i]] = true
	}
	return names
}

// Row implements query.Sink.
func (n *ndjsonSink) Row(values []datum.Value) error {
	n.out.buf = append(appendObject(n.out.buf, n.columns, values), '\n')
	return n.out.spill()
}

// End implements query.Sink.
func (n *ndjsonSink) End(s query.Summary) error {
	n.out.position(s.Position.String())
	return nil
}

func (n *ndjsonSink) finish() error {
	n.out.end(http.StatusOK)
	return nil
}

func (n *ndjsonSink) fail(err error) error {
	if !n.out.started {
		return err
	}
	w, status := n.out.server.describe(n.out.c.Request(), err)
	n.out.buf = append(n.out.buf, `{"error":`...)
	n.out.buf = append(n.out.buf, encode(w)...)
	n.out.buf = append(n.out.buf, "}\n"...)
	n.out.end(status)
	return nil
}
