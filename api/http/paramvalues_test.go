package http

import (
	"bytes"
	"encoding/json"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// randomParam returns JSON in which most arrays have elements of one kind, and so are lists.
func randomParam(rng *rand.Rand) string {
	leaves := [][]string{
		{"0", "5", "-7", "3000000000", "9007199254740993", "-9223372036854775808"},
		{"5", "19.99", "0.5", "-0.001", "1.50", "1700000000000", "9007199254740993", "10000000000000000000"},
		{"1", "0.5", strings.Repeat("9", 38), "0." + strings.Repeat("1", 37)},
		{"1e3", "2.5", "-1e-2", "7"},
		{`""`, `"a"`, `"1"`, `"it's"`, `"a\u0000b"`, `"€"`, `"[1]"`},
		{"true", "false"},
		{"1", `"a"`, "true", `{"a":[1,2.5]}`, "{}"},
	}
	kind := leaves[rng.IntN(len(leaves))]
	var draw func(depth int) string
	draw = func(depth int) string {
		switch n := rng.IntN(24); {
		case n < 3:
			return "null"
		case depth == 0 || n == 3:
			return kind[rng.IntN(len(kind))]
		}
		items := make([]string, rng.IntN(4))
		for i := range items {
			items[i] = draw(depth - 1)
		}
		return "[" + strings.Join(items, ",") + "]"
	}
	return draw(rng.IntN(4))
}

func decodeExactly(t *testing.T, text []byte) (v any) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	must(t, d.Decode(&v))
	return v
}

func isList(t *testing.T, param json.RawMessage) bool {
	t.Helper()
	values, err := request.SQLParams([]json.RawMessage{param})
	must(t, err)
	return values[0].Kind() == datum.List
}

// sameValue compares a parameter with a value of a reply, in which a DECIMAL is a string.
func sameValue(sent, got any) bool {
	switch sent := sent.(type) {
	case []any:
		list, ok := got.([]any)
		return ok && slices.EqualFunc(sent, list, sameValue)
	case map[string]any:
		object, ok := got.(map[string]any)
		return ok && len(object) == len(sent) && sameValue(sent["a"], object["a"])
	case json.Number:
		text, _ := got.(string)
		if n, ok := got.(json.Number); ok {
			text = string(n)
		}
		a, _ := new(big.Rat).SetString(string(sent))
		b, ok := new(big.Rat).SetString(text)
		return ok && a.Cmp(b) == 0
	}
	return sent == got
}

// TestParametersComeBack sends parameters of all shapes through a query and into a JSON column.
func TestParametersComeBack(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s, rng := newStack(t, RequestLimits{}), seed.Rand(t)
	s.sql(`CREATE TABLE docs (id INT PRIMARY KEY, j JSON); INSERT INTO docs VALUES (1, NULL)`)
	params := []string{
		"[19.99,5]", "[null,19.99,1.5]", "[10000000000000000000,1]", "[0.5,9007199254740993]", "[1,2.5]", "[[1,2],[]]",
		"[[true],[null]]", "[[],[[1]]]", "[[[null]],[[1]]]", "[[0.5],[12.25]]", "[]", "[[]]",
		strings.Repeat("[", 16) + "1" + strings.Repeat("]", 16), strings.Repeat("[", 100) + strings.Repeat("]", 100),
	}
	fixed := len(params)
	for range seed.Count(t, 120) {
		params = append(params, randomParam(rng))
	}
	for i, text := range params {
		param := json.RawMessage(text)
		check := func(sql, got string, asSent bool) {
			if asSent && got != text || !sameValue(decodeExactly(t, param), decodeExactly(t, []byte(got))) {
				t.Errorf("%s with %s gives %s", sql, text, got)
			}
		}
		got := first(s.sql("SELECT $1", param))
		if decodeExactly(t, []byte(got)) == text && !isList(t, param) {
			got = text // without a cast, a query treats JSON as text
		}
		check("SELECT $1", got, false)
		if text[0] != '[' || i >= fixed && i%10 != 0 {
			continue
		}
		for _, sql := range []string{"SELECT $1::JSON", "SELECT CAST($1 AS JSON) AS j FROM docs WHERE id = 1"} {
			check(sql, first(s.sql(sql, param)), true)
		}
		for sql, asSent := range map[string]bool{
			"INSERT INTO docs VALUES (2, $1)":                                                               true,
			"INSERT INTO docs SELECT 2, $1::JSON":                                                           true,
			"INSERT INTO docs SELECT 2, $1":                                                                 false,
			"INSERT INTO docs VALUES (2, NULL); UPDATE docs SET j = $1 WHERE id = 2":                        true,
			"MERGE INTO docs USING (SELECT 2 AS k) s ON id = k WHEN NOT MATCHED THEN INSERT VALUES (k, $1)": true,
		} {
			s.sql(sql, param)
			check(sql, first(s.sql("DELETE FROM docs WHERE id = 2 RETURNING j")), asSent)
		}
	}
}

