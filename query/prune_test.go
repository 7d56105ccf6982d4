package query

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// prunedColumn is a column of every ordered type, with values that lie apart, are equal in other
// spellings, or have an order that is easily got wrong.
type prunedColumn struct {
	name, typ string
	values    []string // as literals
}

func prunedColumns() []prunedColumn {
	return []prunedColumn{
		{"i", "INTEGER", []string{"-7", "0", "3", "4", "100", "2147483647", "'3'"}},
		{"b", "BIGINT", []string{"-9223372036854775807", "0", "5", "9007199254740993", "5.0"}},
		{"d", "DECIMAL(12,2)", []string{"-1.50", "0", "0.01", "2.5", "1000000000.25", "2.505"}},
		{"w", "DECIMAL(30,3)", []string{"-12345678901234567890.5", "0", "1.001", "12345678901234567890.5"}},
		{"f", "DOUBLE", []string{"'-inf'", "-0.5", "'-0'", "0", "0.1", "1e300", "'inf'", "'nan'"}},
		{"r", "REAL", []string{"-0.5", "0.1", "0.5", "'nan'", "16777217"}},
		{"t", "TEXT", []string{"''", "'A'", "'a'", "'ab'", "'a%'", "'b'", "'é'", "'z'", "repeat('z', 300)", "'10'", "'9'"}},
		{"x", "BLOB", []string{"X''", "X'00'", "X'00ff'", "X'ff'"}},
		{"o", "BOOLEAN", []string{"true", "false"}},
		{"n", "DATE", []string{"'1969-12-31'", "'2024-02-29'", "'2024-03-01'", "DATE '2030-01-01'"}},
		{"h", "TIME", []string{"'00:00:00'", "'12:30:00'", "'23:59:59.999999'"}},
		{"s", "TIMESTAMP", []string{"'1960-01-01'", "'2024-02-29 12:00:00'", "TIMESTAMP '2024-03-01 00:00:00'", "'2024-03-01 00:00:00.000001'"}},
		{"z", "TIMESTAMPTZ", []string{"'1960-01-01'", "'2024-02-29 12:00:00+02'", "'2024-02-29 10:00:00+00'"}},
		{"u", "UUID", []string{"'00000000-0000-0000-0000-000000000001'", "'7fffffff-0000-0000-0000-000000000000'", "'80000000-0000-0000-0000-000000000000'"}},
	}
}

// pruneRig compares a query over a table of many small files, most of which its condition rules
// out, with the same over a subquery, which is not pruned.
type pruneRig struct {
	*stack
	*rand.Rand
	columns []prunedColumn
}

func (r *pruneRig) value(c prunedColumn) string {
	if r.IntN(8) == 0 {
		return "NULL"
	}
	return c.values[r.IntN(len(c.values))]
}

// rows writes a few rows whose values are alike, so that a file of them has narrow bounds.
func (r *pruneRig) rows(first int) {
	base := make([]string, len(r.columns))
	for i, c := range r.columns {
		base[i] = r.value(c)
	}
	var rows []string
	for k := range 1 + r.IntN(4) {
		row := []string{strconv.Itoa(first + k)}
		for i, c := range r.columns {
			v := base[i]
			if r.IntN(6) == 0 {
				v = r.value(c)
			}
			row = append(row, "CAST("+v+" AS "+c.typ+")")
		}
		rows = append(rows, "("+strings.Join(row, ", ")+")")
	}
	r.exec("INSERT INTO p SELECT * FROM (VALUES " + strings.Join(rows, ", ") + ") ON CONFLICT DO NOTHING")
}

// condition returns a comparison of a column, named with a qualifier that may be empty.
func (r *pruneRig) condition(qualifier string) string {
	c := r.columns[r.IntN(len(r.columns))]
	name := qualifier + c.name
	literal := func() string {
		v := c.values[r.IntN(len(c.values))]
		if r.IntN(4) == 0 {
			return "CAST(" + v + " AS " + c.typ + ")"
		}
		return v
	}
	ops := []string{"=", "<", "<=", ">", ">=", "<>"}
	switch r.IntN(8) {
	case 0:
		return name + " IN (" + literal() + ", " + literal() + ")"
	case 1:
		return name + " BETWEEN " + literal() + " AND " + literal()
	case 2:
		return literal() + " " + ops[r.IntN(len(ops))] + " " + name
	case 3:
		if c.typ == "TEXT" {
			return name + " LIKE " + []string{"'a%'", "'a_'", "'%z'", "'A'", "''", "'é%'"}[r.IntN(6)]
		}
		return name + " IS NULL"
	case 4:
		return "(" + name + " = " + literal() + " OR " + qualifier + "k < " + strconv.Itoa(r.IntN(60)) + ")"
	case 5:
		return qualifier + "k " + ops[r.IntN(len(ops))] + " " + strconv.Itoa(r.IntN(60))
	}
	return name + " " + ops[r.IntN(len(ops))] + " " + literal()
}

