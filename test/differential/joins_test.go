package differential

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/seed"
)

// TestRandomJoins compares random queries on keys and indexes with PostgreSQL, outside a transaction
// and within one that has changed the tables.
func TestRandomJoins(t *testing.T) {
	t.Parallel()
	g := &queryMaker{Rand: seed.Rand(t)}
	postgres, kalam := pgtest.Start(t).Connect(t), startShortServer(t, 3).connect()
	both := func(sql string) {
		postgres.MustExec(sql)
		kalam.MustExec(sql)
	}
	postgres.MustExec("SET jit = off")
	both(`CREATE TABLE t0 (k int PRIMARY KEY, a int, b bigint); CREATE TABLE t1 (k bigint, a int, b int, PRIMARY KEY (a, k));
		CREATE TABLE t2 (k int NOT NULL, a smallint NOT NULL, b int, UNIQUE (k, a));
		CREATE INDEX ON t0 (a, b); CREATE INDEX ON t1 (b); CREATE INDEX ON t1 ((k + 1)); CREATE UNIQUE INDEX ON t0 ((k + 1));
		CREATE VIEW t3 AS SELECT t0.k, t1.a, t1.b FROM t0 LEFT JOIN t1 ON t1.a = t0.a AND t1.k > 3`)
	short, count := 0, seed.Count(t, 600)
	for i := range count {
		switch i % 100 {
		case 0:
			both("COMMIT")
			both("BEGIN")
			both(g.changes())
		case 50:
			both("COMMIT")
		}
		sql := g.query(2, nil, true)
		want, err := postgres.Exec(sql)
		if err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
		if got := exactResult(kalam.Exec(sql)); got != exactResult(want, nil) {
			t.Fatalf("%s\n got %s\nwant %s\n%s", sql, got, exactResult(want, nil), exactResult(kalam.Exec("EXPLAIN "+sql)))
		}
		if plan := exactResult(kalam.Exec("EXPLAIN " + sql)); !strings.Contains(plan, "DuckDB") {
			short++
		} else {
			t.Logf("%s\n%.300s", sql, plan)
		}
	}
	if short < count*9/10 {
		t.Errorf("only %d of %d queries ran without DuckDB", short, count)
	}
}

// queryMaker makes queries with the integer columns k, a and b.
type queryMaker struct {
	*rand.Rand
	aliases int
}

func (g *queryMaker) pick(from ...string) string { return from[g.IntN(len(from))] }

func (g *queryMaker) number() string { return strconv.Itoa(g.IntN(7)) }

func (g *queryMaker) changes() (sql string) {
	for table := range 3 {
		sql += fmt.Sprintf("DELETE FROM t%d WHERE k %% 2 = %d; UPDATE t%[1]d SET b = 6 - b WHERE k > 3;", table, g.IntN(2))
		for range 6 {
			a := g.number()
			if table == 0 {
				a = g.pick(a, a, "NULL")
			}
			sql += fmt.Sprintf("INSERT INTO t%d VALUES (%s, %s, %s) ON CONFLICT DO NOTHING;", table, g.number(), a, g.pick(g.number(), g.number(), "NULL"))
		}
	}
	return sql
}

func (g *queryMaker) column(tables []string) string {
	return g.pick(tables...) + "." + g.pick("k", "a", "b")
}

func (g *queryMaker) condition(depth int, own, outer []string) string {
	all := slices.Concat(own, outer)
	x, y := g.column(own), g.pick(g.number(), g.column(all), g.column(all), "coalesce("+g.column(all)+", 1)")
	switch n := g.IntN(14); {
	case n < 3:
		return "(" + g.condition(depth, own, outer) + g.pick(" AND ", " OR ") + g.condition(0, own, outer) + ")"
	case n == 3:
		return x + g.pick(" IS NULL", " IS NOT NULL", " + 1 = "+y, " IN (2, "+y+")", " BETWEEN 1 AND "+y)
	case n < 7:
		return x + g.pick(" < ", " <= ", " > ", " >= ", " <> ") + y
	case n == 7 && depth > 0:
		return g.pick("", "", "NOT ") + "EXISTS (" + g.query(depth-1, all, false) + ")"
	case n == 8 && depth > 0:
		return x + g.pick(" IN", " IN", " NOT IN", " > ALL") + " (SELECT a FROM (" + g.query(depth-1, all[:g.IntN(2)], false) + ") s)"
	}
	return x + " = " + y
}

func (g *queryMaker) from(depth int, outer []string) (sql string, tables []string) {
	for i := range 1 + g.IntN(min(depth, 1)+2) {
		g.aliases++
		alias, item, kind := fmt.Sprint("r", g.aliases), g.pick("t0", "t1", "t2", "t3"), g.pick("", "", "LEFT", "LEFT", "RIGHT", "FULL")
		if depth > 0 && g.IntN(4) == 0 {
			item = "(" + g.query(depth-1, nil, false) + ")"
		} else if depth > 0 && (kind == "" || kind == "LEFT") && g.IntN(5) == 0 {
			item = "LATERAL (" + g.query(depth-1, slices.Concat(tables, outer), false) + ")"
		}
		if i == 0 {
			sql = item + " " + alias
		} else if sql += " " + kind + " JOIN " + item + " " + alias + " ON "; kind == "FULL" || g.IntN(2) == 0 {
			sql += g.column(tables) + " = " + g.column([]string{alias})
		} else {
			sql += g.condition(0, []string{alias}, tables)
		}
		tables = append(tables, alias)
	}
	return sql, tables
}

// query returns a query whose rows are determined, and with sorted also their order.
func (g *queryMaker) query(depth int, outer []string, sorted bool) string {
	from, tables := g.from(depth, outer)
	for _, word := range []string{" WHERE ", " AND "}[:g.IntN(3)] {
		from += word + g.condition(depth, tables, outer)
	}
	k, a, b, head := g.column(tables), g.column(tables), g.column(tables), "SELECT "
	switch n := g.IntN(10); {
	case n == 0:
		head += "DISTINCT "
	case n == 1:
		b, from = "count("+g.pick("*", b, "DISTINCT "+b)+")", from+" GROUP BY 1, 2"+g.pick("", " HAVING max("+b+") > 1")
	case n == 2:
		k, a, b = "min("+k+")", "max("+k+")", g.pick("max("+k+")", "sum("+b+")::bigint")
	case n == 3 && depth > 0:
		b = "(SELECT max(b) FROM (" + g.query(depth-1, tables, false) + ") s)"
	case n == 4 && depth > 0:
		from += g.pick(" UNION", " UNION", " EXCEPT", " INTERSECT") + g.pick("", " ALL") + " (" + g.query(depth-1, outer, false) + ")"
	case n == 5:
		a = g.pick("3", "coalesce("+a+", 2)", g.column(slices.Concat(tables, outer)))
	}
	sql := head + k + " AS k, " + a + " AS a, " + b + " AS b FROM " + from
	if sorted || g.IntN(4) == 0 {
		direction := func() string { return g.pick("", "", " DESC", " NULLS FIRST", " DESC NULLS LAST") }
		sql += " ORDER BY 1" + direction() + ", 2" + direction() + ", 3" + direction() + g.pick("", " LIMIT 1", " LIMIT 5", " LIMIT 3 OFFSET 2")
	}
	return sql
}
