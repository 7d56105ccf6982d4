package tabular

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

func typeNamed(t *testing.T, name string) datum.Type {
	t.Helper()
	typ, err := datum.ParseType(name)
	if err != nil {
		t.Fatal(err)
	}
	return typ
}

func TestSpellings(t *testing.T) {
	t.Parallel()
	cells := func(s Spelling) Spelling { s.Cells = true; return s }
	comma, point := Spelling{Decimal: Comma}, Spelling{Decimal: Point}
	for _, c := range []struct {
		spelling        Spelling
		raw, kind, want string
	}{
		{Spelling{}, `12`, "BIGINT", "12"},
		{Spelling{}, `12.50`, "TEXT", "12.50"},
		{Spelling{}, `true`, "TEXT", "true"},
		{Spelling{}, `"true"`, "TEXT", "true"},
		{Spelling{}, `null`, "TEXT", "NULL"},
		{comma, `"1.234,5"`, "DOUBLE", "1234.5"},
		{comma, `"-1 234 567,50"`, "DECIMAL(12,2)", "-1234567.50"},
		{comma, "\"1\u00a0234\"", "INTEGER", "1234"},
		{comma, `"12,5"`, "TEXT", "12,5"},
		{comma, `1.5`, "DOUBLE", "1.5"},
		{point, `"1,234.5"`, "DOUBLE", "1234.5"},
		{point, `"1'234'567"`, "BIGINT", "1234567"},
		{Spelling{Dates: DayFirst}, `"1/2/2024"`, "DATE", "2024-02-01"},
		{Spelling{Dates: MonthFirst}, `"1/2/2024"`, "DATE", "2024-01-02"},
		{Spelling{Dates: DayFirst}, `"31.12.69"`, "DATE", "2069-12-31"},
		{Spelling{Dates: DayFirst}, `"31.12.70"`, "DATE", "1970-12-31"},
		{Spelling{Dates: YearFirst}, `"24/12/31"`, "DATE", "2024-12-31"},
		{Spelling{Dates: DayFirst}, `"2024-12-31"`, "DATE", "2024-12-31"},
		{Spelling{Dates: DayFirst}, `"2024-12-31T10:00:00Z"`, "TIMESTAMP", "2024-12-31 10:00:00"},
		{Spelling{Dates: MonthFirst}, `"12/31/2024 1:05 PM"`, "TIMESTAMP", "2024-12-31 13:05:00"},
		{Spelling{Dates: MonthFirst}, `"12/31/2024 12:05:07 a.m."`, "TIMESTAMP", "2024-12-31 00:05:07"},
		{Spelling{Dates: MonthFirst}, `"31 Dec 2024 13:05"`, "TIMESTAMP", "2024-12-31 13:05:00"},
		{Spelling{Dates: DayFirst}, `"December 31, 2024"`, "DATE", "2024-12-31"},
		{Spelling{Dates: DayFirst}, `"Tue, 31 Dec 2024 13:05:00"`, "TIMESTAMP", "2024-12-31 13:05:00"},
		{Spelling{Epoch: "ms"}, `1700000000123`, "TIMESTAMPTZ", "2023-11-14 22:13:20.123+00"},
		{Spelling{Epoch: "s"}, `"1700000000.25"`, "TIMESTAMP", "2023-11-14 22:13:20.25"},
		{Spelling{Epoch: "s"}, `"-1.5"`, "TIMESTAMP", "1969-12-31 23:59:58.5"},
		{Spelling{Epoch: "ns"}, `1700000000123456789`, "TIMESTAMP", "2023-11-14 22:13:20.123456"},
		{cells(Spelling{}), `" 12 "`, "BIGINT", "12"},
		{cells(Spelling{}), `""`, "BIGINT", "NULL"},
		{cells(Spelling{}), `""`, "TEXT", ""},
		{cells(Spelling{}), `""`, "BLOB", ""},
		{cells(Spelling{}), `" a "`, "TEXT", " a "},
		{cells(Spelling{}), `"{\"a\": [1]}"`, "JSON", `{"a": [1]}`},
		{cells(Spelling{}), `"[1,2]"`, "BIGINT[]", "[1, 2]"},
		{cells(Spelling{}), `"Yes"`, "BOOLEAN", "true"},
		{cells(Spelling{}), `"TRUE "`, "BOOLEAN", "true"},
	} {
		v, err := c.spelling.Value([]byte(c.raw), typeNamed(t, c.kind))
		if err != nil || v.String() != c.want {
			t.Errorf("%+v, %s as %s: %s, %v, want %s", c.spelling, c.raw, c.kind, v, err, c.want)
		}
	}
}

func TestSpellingsThatAreRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		spelling        Spelling
		raw, kind, want string
	}{
		{Spelling{Cells: true}, `"1,234"`, "BIGINT", "decimal=comma or decimal=point"},
		{Spelling{Cells: true}, `"12,5"`, "DOUBLE", "decimal=comma or decimal=point"},
		{Spelling{Cells: true}, `"1/2/2024"`, "DATE", "dates=dmy"},
		{Spelling{Cells: true}, `"31.12.24 10:00"`, "TIMESTAMP", "dates=dmy"},
		{Spelling{Cells: true}, `"many"`, "BIGINT", "not a valid BIGINT"},
		{Spelling{Cells: true}, `"1.5"`, "BIGINT", "not a valid BIGINT"},
		{Spelling{Cells: true}, `"{"`, "JSON", "not valid JSON"},
		{Spelling{Decimal: Comma}, `"1.23"`, "DOUBLE", "decimal=comma"},
		{Spelling{Decimal: Point}, `"1,5"`, "DOUBLE", "decimal=point"},
		{Spelling{Decimal: Point}, `"0,125"`, "DOUBLE", "decimal=point"},
		{Spelling{Decimal: Comma}, `"1234.567"`, "DOUBLE", "decimal=comma"},
		{Spelling{Cells: true}, `"1e999"`, "DOUBLE", "out of the range"},
		{Spelling{Dates: DayFirst}, `"18.12.1"`, "DATE", "18.12.1"},
		{Spelling{Dates: DayFirst}, `"Version 1.2.2024"`, "DATE", "Version"},
		{Spelling{Decimal: Comma}, `"1,5"`, "BIGINT", "1.5"},
		{Spelling{Dates: DayFirst}, `"12/31/2024"`, "DATE", "12/31/2024"},
		{Spelling{Dates: DayFirst}, `"31/2/2024"`, "DATE", "2024-02-31"},
		{Spelling{Epoch: "s"}, `99999999999999`, "TIMESTAMP", "99999999999999"},
		{Spelling{}, `1700000000`, "TIMESTAMP", "epoch"},
		{Spelling{}, `{"a":1}`, "TEXT", "TEXT"},
	} {
		v, err := c.spelling.Value([]byte(c.raw), typeNamed(t, c.kind))
		if p := problem.As(err); p == nil || !strings.Contains(p.Message+" "+p.Hint, c.want) {
			t.Errorf("%+v, %s as %s: %s, %v (%+v), want %s", c.spelling, c.raw, c.kind, v, err, p, c.want)
		}
	}
}
