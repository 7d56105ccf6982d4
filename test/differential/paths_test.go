package differential

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/subscribe/event"
)

// columns lists the columns that expressions use, with the symbols of their values.
var columns = []struct{ name, typ, symbol string }{
	{"i", "INTEGER", "int"},
	{"k", "BIGINT", "int"},
	{"h", "SMALLINT", "int"},
	{"c", "NUMERIC(6,2)", "dec"},
	{"p", "NUMERIC(12,6)", "dec"},
	{"f", "DOUBLE PRECISION", "float"},
	{"s", "TEXT", "text"},
	{"w", "TEXT", "numeral"},
	{"b", "BYTEA", "blob"},
	{"o", "BOOLEAN", "bool"},
	{"d", "DATE", "date"},
	{"ts", "TIMESTAMP", "ts"},
	{"tz", "TIMESTAMPTZ", "tz"},
	{"m", "TIME", "time"},
	{"u", "UUID", "uuid"},
	{"j", "JSONB", "json"},
	{"l", "INTEGER[]", "ints"},
	{"a", "TEXT[]", "texts"},
	{"e", "mood", "mood"},
	{"iv", "INTERVAL", "span"},
	{"js", "JSON", "json"},
}

// storedAs maps the symbols of expressions to the type of the column in which they are stored.
var storedAs = map[string]string{
	"bool": "BOOLEAN", "int": "BIGINT", "dec": "NUMERIC(30,3)", "quotient": "NUMERIC(8,2)",
	"float": "DOUBLE PRECISION", "text": "TEXT", "blob": "BYTEA", "date": "DATE", "ts": "TIMESTAMP(1)",
	"tz": "TIMESTAMPTZ", "json": "JSONB", "ints": "INTEGER[]",
}

// Every table contains the rows in allIDs. The first rows are fixed, because cases.txt uses them.
const (
	rowCount  = 8
	allIDs    = "(1, 2, 3, 4, 5, 6, 7, 8)"
	fixedRows = `(id, g, i, c, p, f, s, b, ts) VALUES (1, 1, NULL, NULL, NULL, NULL, NULL, NULL, NULL),
		(2, 0, 2, 1.15, '0.123456'::numeric, 0.575, 'ann@example.org', '\x4142', '2024-05-01 10:00:00.789')`
)

// comparer holds the same rows in PostgreSQL and in these tables of Kalam:
//
//	fresh    is never flushed, and has indexes
//	flushed  is in several data files
//	guarded  gets policies and constraints
//	written  is updated and deleted from, and has a column for each entry of storedAs
type comparer struct {
	*server
	postgres *pgtest.Conn
	answers  map[string]int // by path
}

func newComparer(t *testing.T, s *server, g grammar, rng *rand.Rand) *comparer {
	c := &comparer{postgres: pgtest.Start(t).Connect(t), server: s, answers: map[string]int{}}
	definition, results := "id INTEGER PRIMARY KEY, g INTEGER", ""
	for _, column := range columns {
		definition += ", " + column.name + " " + column.typ
	}
	for symbol, typ := range storedAs {
		results += ", v_" + symbol + " " + typ
	}
	c.both("CREATE TYPE mood AS ENUM ('sad', 'ok', 'happy')")
	c.both("CREATE TABLE fresh (" + definition + "); CREATE TABLE written (" + definition + results + ")")
	c.exec("CREATE TABLE flushed (" + definition + "); CREATE TABLE guarded (" + definition + ")")
	c.both("INSERT INTO fresh " + fixedRows)
	for id := 3; id <= rowCount; id++ {
		row := fmt.Sprintf("%d, %d", id, id%2)
		for _, column := range columns {
			value := g.draw(rng, column.symbol+"lit", 0).text
			if rng.IntN(6) == 0 {
				value = null
			}
			row += ", " + value
		}
		c.both("INSERT INTO fresh VALUES (" + row + ")")
	}
	for _, index := range []string{"g", "i, id", "c", "s", "b", "d", "ts, id", "e", "iv", "j"} {
		c.exec("CREATE INDEX ON fresh (" + index + ")")
	}
	for _, part := range []string{"id <= 2", "id = 3", "id = 4", "id > 4"} {
		c.exec("INSERT INTO flushed SELECT * FROM fresh WHERE " + part)
		c.flush("flushed")
	}
	c.both("INSERT INTO written (" + columnNames() + ") SELECT * FROM fresh")
	c.exec(`INSERT INTO guarded SELECT * FROM fresh; ALTER TABLE guarded ENABLE ROW LEVEL SECURITY;
		CREATE POLICY p ON guarded USING (true); CREATE USER ann; GRANT SELECT, UPDATE ON guarded TO ann`)
	return c
}

