package returning

import (
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write/compiled"
)

func TestRowsGenerateIDsWithoutCompiling(t *testing.T) {
	n, err := parse.Expr("lower(ulid()) || $1")
	if err != nil {
		t.Fatal(err)
	}
	table := &catalog.Table{Versions: []*row.Schema{{}}}
	for _, kept := range [][]compiled.Expression{nil, make([]compiled.Expression, 1)} {
		s := call.Statement{Call: &call.Call{Now: 1e15, IDs: new(drafting.IDs), Params: []datum.Value{datum.TextOf("!")}}}
		r, err := Recall(s, table, []parse.SelectItem{{Expr: n}}, nil, kept)
		if err != nil {
			t.Fatal(err)
		}
		seen := map[string]bool{}
		for range 3 {
			values, err := r.Values(nil, 0, row.Change{}, 0)
			if err != nil {
				t.Fatal(err)
			}
			seen[values[0].Str()] = true
		}
		if len(seen) != 3 || r.Compilations != 1 {
			t.Errorf("got %v after %d compilations", seen, r.Compilations)
		}
	}
}
