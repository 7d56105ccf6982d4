package expr_test

import (
	"database/sql"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/query/parse"
)

var rewrite = flag.Bool("rewrite", false, "write docs/reference/sql/functions.md anew")

const functionsPage = "../../../docs/reference/sql/functions.md"

// TestFunctions makes sure that each entry of the table of functions is complete, and that its
// example has the same value here and in DuckDB.
func TestFunctions(t *testing.T) {
	t.Parallel()
	db, err := sql.Open("duckdb", "")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	db.SetMaxOpenConns(1)
	if _, err := db.ExecContext(t.Context(), "SET TimeZone = 'UTC'"); err != nil {
		t.Fatal(err)
	}
	known := map[string]bool{}
	for _, g := range builtin.FunctionGroups() {
		for _, f := range g.Functions {
			for _, name := range f.Names {
				if known[name] {
					t.Errorf("two functions are called %s", name)
				}
				known[name] = true
				if builtin.FunctionKindOf(name) == funckind.Refused {
					t.Errorf("%s: functions.txt refuses %s to queries", f.Call, name)
				}
			}
			switch {
			case f.About == "" && (f.Volatile || strings.Contains(f.Example, f.Names[0]+"(")):
				// it is called by name
				t.Errorf("%s: the entry does not say what it is about", f.Call)
			case f.Volatile && f.Gives == "":
				t.Errorf("%s: the entry does not say which type it gives", f.Call)
			case !f.Volatile && f.Example == "":
				t.Errorf("%s: the entry has no example", f.Call)
			case g.Title == "JSONB": // DuckDB lacks them; test/differential compares them with PostgreSQL
				evaluateExample(t, f)
			case !f.Volatile:
				checkExample(t, db, f)
			}
		}
	}
}

func checkExample(t *testing.T, db *sql.DB, f builtin.Function) {
	t.Helper()
	got, _ := evaluateExample(t, f)
	var want sql.NullString
	if err := db.QueryRowContext(t.Context(), "SELECT CAST(("+f.Example+") AS TEXT)").Scan(&want); err != nil || got != want.String {
		t.Errorf("%s: %s is %s, and %s, %v in DuckDB", f.Call, f.Example, got, want.String, err)
	}
}

// evaluateExample returns the value of a function's example as text, and its type.
func evaluateExample(t *testing.T, f builtin.Function) (string, datum.Type) {
	t.Helper()
	n, err := parse.Expr(f.Example)
	if err != nil {
		t.Fatalf("%s: %v", f.Example, err)
	}
	program, err := expr.Compile(n, nil)
	if err != nil {
		t.Fatalf("%s: %v", f.Example, err)
	}
	text, err := expr.Compile(expr.Cast{X: n, Type: datum.Type{Kind: datum.Text}}, nil)
	if err != nil {
		t.Fatalf("%s: %v", f.Example, err)
	}
	v, err := text.Eval(nil)
	if err != nil {
		t.Fatalf("%s: %v", f.Example, err)
	}
	return v.String(), program.Type()
}

// TestFunctionsPage compares docs/reference/sql/functions.md with the table of functions.
func TestFunctionsPage(t *testing.T) {
	t.Parallel()
	want := functionsText(t)
	if *rewrite {
		if err := os.WriteFile(functionsPage, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(functionsPage)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s is out of date: go test ./internal/sql/expr -run TestFunctionsPage -rewrite", functionsPage)
	}
}

func functionsText(t *testing.T) string {
	var b strings.Builder
	b.WriteString(`# Functions

The functions on this page are available in every expression, including live queries, CHECK
constraints, reads by key and any other context that evaluates rows one at a time. Queries can also
use all other functions on values that
[DuckDB](https://duckdb.org/docs/stable/sql/functions/overview) provides. So can the conditions and
values of INSERT, UPDATE, DELETE and MERGE, which are then evaluated by a query.

A function returns NULL if any argument is NULL, unless its description says otherwise.
`)
	for _, g := range builtin.FunctionGroups() {
		fmt.Fprintf(&b, "\n## %s\n\n", g.Title)
		if g.Functions[0].Volatile {
			b.WriteString(`The results of these functions are not determined by a row, so CHECK constraints cannot use them.
Live queries can use the three functions that describe the user, but not the others. All are
available in INSERT, UPDATE, DELETE, reads by key and column defaults, unless noted.

`)
			b.WriteString("| Function | Return type | Description |\n|---|---|---|\n")
		} else {
			b.WriteString("| Function | Return type | Description | Example |\n|---|---|---|---|\n")
		}
		for _, f := range g.Functions {
			if f.About != "" {
				writeFunction(t, &b, f)
			}
		}
	}
	return b.String()
}

func writeFunction(t *testing.T, b *strings.Builder, f builtin.Function) {
	about := f.About
	if len(f.Aliases) > 0 {
		about += "; also `" + strings.Join(f.Aliases, "`, `") + "`"
	}
	if f.Volatile {
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", f.Call, f.Gives, about)
		return
	}
	value, typ := evaluateExample(t, f)
	gives := f.Gives
	if gives == "" {
		gives = typ.String()
	}
	fmt.Fprintf(b, "| `%s` | %s | %s | `%s` is `%s` |\n", f.Call, gives, about, f.Example, value)
}