func columnNames() string {
	names := "id, g"
	for _, column := range columns {
		names += ", " + column.name
	}
	return names
}

func (c *comparer) both(sql string) {
	c.t.Helper()
	c.postgres.MustExec(sql)
	c.exec(sql)
}

// trial is the comparison of one expression.
type trial struct {
	*comparer
	expression
	typ  string // type of the expression in Kalam
	want answer // the value for each row
}

// begin compares a scan with PostgreSQL. It returns nil if there is no result to compare the other
// paths with.
func (c *comparer) begin(e expression) *trial {
	t := &trial{comparer: c, expression: e}
	sql := "SELECT id, " + e.text + " AS v FROM fresh"
	scanned, err := c.run(sql)
	if err == nil {
		t.typ, t.want = scanned.columns[1].Type, answerOf(e.symbol, scanned.rows)
	}
	// Integer and decimal types differ in width, so an overflow need not occur in both.
	if problem.Is(err, problem.OutOfRange) {
		return nil
	}
	if e.difference == "" {
		r, refused := c.postgres.Exec(sql)
		switch state := pgtest.SQLState(refused); {
		case refused == nil && err == nil:
			t.expect("PostgreSQL", postgresAnswer(e.symbol, r), nil, t.want)
		case state == "22003", strings.HasPrefix(state, "22") && err != nil:
			return nil
		case refused != nil:
			c.t.Errorf("%s\nPostgreSQL fails: %v\nKalam: %v %v", e.text, refused, t.want, err)
			return nil
		}
	}
	if err != nil {
		c.t.Errorf("%s\nthe scan fails: %v", e.text, err)
		return nil
	}
	return t
}

// expect fails the test if a path returns an incorrect result.
func (t *trial) expect(path string, got answer, err error, want answer) {
	t.t.Helper()
	if t.answers[path]++; err != nil || !maps.Equal(got, want) {
		t.t.Errorf("%s\n%s %v\n%s gives %v, %v\nwant %v", t.text, t.withParams, t.params, path, got, err, want)
	}
}

// expectSQL runs statements in which <e> stands for the expression.
func (t *trial) expectSQL(path, sql string, want answer) {
	t.t.Helper()
	out, err := t.run(strings.ReplaceAll(sql, "<e>", t.text))
	t.expect(path, answerOf(t.symbol, out.rows), err, want)
}

// expectBound is like expectSQL, but also runs the statements with parameters.
func (t *trial) expectBound(path, sql string, want answer) {
	t.t.Helper()
	if t.expectSQL(path, sql, want); len(t.params) > 0 {
		out, err := t.run(strings.ReplaceAll(sql, "<e>", t.withParams), t.params...)
		t.expect(path+" with parameters", answerOf(t.symbol, out.rows), err, want)
	}
}

// refused reports whether err indicates that the expression is supported only in SELECT.
func refused(err error) bool {
	return problem.Is(err, problem.Unsupported) || problem.Is(err, problem.UnknownFunction)
}