// TestQuotientsOnAllPaths stores values that DuckDB computes for MERGE, and package expr for UPDATE.
func TestQuotientsOnAllPaths(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE q (id INT PRIMARY KEY, x NUMERIC(38,18)); INSERT INTO q VALUES (1, 0)`)
	for value, want := range map[string]string{
		"if(true, 0.123456789012345678 / 1, 0)": `"0.123456789012345678"`, "0.1::real / 3": `"0.033333335000000000"`,
	} {
		for _, sql := range []string{"UPDATE q", "MERGE INTO q USING (SELECT 1 AS k) s ON id = k WHEN MATCHED THEN UPDATE"} {
			s.sql(sql + " SET x = " + value)
			if got := first(s.sql("SELECT x FROM q")); got != want {
				t.Errorf("%s stores %s for %s, want %s", sql, got, value, want)
			}
		}
	}
}

// TestListParametersOnAllPaths checks that queries and writes give a list the same meaning.
func TestListParametersOnAllPaths(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE days (id INT PRIMARY KEY, d DATE, x NUMERIC(38,18), s TEXT);
		INSERT INTO days VALUES (1, '2024-01-31', 19.99, NULL)`)
	for condition, params := range map[string][]any{
		"x = ANY($1)":                  {json.RawMessage("[0.5, 19.99, 5]")},
		"d > ANY($1)":                  {[]string{"2024-01-01"}},
		"d = ANY(ARRAY[$1, $2])":       {"2024-01-30", "2024-01-31"},
		"id <> ALL(ARRAY[$1])":         {1.25},
		"d = ANY(ARRAY['2024-01-31'])": nil,
		"x = ANY(ARRAY['5', '19.99'])": nil,
	} {
		for _, sql := range []string{
			"SELECT id FROM days WHERE " + condition,
			"SELECT id FROM days WHERE id = 1 AND " + condition,
			"UPDATE days SET d = d WHERE " + condition + " RETURNING id",
		} {
			if got := first(s.sql(sql, params...)); got != "1" {
				t.Errorf("%s gives %q", sql, got)
			}
		}
	}
	for _, sql := range []string{"UPDATE days SET s = $1 RETURNING s", "INSERT INTO days (id, s) VALUES (2, $1) RETURNING s"} {
		if got := first(s.sql(sql, json.RawMessage("[0.5, 12.5]"))); got != `"[0.5, 12.5]"` {
			t.Errorf("%s gives %s", sql, got)
		}
	}
	for sql, param := range map[string]any{
		"DELETE FROM days WHERE d <> ALL($1)":                                   []string{"31/1/24"},
		"DELETE FROM days WHERE d > ANY($1)":                                    []string{"31/1/24"},
		"INSERT INTO days (id, d) VALUES (5, coalesce($1, current_date))":       "1/2/24",
		"INSERT INTO days (id, d) VALUES ((SELECT 5), least($1, current_date))": "1/2/24",
	} {
		s.checkError(s.try(sql, param), sql, problem.InvalidValue)
	}
}

// TestArrayParametersEqualWhatTheyStored also checks that white space and escapes do not matter.
func TestArrayParametersEqualWhatTheyStored(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE TABLE docs (id INT PRIMARY KEY, j JSON)`)
	for sent, stored := range map[string]string{`[1, 2.5]`: `[1,2.5]`, `[1, 2]`: `[1,2]`, `["\u00e4"]`: `["ä"]`} {
		param := json.RawMessage(sent)
		s.sql("INSERT INTO docs VALUES (1, $1)", param)
		for _, sql := range []string{"SELECT j FROM docs WHERE j = $1", "DELETE FROM docs WHERE j = $1 RETURNING j"} {
			if got := first(s.sql(sql, param)); got != stored {
				t.Errorf("%s with %s gives %s, want %s", sql, sent, got, stored)
			}
		}
	}
}
