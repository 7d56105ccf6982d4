package differential

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
)

const pricedRows = `INSERT OR REPLACE INTO priced VALUES (1, 3, 18.50, '1.10'), (2, 1, 2.75, 'beta'), (3, 2, 1.10, '1.1')`

// pathsOf returns statements that return the IDs of the rows that satisfy a condition.
func pathsOf(condition string) []string {
	where := " WHERE (" + condition + ")"
	return []string{
		scanIDs + ", 0 FROM priced" + where,
		"SELECT id, 0 FROM priced" + where + " AND id IN (1, 2, 3)",
		"UPDATE priced SET qty = qty" + where + " RETURNING id, 0",
		"DELETE FROM priced" + where + " RETURNING id, 0; " + pricedRows,
		"DELETE FROM priced USING (SELECT 1) q" + where + " RETURNING id, 0; " + pricedRows,
		"LIVE SELECT id, 0 AS v FROM priced" + where,
	}
}

// fractionTexts checks that a text parameter is not rounded on any path: the answer is PostgreSQL's
// for the number.
func (c *comparer) fractionTexts(t *testing.T) {
	c.both(`CREATE TABLE priced (id INT PRIMARY KEY, qty INT, price NUMERIC(10,2), s TEXT)`)
	c.exec(pricedRows)
	c.postgres.MustExec(strings.Replace(pricedRows, "OR REPLACE", "", 1))
	check := func(postgres string, params []datum.Value, statements ...string) {
		want := postgresAnswer("dec", c.postgres.MustExec(postgres))
		for _, sql := range statements {
			if got, err := c.decimalAnswer(sql, params); err != nil || !maps.Equal(got, want) {
				t.Errorf("%s with %v gives %v, %v; want %v", sql, params, got, err, want)
			}
		}
	}
	const matching = "SELECT id, 0 FROM priced WHERE "
	for condition, params := range map[string][]string{
		"qty > $1": {"2.6"}, "id = $1": {"1.2"}, "qty = $1 OR s = $1": {"1.1"}, "$1 <> '' AND qty > $1": {"1.5"},
		"($1 IS NULL OR qty >= $1)": {"2.4"}, "qty * $1 > $2": {"1.5", "4"}, "qty * $2 > $1": {"4.5", "2"},
		"qty * $1 * $2 < 60": {"19.99", "1.00"}, "($1) * qty = 3": {"1.2E-7"}, "qty % $1 = 1": {"1.999E+1"},
		"qty <> ALL(ARRAY[$1, 99])": {"3.4"}, "qty BETWEEN $1 AND 9": {"1.2"}, "qty IN ($1, 7)": {"1.2"},
		"length(s || $2) > $1": {"4.5", "it's"}, "coalesce($1, 0) < qty": {"1.5"},
		"price > $1 * 100": {"0.13"}, "price * (1 - $1) > 2": {"0.25"}, "qty - $1 > 1": {"0.75"}, "price >= $1 AND $1 > 0": {"0.4"},
		"qty * $1 > 4": {"1.5"}, "price > $1 AND $1 >= 0.0": {"-0.04"}, "(price = $1 OR 0.0 = $1)": {"0.04"}, "$1 > 0.5": {"0.54"}, "$1 IN (1.0, NULL)": {"1.04"},
		"price = $1 OR $1 IS NOT DISTINCT FROM 0.0": {"0.04"}, "price = $1 OR $1 IN (0.0, -1.0)": {"0.04"},
		"price > $1": {"2.749"}, "price = $1": {"2.751"}, "$1 >= 0.0 AND price > $1": {"12.5"}, "qty = ANY(ARRAY[$1, $2])": {"2.6", "1"},
		"price IN ($1, $2)": {"2.749", "18.5"}, "qty BETWEEN $1 AND $2": {"1.2", "2.96"}, "$1 * 100 < $2": {"0.5", "100000"},
		"greatest(qty, $1) > 2": {"2.4"}, "nullif(qty, $1) > 0": {"1.2"}, "CASE qty WHEN $1 THEN false ELSE true END": {"1.2"},
		"CASE WHEN id = 1 THEN $1 ELSE qty END > 2": {"2.4"}, "price * coalesce($1, 1) > 3": {"1.4"}, "qty > $1 AND id < $2": {"1.6", "3"},
		"qty - $1 - $2 > 1": {"0.6", "0.35"}, "abs(qty - $1) < $2": {"2.5", "0.51"}, "-qty < $1": {"-1.6"}, "qty > $1 AND $1::INT = 3": {"2.6"},
		"mod(qty, $1) = 0": {"1.5"}, "(qty * $1)::INT = 7": {"2.4"}, "least(qty, $1)::FLOAT8 > 2": {"2.4"},
		"qty < $1": {"1.0000000000000000000001"}, "id NOT IN ($1, $2)": {"1.2", "2.0"}, "qty <= $1": {"3000000000.5"},
	} {
		literal := strings.NewReplacer("s = $1", "s = $1::TEXT", "$1 <> ''", "true", "|| $2", "|| 'it''s'").Replace(condition)
		for i, p := range params {
			literal = strings.ReplaceAll(literal, fmt.Sprint("$", i+1), p)
		}
		check(matching+literal, texts(params...), pathsOf(condition)...)
	}
	for _, condition := range []string{"qty = ANY($1)", "abs(qty) <> ALL($1)", "qty > ALL($1)", "price = ANY($1)"} {
		list := []datum.Value{datum.ListOf(texts("1", "2.749", "1.1"))}
		check(matching+strings.Replace(condition, "$1", "ARRAY[1, 2.749, 1.1]", 1), list, pathsOf(condition)...)
	}
	const sum, returning = "SELECT id, sum(qty) * $1 AS v FROM priced GROUP BY id", " RETURNING id, price; " + pricedRows
	check("SELECT id, qty * 19.99 FROM priced", texts("19.99"), sum, "LIVE "+sum, "SELECT id, qty * ? FROM priced",
		"SELECT id, qty * ($1) AS v FROM priced", "SELECT id, qty * $1 FROM priced GROUP BY id, qty * $1",
		"SELECT id, qty * $1 AS v FROM priced WHERE id IN (1, 2, 3)", "UPDATE priced SET price = qty * $1"+returning,
		"UPDATE priced SET price = qty * coalesce($1, 0.0)"+returning, "UPDATE priced SET price = qty * $1 FROM (SELECT 1) q"+returning,
		"UPDATE priced SET price = qty * CASE WHEN qty > 9 THEN 0.0 ELSE $1 END"+returning,
		"INSERT OR REPLACE INTO priced (id, price) SELECT id, qty * $1 FROM priced"+returning)

	for condition, param := range map[string]string{
		"qty * $1::NUMERIC = 59.97": "19.99", "qty > CAST($1 AS NUMERIC)": "2.6", "price > $1": "2.75", "s = $1": "1.1",
		"price = $1 OR s = $1::TEXT": "1.10", "qty::FLOAT8 / $1 > 1.5": "1.5", "price - $1 > 2": "0.5", "coalesce($1, price) > price": "2.75",
		"price >= $1 AND $1 > 0": "2.50", "price >= $1 AND $1 BETWEEN 1 AND 1000": "2.50", "(price = $1 OR $1 = 0)": "2.75",
		"price >= $1 AND $1 > -1": "2.50", "price >= $1 AND 0 < $1": "0.60", "price >= $1 AND $1 BETWEEN -40 AND 85": "2.50",
		"price >= $1 AND $1 >= 0.0": "2.54", "price >= $1 AND $1 >= 0.5": "0.5", "qty / $1 > 1": "2.5", "100 / $1 > price": "12.5",
		"price >= $1 AND $1 NOT IN (0, 1)": "7.25", "price >= $1 AND $1 IS DISTINCT FROM 0.0": "7.25",
	} {
		want := postgresAnswer("dec", c.postgres.MustExec("SELECT id, 0 FROM priced WHERE "+strings.ReplaceAll(condition, "$1", pgConstant(condition, param))))
		for _, sql := range pathsOf(condition) {
			if got, err := c.decimalAnswer(sql, texts(param)); err != nil || len(want) == 0 || !maps.Equal(got, want) {
				t.Errorf("%s with %q gives %v, %v; want %v", sql, param, got, err, want)
			}
		}
	}
	const bulk = "UPDATE priced SET price = v.p, qty = $1 FROM (VALUES (1, $1::NUMERIC), (2, $2)) v(i, p) WHERE id = v.i RETURNING id, price"
	want := postgresAnswer("dec", c.postgres.MustExec("VALUES (1, 1.25), (2, 2.35)"))
	if got, err := c.decimalAnswer(bulk, texts("1.25", "2.35")); err != nil || !maps.Equal(got, want) {
		t.Errorf("%s gives %v, %v", bulk, got, err)
	}
}

// pgConstant returns the constant that replaces a parameter in PostgreSQL, where all uses of a
// parameter have the same type.
func pgConstant(condition, param string) string {
	if strings.HasPrefix(condition, "s = ") || strings.Contains(condition, "::TEXT") {
		return "'" + param + "'"
	}
	return param
}

// decimalAnswer runs statements, or a live query if sql has the prefix LIVE.
func (c *comparer) decimalAnswer(sql string, params []datum.Value) (answer, error) {
	sql, live := strings.CutPrefix(sql, "LIVE ")
	if !live {
		out, err := c.run(sql, params...)
		return answerOf("dec", out.rows), err
	}
	sub, rows, err := c.subscribe(sql, params...)
	if err != nil {
		return nil, err
	}
	defer sub.Close()
	got := answer{}
	for _, row := range rows {
		got.add(string(row["id"]), canonical("dec", strings.Trim(string(row["v"]), `"`)))
	}
	return got, nil
}
