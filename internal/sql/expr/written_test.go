package expr_test

import (
	"context"
	"database/sql"
	"testing"

	_ "github.com/duckdb/duckdb-go/v2"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
)

// TestWrittenExpressions reads expressions as users write them. What DuckDB gets of them and what
// this package evaluates must have one value, that of PostgreSQL: the operators' precedence, and
// the types and functions that only one of the grammars knows.
func TestWrittenExpressions(t *testing.T) {
	db, err := sql.Open("duckdb", "")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	db.SetMaxOpenConns(1)
	const table = `SELECT 1 AS id, 'new' AS state, '{"vip": "yes", "n": {"m": 2}}'::JSON AS data, 0.1::DOUBLE AS price, NULL::JSON AS gone,
		TIMESTAMP '2024-01-01 10:00:00.789456' AS ts, TIMESTAMPTZ '2024-01-01 10:00:00.5+00' AS tz`
	for _, q := range []string{"SET TimeZone = 'UTC'", "CREATE TABLE t AS " + table} {
		if _, err := db.ExecContext(context.Background(), q); err != nil {
			t.Fatal(err)
		}
	}
	row := rowOf(t)
	for _, c := range [][2]string{
		{`id = 2 AND gone->>'vip' IS NULL`, "false"},
		{`state = 'new' OR data->>'vip' = 'no'`, "true"},
		{`NOT data->>'vip' = 'yes'`, "false"},
		{`data->>'vip' || 'a'`, "yesa"},
		{`data->'n'->>'m' = '2'`, "true"},
		{`data->>'vip' LIKE 'y%' AND data->>'vip' IN ('yes')`, "true"},
		{`data->>'vip' BETWEEN 'a' AND 'z' AND id = 1`, "true"},
		{`'a' || 1 + 2`, "a3"},
		{`1 + 2 || 'a'`, "3a"},
		{`5 & 3 + 1`, "4"},
		{`1 | 2 * 2`, "5"},
		{`1 << 2 + 1`, "8"},
		{`7 // 2 * 2`, "6"},
		{`7 % 4 // 2`, "1"},
		{`NOT id = 2`, "true"},
		{`NOT id BETWEEN 2 AND 3 AND true`, "true"},
		{`price = 0.1::FLOAT`, "true"},
		{`price = CAST(0.1 AS FLOAT)`, "true"},
		{`[0.1]::FLOAT[] = [price]`, "true"},
		{`('{"a": 1}'::JSON)->>'a'`, "1"},
		{`btrim('abba', 'a')`, "bb"},
		{`btrim('  a ')`, "a"},
		{`ts::TIMESTAMP(0)`, "2024-01-01 10:00:01"},
		{`CAST(ts AS TIMESTAMP(0)) = '2024-01-01 10:00:01'`, "true"},
		{`ts::TIMESTAMP(3)`, "2024-01-01 10:00:00.789"},
		{`tz::TIMESTAMPTZ(0)`, "2024-01-01 10:00:01+00"},
		{`CAST(CAST(tz AS TIMESTAMPTZ(0)) AS TIMESTAMPTZ(0))`, "2024-01-01 10:00:01+00"},
		{`'2024-01-01 12:00:00.7+02'::TIMESTAMPTZ(0)`, "2024-01-01 10:00:01+00"},
	} {
		n, err := parse.Expr(c[0])
		if err != nil {
			t.Errorf("%s: %v", c[0], err)
			continue
		}
		program, err := expr.Compile(expr.Cast{X: n, Type: datum.Type{Kind: datum.Text}}, row.fields)
		if err != nil {
			t.Errorf("%s: %v", c[0], err)
			continue
		}
		if v, err := program.Eval(row.values); err != nil || v.String() != c[1] {
			t.Errorf("%s: evaluated to %s, %v, want %s", c[0], v, err, c[1])
		}
		pieces, err := parse.Split("SELECT CAST((" + c[0] + ") AS TEXT) FROM t")
		if err != nil {
			t.Fatal(err)
		}
		var got string
		if err := db.QueryRowContext(context.Background(), pieces[0].Text()).Scan(&got); err != nil || got != c[1] {
			t.Errorf("%s: DuckDB gives %s, %v, want %s", pieces[0].Text(), got, err, c[1])
		}
	}
}

type writtenRow struct {
	fields []datum.Field
	values datum.Values
}

func rowOf(t *testing.T) (r writtenRow) {
	t.Helper()
	for _, c := range []struct {
		name string
		kind datum.Kind
		text string
	}{
		{"id", datum.Integer, "1"},
		{"state", datum.Text, "new"},
		{"data", datum.JSON, `{"vip": "yes", "n": {"m": 2}}`},
		{"price", datum.Double, "0.1"},
		{"gone", datum.JSON, ""},
		{"ts", datum.Timestamp, "2024-01-01 10:00:00.789456"},
		{"tz", datum.TimestampTZ, "2024-01-01 10:00:00.5+00"},
	} {
		v := datum.Value{}
		if c.text != "" {
			var err error
			if v, err = datum.CastValue(datum.TextOf(c.text), datum.Type{Kind: c.kind}); err != nil {
				t.Fatal(err)
			}
		}
		r.fields = append(r.fields, datum.Field{Name: c.name, Type: datum.Type{Kind: c.kind}})
		r.values = append(r.values, v)
	}
	return r
}
