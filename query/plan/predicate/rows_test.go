package predicate

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
)

func notes() *catalog.Table {
	kinds := []struct {
		name string
		kind datum.Kind
	}{{"room", datum.Text}, {"id", datum.Integer}, {"price", datum.Double}, {"seen", datum.TimestampTZ}}
	s := &row.Schema{Version: 1, Key: []int{0, 1}}
	for i, c := range kinds {
		s.Columns = append(s.Columns, row.Column{ID: uint32(i + 1), Name: c.name, Type: datum.Type{Kind: c.kind}})
	}
	return &catalog.Table{Name: "notes", Kind: catalog.Shared, Partitions: 1, Versions: []*row.Schema{s}}
}

// TestOf reads conditions: what is left of each column, the keys if they are fixed, and whether the
// condition says more than they do.
func TestOf(t *testing.T) {
	t.Parallel()
	for where, want := range map[string]string{
		"id = 5":                               "id [5]",
		"room = 'a' AND id = 5":                "room [a], id [5]; keys 1",
		"room = 'a' AND id = 5 AND price > 1":  "room [a], id [5], price ranged; keys 1; more",
		"id IN (7, 5, 5, NULL) AND room = 'a'": "id [5 7], room [a]; keys 2",
		"id = 1 AND id = 2":                    "id []",
		"id = NULL AND room = 'a'":             "id [], room [a]; keys 0",
		"id > 5 AND id <= 7":                   "id ranged; more",
		"7 > id":                               "id ranged; more",
		"id BETWEEN 1 AND 2":                   "id ranged; more",
		"room LIKE 'ab%'":                      "room ranged; more",
		"room LIKE '%ab'":                      "; more",
		"starts_with(room, 'ab')":              "room ranged; more",
		"room = 'a' AND id = 5::BIGINT":        "room [a], id [5]; keys 1",
		"room = 'a' AND id = 5.0":              "room [a], id [5]; keys 1",
		"room = 'a' AND id = 5.5":              "room [a], id []; keys 0",
		"id > 4.5 AND id < 7.0":                "id ranged; more",
		"price = 1":                            "price [1.0]; more",
		"id = 5 OR id = 6":                     "; more",
		"id <> 5":                              "; more",
		"seen >= '2024-01-01'":                 "seen ranged; more",
	} {
		n, err := parse.Expr(where)
		if err != nil {
			t.Fatalf("%s: %v", where, err)
		}
		if got := describe(Of(notes(), n, "")); got != want {
			t.Errorf("%s: got %q, want %q", where, got, want)
		}
	}
}

func describe(r *Rows) string {
	var columns []string
	for _, c := range r.Columns() {
		text := r.schema.Columns[c.Place].Name
		switch {
		case c.Listed:
			text += fmt.Sprint(" ", c.Values)
		case c.Ranged:
			text += " ranged"
		}
		columns = append(columns, text)
	}
	out := strings.Join(columns, ", ")
	if keys, ok := r.Keys(); ok {
		out += fmt.Sprint("; keys ", len(keys))
	}
	if r.NeedsRecheck() {
		out += "; more"
	}
	return out
}
