package expr_test

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/query/parse"
)

func parseLambda(t *testing.T, text string) expr.Node {
	t.Helper()
	n, err := parse.Expr(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return n
}

// TestLambdas compares the stored form of an expression, with and without a budget, with DuckDB.
func TestLambdas(t *testing.T) {
	t.Parallel()
	db, err := sql.Open("duckdb", "")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	fields, row := []datum.Field{{Name: "n", Type: datum.Type{Kind: datum.Integer}}}, datum.Values{datum.IntOf(datum.Integer, 10)}
	for _, text := range []string{
		"list_transform([1, NULL, n], lambda pg_a: pg_a + n)",
		"list_transform(CAST(NULL AS INTEGER[]), lambda pg_a: n)",
		"list_transform([1, 2], lambda pg_a: list_transform([pg_a, 3], lambda pg_b: pg_a * 10 + pg_b))",
		"list_transform([[1], [2, 3]], lambda pg_a: list_transform(pg_a, lambda pg_a: pg_a + 1))",
		"list_transform([1, 2], lambda pg_a: list_extract(list_transform([5], lambda pg_b: pg_b), 1) + pg_a)",
		"struct_extract(struct_pack(f1 := 1, f2 := n), 'f2')",
		"list_transform([struct_pack(f1 := n, f2 := struct_pack(f1 := 7))], lambda pg_a: CASE WHEN pg_a IS NOT NULL THEN struct_extract(struct_extract(pg_a, 'f2'), 'f1') END)",
		"list_transform([1, 2], lambda pg_a: list_transform([struct_pack(f1 := pg_a)], lambda pg_b: list_transform([n], lambda pg_c: struct_extract(pg_b, 'f1') + pg_c)))",
	} {
		n := expr.Cast{X: parseLambda(t, text), Type: datum.Type{Kind: datum.Text}}
		if _, err := expr.Compile(n, fields); err == nil || expr.Since(n) != feature.Conversions {
			t.Errorf("%s compiles without Extend, or needs version %s", text, expr.Since(n))
		}
		var want string
		if err := db.QueryRowContext(t.Context(), "SELECT coalesce("+expr.SQL(n)+", 'NULL') FROM (SELECT 10 AS n)").Scan(&want); err != nil {
			t.Fatalf("%s: %v", expr.SQL(n), err)
		}
		p, err := expr.Compile(expr.Extend(n), fields)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		stored, err := expr.Decode(expr.Encode(p.ToStore(n)))
		if err != nil {
			t.Fatal(err)
		}
		for _, budget := range []*meter.Budget{nil, meter.DefaultBudget()} {
			if p, err = expr.CompileStoredWithin(budget, stored, fields); err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			if got, err := p.Eval(row); err != nil || got.String() != want {
				t.Errorf("%s is %s, %v; want %s", text, got, err, want)
			}
		}
	}
}

func TestLambdasPayForEachElement(t *testing.T) {
	t.Parallel()
	list, text := "["+strings.Repeat("1, ", 99)+"1]", "1"
	for i := range 6 {
		text = fmt.Sprintf("len(list_transform(%s, lambda pg_v%d: %s))", list, i, text)
	}
	if _, err := expr.Constant(expr.Extend(parseLambda(t, text))); !problem.Is(err, problem.TooExpensive) {
		t.Errorf("10^12 evaluations end with %v", err)
	}
}

func TestRecordsAreNotValues(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"struct_pack(f1 := 1)", "[struct_pack(f1 := 1)]", "struct_extract(struct_pack(f1 := 1), 'f2')",
		"list_transform([struct_pack(f1 := 1)], lambda pg_a: pg_a)",
	} {
		if _, err := expr.Compile(expr.Extend(parseLambda(t, text)), nil); problem.As(err) == nil || problem.Is(err, problem.Internal) {
			t.Errorf("%s: %v", text, err)
		}
	}
}
