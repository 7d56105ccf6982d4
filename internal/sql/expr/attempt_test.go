package expr_test

import (
	"database/sql"
	"testing"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
)

// TestAttemptsRunInDuckDB makes sure that DuckDB accepts every function within TRY, where it allows no
// subquery, and that ANY and ALL keep their meaning there.
func TestAttemptsRunInDuckDB(t *testing.T) {
	t.Parallel()
	db, err := sql.Open("duckdb", "")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var conditions []string
	for _, g := range builtin.FunctionGroups() {
		for _, f := range g.Functions {
			if !f.Volatile && g.Title != "JSONB" { // plain DuckDB lacks these
				conditions = append(conditions, "("+f.Example+") IS NOT NULL")
			}
		}
	}
	for _, op := range []string{"= ANY", "<> ALL", "< ANY", ">= ALL"} {
		for _, x := range []string{"1", "2", "NULL::INT"} {
			for _, list := range []string{"ARRAY[1, 2]", "ARRAY[1, NULL]", "ARRAY[]::INT[]"} {
				conditions = append(conditions, x+" "+op+" ("+list+"::BIGINT[])")
			}
		}
	}
	for _, text := range conditions {
		n, err := parse.Expr(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		want, err := expr.Constant(n)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		var got sql.NullBool
		err = db.QueryRowContext(t.Context(), "SELECT "+expr.SQL(expr.Attempt(n))).Scan(&got)
		if err != nil || got.Valid == want.IsNull() || got.Valid && got.Bool != want.Bool() {
			t.Errorf("%s is %s, and %v, %v in DuckDB", text, want, got, err)
		}
	}
}