// query returns a query with a place for what p is read from, twice.
func (r *pruneRig) query() string {
	where := func(qualifier string) string {
		all := []string{r.condition(qualifier)}
		for range r.IntN(3) {
			all = append(all, r.condition(qualifier))
		}
		return strings.Join(all, " AND ")
	}
	switch r.IntN(7) {
	case 0:
		return "SELECT a.k, b.k FROM %s AS a JOIN %s AS b ON a.i = b.i WHERE " + where("a.") + " AND " + where("b.")
	case 1:
		join := []string{"LEFT", "RIGHT", "FULL"}[r.IntN(3)]
		return "SELECT a.k, b.k FROM %s AS a " + join + " JOIN %s AS b ON a.k = b.k + 1 WHERE " + where("b.")
	case 2:
		return "SELECT a.k, b.k FROM %s AS a ASOF JOIN %s AS b ON a.k >= b.k WHERE " + where("b.")
	case 3:
		return "SELECT count(*) FROM %s AS a WHERE EXISTS (SELECT 1 FROM %s AS b WHERE b.k = a.k AND " + where("b.") + ")"
	case 4:
		return "WITH q AS (SELECT k, _offset FROM %s AS a WHERE " + where("") + ") SELECT * FROM q UNION ALL SELECT k, 0 FROM %s AS b WHERE " + where("")
	}
	return "SELECT *, (SELECT count(*) FROM %s AS b WHERE " + where("b.") + ") AS others FROM %s AS a WHERE " + where("")
}

var filesRead = regexp.MustCompile(`default\.p: (\d+) of (\d+) data files`)

// TestPruningLosesNoRow asks random queries over many data files with random rows, some of which
// were replaced or deleted since.
func TestPruningLosesNoRow(t *testing.T) {
	suite.Exhaustive(t)
	s := openStack(t)
	s.reads.OnlyDuckDB = true
	f := s.withFlusher()
	r := &pruneRig{stack: s, Rand: seed.Rand(t), columns: prunedColumns()}
	defs := []string{"k INTEGER PRIMARY KEY"}
	for _, c := range r.columns {
		defs = append(defs, c.name+" "+c.typ)
	}
	s.exec("CREATE TABLE p (" + strings.Join(defs, ", ") + ") WITH (partitions = 1)")
	for i := range 15 {
		r.rows(i * 4)
		s.flushTable(f, "p")
		if i == 7 {
			s.exec("ALTER TABLE p ALTER COLUMN i TYPE BIGINT, ALTER COLUMN r TYPE DOUBLE, ALTER COLUMN d TYPE DECIMAL(14,4), ADD COLUMN later INTEGER DEFAULT 3")
			r.columns = append(r.columns, prunedColumn{"later", "INTEGER", []string{"3", "4"}})
		}
	}
	for range 6 {
		s.exec("DELETE FROM p WHERE k = " + strconv.Itoa(r.IntN(60)))
		s.exec("UPDATE p SET i = 3, t = 'b' WHERE k = " + strconv.Itoa(r.IntN(60)))
	}
	pruned := 0
	for range 150 {
		text := r.query()
		got, err := s.run(fmt.Sprintf(text, "p", "p"))
		want, unpruned := s.run(fmt.Sprintf(text, "(SELECT *, _offset FROM p)", "(SELECT *, _offset FROM p)"))
		if strings.HasPrefix(text, "SELECT *") {
			want, unpruned = s.run(fmt.Sprintf(text, "(SELECT * FROM p)", "(SELECT * FROM p)"))
		}
		if err != nil || unpruned != nil {
			if err == nil != (unpruned == nil) {
				t.Fatalf("%s\npruned: %v\nunpruned: %v", text, err, unpruned)
			}
			continue
		}
		if a, b := sortedLines(got[0]), sortedLines(want[0]); a != b {
			t.Fatalf("%s\npruned:\n%s\nunpruned:\n%s", text, a, b)
		}
		for _, m := range filesRead.FindAllStringSubmatch(s.exec("EXPLAIN "+fmt.Sprintf(text, "p", "p")).lines(), -1) {
			if m[1] != m[2] {
				pruned++
				break
			}
		}
	}
	if pruned < 20 {
		t.Errorf("only %d queries have left files out", pruned)
	}
}