// reads tests the read-only paths.
func (t *trial) reads() {
	t.expectBound("scan of files", "SELECT id, <e> AS v FROM flushed", t.want)
	t.expectBound("key read", "SELECT id, <e> AS v FROM fresh WHERE id IN "+allIDs, t.want)
	for _, text := range t.spellings() {
		t.liveValues(text)
	}
	if t.symbol == "bool" {
		matching := t.want.where("t")
		t.expectBound("filter of a scan", scanIDs+" FROM fresh WHERE <e>", matching)
		t.expectBound("filter of files", scanIDs+" FROM flushed WHERE <e>", matching)
		t.expectBound("filter", "SELECT id FROM fresh WHERE <e>", matching)
		t.expectBound("filter of a key read", "SELECT id FROM flushed WHERE id IN "+allIDs+" AND (<e>)", matching)
		t.expectBound("filter of an index", "SELECT id FROM fresh WHERE g IN (0, 1) AND (<e>)", matching)
	}
}

// spellings returns the text of the expression, and its parameterized form if it has one.
func (t *trial) spellings() []string {
	if len(t.params) == 0 {
		return []string{t.text}
	}
	return []string{t.text, t.withParams}
}

func (t *trial) liveValues(text string) {
	sub, rows, err := t.subscribe("SELECT id, "+text+" AS v FROM fresh", t.params...)
	if refused(err) {
		return
	}
	if err == nil {
		sub.Close()
	}
	// Numbers may have a wider type with parameters.
	typ, unknown := datum.ParseType(t.typ)
	if unknown != nil || t.symbol == "int" || t.symbol == "dec" {
		typ = datum.Type{Kind: datum.Text}
	}
	var values [][]datum.Value
	for _, row := range rows {
		v, wrong := datum.FromJSON(row["v"], typ)
		if wrong != nil {
			v = datum.TextOf(string(row["v"]))
		}
		values = append(values, []datum.Value{datum.TextOf(string(row["id"])), v})
	}
	t.expect("live query", answerOf(t.symbol, values), err, t.want)
}

// writes tests the paths that store the expression or its values.
func (t *trial) writes() {
	t.expectSQL("view", "CREATE VIEW v AS SELECT id, <e> AS v FROM flushed; SELECT * FROM v", t.want)
	t.exec("DROP VIEW IF EXISTS v")
	for _, text := range t.spellings() {
		if out, err := t.run("UPDATE written SET g = g RETURNING id, "+text+" AS v", t.params...); !refused(err) {
			t.expect("RETURNING", answerOf(t.symbol, out.rows), err, t.want)
		}
	}
	t.storedValues()
	if t.symbol != "bool" {
		return
	}
	matching := t.want.where("t")
	t.expectBound("UPDATE", "UPDATE written SET g = g WHERE <e> RETURNING id", matching)
	t.expectBound("UPDATE by key", "UPDATE written SET g = g WHERE id IN "+allIDs+" AND (<e>) RETURNING id", matching)
	t.expectBound("UPDATE with a subquery", "UPDATE written SET g = g WHERE id IN (SELECT id FROM fresh) AND (<e>) RETURNING id", matching)
	for _, text := range t.spellings() {
		t.deleteUnderLiveQuery(text, matching)
	}
	if !t.nullList { // only policies treat a NULL list as PostgreSQL does
		t.policy(matching)
	}
	t.check()
}

