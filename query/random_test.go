package query

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestRandomQueries makes random tables, writes, flushes and queries, and runs each statement in a
// plain DuckDB too: both must answer the same, or both refuse. A failure is shrunk to few
// statements. KALAM_SEED=random draws others, KALAM_COUNT=1000 makes it a long run.
//
// To see that it catches a broken row filter, break one: let kalam_live in duck/live.c take every
// row of partition 3 for live. What is left after shrinking is an INSERT, a flush, a DELETE and a
// SELECT that still shows the row.
func TestRandomQueries(t *testing.T) {
	suite.Long(t)
	setRapid(t, 12)
	s := openShort(t)
	s.shrink()
	w := &randomWorld{tempered: newTempered(s, temper{name: hot}), db: newOracle(t)}
	rapid.Check(t, func(rt *rapid.T) {
		w.begin(rt)
		rt.Repeat(map[string]func(*rapid.T){
			"insert": w.insert,
			"update": w.update,
			"delete": w.remove,
			"flush":  func(t *rapid.T) { t.Log("flush"); w.flushAll() },
			"touch":  func(t *rapid.T) { t.Log("write half of the rows again"); w.touch(w.schema) },
			"index":  w.index,
			"alter":  w.alter,
			"filter": w.filter, "group": w.group, "join": w.join, "window": w.window, "nested": w.nested, "set": w.set,
		})
		for _, table := range w.tables {
			w.both(rt, "SELECT * FROM "+table.name+" ORDER BY k")
		}
		w.end(rt)
	})
}

// setRapid sets rapid's seed and number of runs for a test.
func setRapid(t *testing.T, runs int) {
	t.Helper()
	seed.Rapid(t)
	if err := flag.Set("rapid.checks", strconv.Itoa(seed.Count(t, runs))); err != nil {
		t.Fatal(err)
	}
}

// randomWorld is two tables in Kalam and in DuckDB.
type randomWorld struct {
	*tempered
	db     *oracle
	schema string
	runs   int
	named  int // columns that were added
	tables []randomTable
}

// randomTable has a key k and columns c0, c1, ...
type randomTable struct {
	name    string
	columns []randomColumn
}

type randomColumn struct {
	name   string
	typ    string
	values []string // literals, few, so that rows meet
}

// randomColumns are the columns that a table may have, by type.
func randomColumns() []randomColumn {
	return []randomColumn{
		{typ: "BOOLEAN", values: []string{"true", "false"}},
		{typ: "SMALLINT", values: []string{"0", "1", "-1", "32767", "-32768"}},
		{typ: "INTEGER", values: []string{"0", "1", "2", "2147483647", "-2147483648"}},
		{typ: "BIGINT", values: []string{"0", "9007199254740993", "9007199254740992", "9223372036854775807", "-9223372036854775808"}},
		{typ: "DOUBLE", values: []string{"0", "0.1", "-1.5", "1e300", "'nan'", "'inf'"}},
		{typ: "REAL", values: []string{"0", "0.1", "16777216", "-3.4e38"}},
		{typ: "DECIMAL(5,2)", values: []string{"0", "0.01", "-0.01", "999.99", "1.10"}},
		{typ: "DECIMAL(30,4)", values: []string{"0", "12345678901234567890123456.7891", "-0.0001", "1.5"}},
		{typ: "TEXT", values: []string{"''", "'a'", "'A'", "'ab'", "'ü'", "'%'", "'a b'"}},
		{typ: "DATE", values: []string{"'2024-02-29'", "'1969-12-31'", "'2024-03-01'"}},
		{typ: "TIME", values: []string{"'00:00:00'", "'23:59:59.999999'"}},
		{typ: "TIMESTAMP", values: []string{"'2024-02-29 00:00:00'", "'1969-12-31 23:59:59.999999'", "'2024-02-29 00:00:00.000001'"}},
		{typ: "TIMESTAMPTZ", values: []string{"'2024-02-29 00:00:00+00'", "'2024-02-29 02:00:00+02'", "'1900-01-01 00:00:00-05'"}},
		{typ: "UUID", values: []string{"'00000000-0000-0000-0000-000000000000'", "'80000000-0000-0000-0000-000000000001'", "'ffffffff-ffff-ffff-ffff-ffffffffffff'"}},
		{typ: "INTEGER[]", values: []string{"[]::INTEGER[]", "[1]", "[1, NULL]", "[2, 1]"}},
		{typ: "TEXT[]", values: []string{"[]::TEXT[]", "['a']", "['', NULL]"}},
	}
}

func (c randomColumn) isNumber() bool {
	return slices.Contains([]string{"SMALLINT", "INTEGER", "BIGINT", "DECIMAL(5,2)", "DECIMAL(30,4)"}, c.typ)
}

// begin makes new tables.
func (w *randomWorld) begin(t *rapid.T) {
	w.runs++
	w.schema = fmt.Sprintf("r%d", w.runs)
	w.exec("CREATE SCHEMA " + w.schema)
	w.must(w.db.use(w.schema))
	w.tables = nil
	all := randomColumns()
	for i := range 2 {
		table := randomTable{name: fmt.Sprintf("t%d", i)}
		columns := []string{"k INTEGER PRIMARY KEY"}
		for j := range rapid.IntRange(1, 5).Draw(t, "columns") {
			c := all[rapid.IntRange(0, len(all)-1).Draw(t, "column")]
			c.name = fmt.Sprintf("c%d", j)
			columns = append(columns, c.name+" "+c.typ)
			table.columns = append(table.columns, c)
		}
		w.tables = append(w.tables, table)
		w.both(t, "CREATE TABLE "+table.name+" ("+strings.Join(columns, ", ")+")")
	}
}

// end drops the tables, so that later runs do not grow.
func (w *randomWorld) end(t *rapid.T) {
	for _, table := range w.tables {
		w.both(t, "DROP TABLE "+table.name)
	}
}

// both runs a statement on both sides and compares. It reports whether the statement was accepted.
func (w *randomWorld) both(t *rapid.T, text string) bool {
	t.Logf("%s", text)
	w.reads.OnlyDuckDB = rapid.Bool().Draw(t, "only DuckDB")
	got, want := w.ask(w.schema, "", text), w.db.run(text)
	step := logicStep{sql: text}
	if got.err != nil && want.err != nil {
		return false
	}
	if why := step.compare(got, want); why != "" {
		t.Fatalf("%s\n%s", text, why)
	}
	return true
}