func sortedLines(r reply) string {
	lines := strings.Split(r.lines(), "\n")
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// TestColumnsNamedLikeTheTime compares with columns that have the names of functions.
func TestColumnsNamedLikeTheTime(t *testing.T) {
	s := openStack(t)
	s.reads.OnlyDuckDB = true
	f := s.withFlusher()
	s.exec("CREATE TABLE p (k INTEGER PRIMARY KEY, ts TIMESTAMPTZ, now TIMESTAMPTZ, today DATE, \"current_date\" DATE); " +
		"INSERT INTO p VALUES (1, '2024-01-02', '2024-01-01', '2024-01-01', '2024-01-01')")
	s.flushTable(f, "p")
	for _, name := range []string{"now", "today", "current_date", `"current_date"`} {
		if got := s.exec("SELECT sum(k) FROM p WHERE ts > " + name).lines(); got != "1\n" {
			t.Errorf("a column %s: %s", name, got)
		}
	}
}

// TestExplainTellsOfFilesLeftOut: through plans of the cache, whose literals change, parameters,
// views and the rows of one user.
func TestExplainTellsOfFilesLeftOut(t *testing.T) {
	s := openStack(t)
	s.reads.OnlyDuckDB = true
	f := s.withFlusher()
	s.exec("CREATE TABLE p (k INTEGER PRIMARY KEY, day DATE, ts TIMESTAMPTZ) WITH (partitions = 1); CREATE VIEW new AS SELECT * FROM p WHERE day >= '2024-01-03'")
	s.exec("CREATE TABLE u (id INTEGER PRIMARY KEY, n INTEGER) WITH (type = 'user', partitions = 1)")
	for i := range 4 {
		s.exec(fmt.Sprintf("INSERT INTO p SELECT %d + i, DATE '2024-01-01' + %d, TIMESTAMPTZ '2026-03-01 12:00:00+00' - INTERVAL '%d hours' FROM range(10) AS t(i)", i*10, i, i*10))
		s.must(s.Run(as(fmt.Sprint("user", i)), Request{SQL: "INSERT INTO u VALUES (1, 1), (2, 2)"}, &collect{}))
		s.flushTable(f, "p")
		s.flushTable(f, "u")
	}
	for _, tt := range []struct{ user, sql, want string }{
		{"root", "SELECT count(*) FROM p WHERE day = '2024-01-02' GROUP BY ALL", "default.p: 1 of 4 data files, 1 of 4 row groups"},
		{"root", "SELECT count(*) FROM p WHERE day = '2024-01-09' GROUP BY ALL", "default.p: 0 of 4 data files, 0 of 4 row groups"},
		{"root", "SELECT max(k) FROM p WHERE k BETWEEN 8 AND 12", "default.p: 2 of 4 data files, 2 of 4 row groups"},
		{"root", "SELECT sum(k) FROM p WHERE day <= DATE '2024-01-02' AND k > 9", "default.p: 1 of 4 data files, 1 of 4 row groups"},
		{"root", "SELECT sum(k) FROM p WHERE ts > now() - INTERVAL '1 day'", "default.p: 3 of 4 data files, 3 of 4 row groups"},
		{"root", "SELECT sum(k) FROM p WHERE current_date - INTERVAL '26 hours' <= ts", "default.p: 4 of 4 data files, 4 of 4 row groups"},
		{"root", "SELECT sum(k) FROM p WHERE ts < now() - INTERVAL '1 day'", "default.p: 1 of 4 data files, 1 of 4 row groups"},
		{"root", "SELECT sum(k) FROM p WHERE now() = ts", "default.p: 1 of 4 data files, 1 of 4 row groups"},
		{"root", "SELECT sum(k) FROM p", "default.p: 4 of 4 data files, 4 of 4 row groups"},
		{"root", "SELECT sum(k) FROM new", "default.p: 2 of 4 data files, 2 of 4 row groups"},
		{"root", "SELECT sum(n) FROM u", "default.u: 4 of 4 data files, 4 of 4 row groups"},
		// the plan would tell about those of others
		{"user2", "SELECT sum(n) FROM u", "plan | shown to those who see all rows of the tables"},
	} {
		for _, word := range []string{"EXPLAIN ", "EXPLAIN ANALYZE "} {
			var c collect
			s.must(s.Run(as(tt.user), Request{SQL: word + tt.sql}, &c))
			if got := c.results[0].lines(); !strings.Contains(got, tt.want) {
				t.Errorf("%s%s: no %q in\n%s", word, tt.sql, tt.want, got)
			}
		}
	}
	for i := range 4 {
		sql := fmt.Sprintf("SELECT count(*), min(k) FROM p WHERE day = '2024-01-0%d' GROUP BY ALL", i+1)
		if got := s.exec(sql); got.lines() != fmt.Sprintf("10 | %d\n", i*10) || i > 0 && got.summary.PlanCache != "hit" {
			t.Errorf("%s: %s, plan cache %s", sql, got.lines(), got.summary.PlanCache)
		}
		if got := s.exec("SELECT count(*) FROM p WHERE k >= $1 GROUP BY ALL", integerParam(i*10)).lines(); got != fmt.Sprintf("%d\n", 40-i*10) {
			t.Errorf("parameter %d: %s", i*10, got)
		}
	}
}
