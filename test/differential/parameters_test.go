package differential

import (
	"maps"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

const boundRows = `INSERT OR REPLACE INTO bound VALUES (1, 5, 7, 19.99, '007', '2024-01-31', '[1,2.5]', '{"done":true}'),
	(2, 2, 5000000000, 5, '7', '2024-02-01', '[1.0,2.5]', '{"done":false}')`

func integers(values ...int64) (params []datum.Value) {
	for _, i := range values {
		params = append(params, datum.IntOf(datum.BigInt, i))
	}
	return params
}

func texts(values ...string) (params []datum.Value) {
	for _, s := range values {
		params = append(params, datum.TextOf(s))
	}
	return params
}

// parameters checks values that have no equivalent literal, and whose meaning depends on their
// type.
func (c *comparer) parameters(t *testing.T) {
	c.exec(`CREATE TABLE bound (id INT PRIMARY KEY, i INT, b BIGINT, x NUMERIC(38,18), s TEXT, d DATE, j JSON, o JSON);` + boundRows)
	one, _ := datum.ParseNumber("1.0")
	other, _ := datum.ParseNumber("2.5")
	array := []datum.Value{datum.ListOf([]datum.Value{one, other}).WithDocument("[1,2.5]")}
	for _, test := range []struct {
		id         string // ID of the only matching row
		params     []datum.Value
		conditions []string
	}{
		{"1", array, []string{
			"j = $1", "$1 = j", "NOT j <> $1", "j IN ($1)", "j IS NOT DISTINCT FROM $1", "j = ($1)::json",
			"($1 IS NULL OR j = $1)", "($1 IS NULL OR j = $1::json)", "j = coalesce($1, j)",
			"j BETWEEN $1 AND $1", "NOT j NOT BETWEEN $1 AND $1", "j IN ($1, $1)", "($1 IS NULL OR j IN ($1))",
			"($1 IS NULL OR j->'$' = $1)", "(j->'$' = $1 OR $1 = j->'a'->0)",
		}},
		{"1", integers(1_000_000_000, 1), []string{
			"i * $1 > 3e9", "try(i * $1) > 3e9", "TRY_CAST(i * $1 AS BIGINT) > 3e9", "b < $1 * 5", "b < $1 + $1 + $1",
			"b <> try(5 * $1)", "b < coalesce($1, 0) * 5", "d + $2 = '2024-02-01' AND i * $1 > 0", "round(x, $2) = 20",
			"lpad(s, $2, '0') = '0'", "d = DATE '2024-02-07' - $2 * 7",
		}},
		{"1", integers(1_000_000_000), []string{
			"try(round($1, -3) * i) > 3e9", "try(round($1) * i) > 3e9", "try(trunc($1) * i) > 3e9",
			"try(mod($1, 2000000000) * i) > 3e9", "try(mod(i, $1) * 1000000000) > 3e9",
			"try(xor($1, i) * i) > 3e9", "try((ARRAY[$1])[1] * i) > 3e9",
		}},
		{"1", texts("1.5"), []string{"d::TIMESTAMP + $1 < '2024-02-01'", "s <> $1 /* a text */ AND i = 5"}},
		{"1", texts("007"), []string{"i < $1 AND concat(s, $1) = '007007'"}},
		{"1", texts("2024-01-31"), []string{"d = $1 AND d >= $1"}},
		{"1", integers(33), []string{
			"(i - 3) >> $1 = 0", "(i - 3) >> abs($1) = 0", "xor(i - 3, $1) >> 33 = 0", "try(xor(i, $1) * 100000000) > 3.55e9",
			"d + (i >> $1) = '2024-01-31'",
		}},
		{"1", []datum.Value{datum.ListOf([]datum.Value{datum.TextOf("007")}), datum.IntOf(datum.BigInt, 7)}, []string{
			"$2 = ANY($1) AND i = 5", "i + 2 = ANY($1)", "NOT abs(b) <> ALL($1)", "($1 IS NULL OR b::BIGINT = ANY($1))",
			"d + $2 > d AND abs(b) = ANY($1)",
		}},
		{"1", integers(1), []string{
			"d + $1::INT = '2024-02-01' AND try($1 * 2000000000 * 2) > 0", "d + $1 = '2024-02-01' AND d - $1 < d",
		}},
		{"2", []datum.Value{datum.ListOf([]datum.Value{datum.TextOf("7")})}, []string{"s = ANY($1)", "NOT s <> ALL($1)"}},
		{"1", []datum.Value{datum.ListOf(integers(7))}, []string{"s::BIGINT = ANY($1) AND i = 5"}},
		{"1", []datum.Value{datum.ListOf(integers(10, 7))}, []string{
			"s = ANY($1) AND i = 5", "NOT trim(s) <> ALL($1) AND i = 5", "(s != ALL($1) OR i = 5)", "s=ANY($1) AND i * 2 = ANY($1)",
		}},
		{"2", []datum.Value{datum.ListOf([]datum.Value{datum.BoolOf(false)})}, []string{"o->>'done' = ANY($1)"}},
		{"1", nil, []string{"i & 4", "i - 2", "o->>'done'", "length(s) - 1"}},
	} {
		for _, condition := range test.conditions {
			c.matchesOne(t, condition, test.params, test.id)
		}
	}
	c.ambiguousParameters(t)
	c.sharedArrays(t, array)
	c.intervalParameters(t)
	c.decimalTexts(t)
	c.stores(t, "b", "round($1, -3) * 1000", integers(1_700_000_000), "1700000000000")
	c.stores(t, "j", "$1", array, "[1,2.5]")
	c.stores(t, "j", "coalesce($1, '[]'::json)", array, "[1,2.5]")
	c.stores(t, "j", "($1)::json", array, "[1,2.5]")
	c.stores(t, "b", "try($1 * 1000)", integers(1_700_000_000), "1700000000000")
	c.stores(t, "x", "$1 / 3", integers(1), "0.333333333333333333")
}

// decimalTexts checks that one use of a text parameter does not change the others.
func (c *comparer) decimalTexts(t *testing.T) {
	for sql, test := range map[string]struct{ param, want string }{
		"SELECT DISTINCT $1 FROM bound WHERE $1 > 0":                                 {"12.34", "12.34"},
		"SELECT DISTINCT $1 FROM bound WHERE $1::INT > 0":                            {"12.34", "12.34"},
		"SELECT DISTINCT $1 FROM bound WHERE i < $1":                                 {"007", "007"},
		"SELECT DISTINCT $1 FROM bound WHERE d <= $1":                                {"2024-03-01 10:30:00", "2024-03-01 10:30:00"},
		"SELECT count(*) FROM bound WHERE d >= $1 AND d < $1::DATE + INTERVAL 1 DAY": {"2024-01-31", "1"},
	} {
		out, err := c.run(sql, texts(test.param)...)
		if err != nil || len(out.rows) != 1 || out.rows[0][0].String() != test.want {
			t.Errorf("%s with %q gives %v, %v; want %s", sql, test.param, out.rows, err, test.want)
		}
	}
}

// ambiguousParameters checks that a parameter is refused where a conversion could change the
// result.
func (c *comparer) ambiguousParameters(t *testing.T) {
	check := func(sql string, err error, code problem.Code, hint string) {
		if !problem.Is(err, code) || !strings.Contains(problem.As(err).Hint, hint) {
			t.Errorf("%s gives %v; want %v with the hint %q", sql, err, code, hint)
		}
	}
	for _, sql := range []string{
		"SELECT d + $1, $1 * 86400000 FROM bound",
		"SELECT round(x, $1), try($1 + 2147483647) FROM bound",
		scanIDs + " FROM bound WHERE d + $1 > '2020-01-01' AND try($1 * 86400000) > 0",
		"INSERT INTO bound (id, d, b) SELECT 5, DATE '2024-01-01' + $1, try($1 * 86400000)",
	} {
		_, err := c.run(sql, integers(30)...)
		check(sql, err, problem.UnknownFunction, "$1::INT")
	}
}

// sharedArrays checks that a query rejects an array if DuckDB and a write would convert it to
// different JSON. An array whose JSON equals that of its list form is accepted.
func (c *comparer) sharedArrays(t *testing.T, array []datum.Value) {
	same := array[0].WithDocument("[1.0,2.5]")
	for _, condition := range []string{
		"(coalesce(j, o) = $1 OR coalesce(o, j) = $1)", "j = $1 AND len($1) = 2", "j = $1::json AND 2.5 = ANY($1)",
	} {
		for _, sql := range []string{scanIDs + " FROM bound WHERE ", "DELETE FROM bound USING (SELECT 1) q WHERE "} {
			_, err := c.run(sql+condition, array...)
			if !problem.Is(err, problem.TypeMismatch) || !strings.Contains(problem.As(err).Hint, "JSONB") {
				t.Errorf("%s gives %v; want a type mismatch with a hint", sql+condition, err)
			}
		}
		out, err := c.run("UPDATE bound SET i = i WHERE "+condition+" RETURNING id", array...)
		if got := answerOf("", out.rows); err != nil || !maps.Equal(got, answer{"1": ""}) {
			t.Errorf("UPDATE with %s gives %v, %v; want row 1", condition, got, err)
		}
		c.matchesOne(t, condition, []datum.Value{same}, "2")
	}
}

// intervalParameters checks that a parameter cast to INTERVAL works in UPDATE, and that contexts
// that run no query reject it with an explanation.
func (c *comparer) intervalParameters(t *testing.T) {
	day := datum.TextOf("1 day")
	out, err := c.run("UPDATE bound SET d = d + $1::interval WHERE id = 1 RETURNING d; "+boundRows, day)
	if err != nil || len(out.rows) != 1 || out.rows[0][0].String() != "2024-02-01" {
		t.Errorf("UPDATE adds an interval: %v, %v", out.rows, err)
	}
	check := func(place string, err error) {
		if err != nil {
			t.Errorf("an interval parameter in %s gives %v", place, err)
		}
	}
	_, err = c.run("INSERT INTO bound (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET d = bound.d + $1::interval; "+boundRows, day)
	check("ON CONFLICT", err)
	_, err = c.run("UPDATE bound SET i = i RETURNING d + $1::interval", day)
	check("RETURNING", err)
	sub, _, err := c.subscribe("SELECT id FROM bound WHERE d + $1::interval > d", day)
	if err == nil {
		sub.Close()
	}
	check("a live query", err)
}

// matchesOne checks that a condition selects the same row of the table bound on all paths.
func (c *comparer) matchesOne(t *testing.T, condition string, params []datum.Value, id string) {
	want := answer{id: ""}
	for _, sql := range []string{
		scanIDs + " FROM bound WHERE <e>",
		"SELECT id FROM bound WHERE id IN (1, 2) AND <e>",
		"UPDATE bound SET i = i WHERE <e> RETURNING id",
		"INSERT INTO bound (id) VALUES (1), (2) ON CONFLICT (id) DO UPDATE SET i = bound.i WHERE <e> RETURNING id",
		"DELETE FROM bound WHERE <e> RETURNING id; " + boundRows,
		"DELETE FROM bound USING (SELECT 1) q WHERE <e> RETURNING id; " + boundRows,
	} {
		out, err := c.run(strings.ReplaceAll(sql, "<e>", condition), params...)
		if got := answerOf("", out.rows); err != nil || !maps.Equal(got, want) {
			t.Errorf("%s with %s gives %v, %v; want %v", sql, condition, got, err, want)
		}
	}
	sub, rows, err := c.subscribe("SELECT id FROM bound WHERE "+condition, params...)
	if err == nil {
		sub.Close()
	}
	if err != nil || !maps.Equal(liveIDs(rows), want) {
		t.Errorf("a live query with %s gives %s, %v; want %v", condition, rows, err, want)
	}
}

// stores checks that all writes store the same value in a column of the table bound.
func (c *comparer) stores(t *testing.T, column, value string, params []datum.Value, want string) {
	for _, sql := range []string{
		"INSERT INTO bound (id, <c>) VALUES (3, <e>)",
		"INSERT INTO bound (id) VALUES (3); UPDATE bound SET <c> = <e> WHERE id = 3",
		"INSERT INTO bound (id) VALUES (4); UPDATE bound SET id = 3, <c> = <e> WHERE id = 4",
		"MERGE INTO bound USING (SELECT 3 AS k) q ON id = k WHEN NOT MATCHED THEN INSERT (id, <c>) VALUES (k, <e>)",
	} {
		sql = strings.NewReplacer("<c>", column, "<e>", value).Replace(sql)
		_, err := c.run(sql, params...)
		rows := c.exec("DELETE FROM bound WHERE id > 2 RETURNING " + column).rows
		if err != nil || len(rows) != 1 || rows[0][0].String() != want {
			t.Errorf("%s stores %v, %v; want %s", sql, rows, err, want)
		}
	}
}