// storedValues compares what each kind of write stores in a column.
func (t *trial) storedValues() {
	column := "v_" + t.symbol
	read, erase := "; SELECT id, "+column+" FROM written", "UPDATE written SET "+column+" = NULL; "
	update := erase + "UPDATE written SET " + column + " = <e>" + read
	out, err := t.run(strings.ReplaceAll(update, "<e>", t.text))
	want := answerOf(t.symbol, out.rows)
	if t.difference == "" {
		t.expect("stored by UPDATE", want, err, postgresAnswer(t.symbol, t.postgres.MustExec(strings.ReplaceAll(update, "<e>", t.text))))
	}
	t.expectBound("stored by UPDATE by key", erase+"UPDATE written SET "+column+" = <e> WHERE id IN "+allIDs+read, want)
	t.expectBound("stored by INSERT SELECT", erase+"INSERT INTO written (id, "+column+") SELECT id, <e> FROM fresh "+
		"ON CONFLICT (id) DO UPDATE SET "+column+" = excluded."+column+read, want)
	t.expectBound("stored by MERGE", erase+"MERGE INTO written USING (SELECT id AS n FROM fresh) q ON id = n "+
		"WHEN MATCHED THEN UPDATE SET "+column+" = <e>"+read, want)
	if _, err := t.run("SELECT " + t.text); err == nil { // the expression is constant
		t.expectBound("stored by INSERT", "INSERT INTO written (id, "+column+") VALUES (0, <e>); "+
			"DELETE FROM written WHERE id = 0 RETURNING id, "+column, answer{"0": want["1"]})
	}
}

// deleteUnderLiveQuery updates all rows and deletes the matching ones, while a live query with the
// same condition is open.
func (t *trial) deleteUnderLiveQuery(text string, matching answer) {
	sub, rows, err := t.subscribe("SELECT id, g FROM written WHERE "+text, t.params...)
	if err == nil {
		defer sub.Close()
	}
	if !refused(err) {
		t.expect("filter of initial rows", liveIDs(rows), err, matching)
	}
	t.exec("UPDATE written SET g = 1 - g")
	out, failed := t.run("DELETE FROM written WHERE "+text+" RETURNING id", t.params...)
	t.expect("DELETE", answerOf(t.symbol, out.rows), failed, matching)
	if err == nil && len(matching) > 0 && !t.t.Failed() {
		rows, err = t.rowsBefore(sub, event.Deleted)
		t.expect("filter of changes", liveIDs(rows), err, matching)
	}
	t.exec("INSERT OR REPLACE INTO written (" + columnNames() + ") SELECT * FROM fresh")
}

func liveIDs(rows []liveRow) answer {
	ids := answer{}
	for _, row := range rows {
		ids.add(string(row["id"]), "")
	}
	return ids
}

func (t *trial) policy(matching answer) {
	if _, err := t.run("ALTER POLICY p ON guarded USING (" + t.text + ")"); err != nil {
		if !refused(err) {
			t.expect("policy", nil, err, matching)
		}
		return
	}
	t.expectPolicy(matching)
}

func (t *trial) expectPolicy(matching answer) {
	t.expectSQL("policy in a scan", "EXECUTE AS USER 'ann' ("+scanIDs+" FROM guarded)", matching)
	t.expectSQL("policy in a key read", "EXECUTE AS USER 'ann' (SELECT id FROM guarded WHERE id IN "+allIDs+")", matching)
	t.expectSQL("policy in UPDATE", "EXECUTE AS USER 'ann' (UPDATE guarded SET g = g WHERE id IN "+allIDs+" RETURNING id)", matching)
}

// check compares the rows that a constraint refuses with those for which its condition is false.
func (t *trial) check() {
	_, err := t.run("ALTER TABLE guarded ADD CONSTRAINT c CHECK (" + t.text + ") NOT VALID")
	if !refused(err) {
		t.expectViolations(err)
	}
}

func (t *trial) expectViolations(err error) {
	violating := answer{}
	for id := range t.want {
		if _, failed := t.run("UPDATE guarded SET g = g WHERE id = " + id); problem.Is(failed, problem.CheckViolation) {
			violating[id] = ""
		} else if failed != nil {
			err = failed
		}
	}
	t.expect("CHECK", violating, err, t.want.where("f"))
	t.exec("ALTER TABLE guarded DROP CONSTRAINT IF EXISTS c")
}

// scanIDs selects id through a window function, so that DuckDB runs the query even if an index fits.
const scanIDs = "SELECT nth_value(id, 1) OVER (PARTITION BY id) AS id"
