package query

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

// extension is a query that gains the column x and then y, in the place of @.
type extension struct{ query, x, y string }

const (
	byKeyAndTime = " OVER (PARTITION BY k ORDER BY ts)"
	byKeyRows    = " OVER (PARTITION BY k ORDER BY ts ROWS "
	nearEvents   = "(SELECT *, ts <= lag(ts)" + byKeyAndTime + " + INTERVAL '4 minutes' AS near FROM e)"
	openedVisits = "SELECT k, opens, max(ts) AS closes, count(*) AS n @ FROM (SELECT *, max(ts) FILTER (WHERE near IS NOT TRUE)" +
		byKeyAndTime + " AS opens FROM " + nearEvents + ") GROUP BY k, opens"
)

var extensions = map[string]extension{
	"sessions":          {openedVisits, "coalesce(sum(v + 1), 0)", "count(DISTINCT v) + min(v) + max(minute(ts))"},
	"finished sessions": {openedVisits + " HAVING max(ts) < now()", "count(v)", "arg_max(v, ts)"},
	"numbered sessions": {
		"SELECT k, s, list(ts ORDER BY ts) AS times @ FROM (SELECT *, sum(CASE WHEN near THEN 0 ELSE 1 END)" + byKeyAndTime +
			" AS s FROM " + nearEvents + ") GROUP BY k, s", "list(v ORDER BY v)", "count(*)",
	},
	"running sum": {"SELECT ts, sum(v)" + byKeyAndTime + " AS s @ FROM e", "count(*)" + byKeyAndTime, "coalesce(lag(v, 2)" + byKeyAndTime + ", k)"},
	"empty carry": {
		"SELECT ts, k, max(v) FILTER (WHERE v > 7)" + byKeyRows + "UNBOUNDED PRECEDING) AS s @ FROM e",
		"count(*)" + byKeyRows + "UNBOUNDED PRECEDING)", "min(v)" + byKeyRows + "2 PRECEDING)",
	},
	"frames": {
		"SELECT ts, k, count(*)" + byKeyAndTime + " AS s, rank()" + byKeyAndTime + " AS place @ FROM e",
		"sum(v) OVER (PARTITION BY k ORDER BY ts RANGE INTERVAL '5 minutes' PRECEDING)", "max(v)" + byKeyRows + "1 PRECEDING)",
	},
	"lead": {"SELECT ts, k, lead(ts)" + byKeyAndTime + " AS s @ FROM e", "lead(v)" + byKeyAndTime, "coalesce(v, 0)"},
	"centered": {
		"SELECT ts, k, count(*)" + byKeyRows + "BETWEEN 1 PRECEDING AND 1 FOLLOWING) AS s @ FROM e",
		"sum(v)" + byKeyRows + "BETWEEN 1 PRECEDING AND 1 FOLLOWING)", "first_value(v)" + byKeyRows + "2 PRECEDING)",
	},
	"lookup": {"SELECT ts, name, s @ FROM (SELECT *, count(*)" + byKeyAndTime + " AS s FROM e) LEFT JOIN names USING (k)", "v", "k + 1"},
	"union": {
		"SELECT " + hourly + " AS h, k, count(*) AS n @ FROM e GROUP BY 1, 2 UNION ALL SELECT date_trunc('minute', ts), -1, count(*) @ FROM e GROUP BY 1",
		"sum(v)", "min(k)",
	},
	"now": {
		"SELECT ts, s @ FROM (SELECT *, count(*)" + byKeyAndTime + " AS s FROM e) WHERE ts > now() - INTERVAL '36500 days'",
		"coalesce(v, 0)", "k + v",
	},
	"hidden time": {
		"SELECT a.k, minute(b.ts) AS m @ FROM e a LEFT JOIN e b ON a.k = b.k AND b.ts > a.ts AND b.ts < a.ts + INTERVAL '5 minutes'",
		"coalesce(a.v, 0)", "coalesce(b.v, 0)",
	},
	"asof": {"SELECT a.k, minute(b.ts) AS m @ FROM e a ASOF LEFT JOIN e b ON a.k = b.k AND a.ts > b.ts", "coalesce(b.v, 0)", "a.v"},
	"top":  {openedVisits + " QUALIFY row_number() OVER (PARTITION BY k ORDER BY n DESC, opens) <= 2", "count(v)", "min(v)"},
}

// statement defines an object with the first n added columns.
func (e extension) statement(object, options string, n int) string {
	added := strings.Join([]string{", " + e.x + " AS x", ", " + e.y + " AS y"}[:n], "")
	return "CREATE OR REPLACE " + object + " WITH (" + options + ") AS " + strings.ReplaceAll(e.query, "@", added) + ";"
}

// writeAround adds events that are out of order, and sometimes late. New keys appear over time.
func (s rollupStack) writeAround(step int) {
	var rows []string
	for range 4 {
		minute := 4*step - s.rng.IntN(16)
		rows = append(rows, fmt.Sprintf("(TIMESTAMPTZ '2026-02-01' + to_minutes(%d), %d, nullif(%d, 0))", minute, s.rng.IntN(3)*(1+step/8), s.rng.IntN(9)))
	}
	s.exec("INSERT INTO e VALUES " + strings.Join(rows, ", "))
}

// expectTwins compares r with a view that was never replaced, and with one that always had all columns.
func (s rollupStack) expectTwins(added ...string) {
	s.Helper()
	old := "SELECT * EXCLUDE (" + strings.Join(added, ", ") + ")"
	s.expectRows(old+" FROM r ORDER BY ALL", s.exec("FROM narrow ORDER BY ALL").lines())
	for _, c := range added {
		s.expectRows(fmt.Sprintf("%s, %s FROM r WHERE %[2]s IS NOT NULL EXCEPT ALL SELECT * EXCLUDE (x, y), %[2]s FROM wide", old, c), "")
	}
	s.expectRows("SELECT count(DISTINCT (rows, errors, late_events)) FROM system.materialized_views WHERE name IN ('r', 'narrow')", "1\n")
}

func (e extension) check(t *testing.T, groups int, options string) {
	t.Parallel()
	s := withRollups(openGroups(t, groups))
	s.rng = seed.Rand(t)
	const view = "MATERIALIZED VIEW "
	s.exec(e.statement(view+"r", "budget = 5"+options, 0) + e.statement(view+"narrow", "budget = 2000"+options, 0) +
		e.statement(view+"wide", "budget = 2000"+options, 2))
	step := 0
	write := func(times int, done *atomic.Bool) {
		for end := step + times; step < end && !done.Load(); step++ {
			s.writeAround(step)
		}
	}
	s.exec("INSERT INTO e VALUES ('2026-01-31 23:00', -2, 1)")
	write(8, new(atomic.Bool))
	s.expire()
	for n := 1; n <= 2; n++ {
		var done atomic.Bool
		var writer sync.WaitGroup
		writer.Go(func() { write(10, &done) })
		_, err := s.run(e.statement(view+"r", "budget = 5"+options, n))
		done.Store(true)
		writer.Wait()
		s.must(err)
		s.exec("UPDATE names SET name = name || 'x'")
		write(4*n, new(atomic.Bool))
		s.expectTwins([]string{"x", "y"}[:n]...)
	}
	s.exec("INSERT INTO e SELECT TIMESTAMPTZ '2026-02-01 09:00' + to_minutes(i), 99, 1 FROM range(2) t(i)")
	s.expectRows("SELECT count(x) > 0, count(y) > 0, count(x) < count(*) FROM r", "true | true | true\n")
}

func TestViewsWithLatenessGainColumns(t *testing.T) {
	for name, e := range extensions {
		t.Run(name, func(t *testing.T) { e.check(t, 1, ", lateness = '10m'") })
	}
}

// Only these views are fed from other Raft groups, because twins could then disagree on what is late.
func TestViewsWithoutLatenessGainColumns(t *testing.T) {
	for name, groups := range map[string]int{"sessions": 3, "lookup": 3, "running sum": 1, "empty carry": 1} {
		t.Run(name, func(t *testing.T) { extensions[name].check(t, groups, "") })
	}
}

func TestSessionsGainColumnsAfterALateEvent(t *testing.T) {
	s, e := openRollups(t), extension{query: openedVisits + " HAVING count(*) > 1", x: "sum(v)"}
	replace := func(n int) {
		s.exec(e.statement("MATERIALIZED VIEW r", "lateness = '10m'", n) + e.statement("QUEUE q", "lateness = '10m'", n))
	}
	insert := func(times ...string) {
		for _, at := range times {
			s.exec("INSERT INTO e VALUES ('2026-02-01 " + at + "', 0, 5)")
		}
	}
	replace(0)
	insert("09:00", "09:01", "12:00", "09:02")
	replace(1)
	insert("12:01", "09:03", "13:00", "13:01", "20:00")
	for _, name := range []string{"r", "q"} {
		s.expectRows("SELECT hour(opens), n, x FROM "+name+" ORDER BY 1", "9 | 2 | NULL\n12 | 2 | NULL\n13 | 2 | 10\n")
	}
	s.exec(e.statement("MATERIALIZED VIEW twin", "lateness = '10m'", 1))
	s.awaitRows("SELECT count(DISTINCT state_entries) FROM system.materialized_views WHERE name IN ('r', 'twin')", "1\n")
	same := e.statement("MATERIALIZED VIEW r", "lateness = '10m'", 1)
	s.expectRefusal(strings.Replace(same, "4 minutes", "5 minutes", 1), "must have the same sources")
	s.expectRefusal(strings.Replace(same, "sum(v)", "sum(k)", 1), "column 5 must stay the same")
}

func TestAddedFunctionMissesFreedRows(t *testing.T) {
	s, e := openRollups(t), extensions["empty carry"]
	s.exec(e.statement("MATERIALIZED VIEW r", "lateness = '1m'", 0) + "INSERT INTO e VALUES ('2026-02-01 01:00', 0, 1), ('2026-02-01 02:00', 1, 1)")
	s.expire()
	s.exec(e.statement("MATERIALIZED VIEW r", "lateness = '1m'", 2))
	s.exec("INSERT INTO e SELECT TIMESTAMPTZ '2026-02-01 03:00' + to_minutes(i), k, 2 + i FROM range(4) a(i), unnest([0, 2]) b(k)")
	s.expectRows("SELECT k, x, y FROM r WHERE minute(ts) IN (1, 3) ORDER BY k, ts", "0 | NULL | NULL\n0 | NULL | 3\n2 | 2 | 2\n2 | 4 | 3\n")
}

func TestExtensionRetractsEarlierRowsAndErrors(t *testing.T) {
	s := openRollups(t)
	const replace = `CREATE OR REPLACE MATERIALIZED VIEW r AS SELECT k, sum(code::INT) OVER (ORDER BY k) AS s %s
		FROM (SELECT * FROM t UNION ALL SELECT k, '0', '0' FROM e WHERE k > 5)`
	s.exec("CREATE TABLE t (k INT PRIMARY KEY, code TEXT, more TEXT); INSERT INTO t VALUES (1, '1', 'bad'), (2, 'bad', '2'), (3, '3', '3');" + fmt.Sprintf(replace, ""))
	s.write(0)
	s.expire()
	s.exec(fmt.Sprintf(replace, ", lag(more::INT) OVER (ORDER BY k) AS x"))
	s.expectRows("SELECT count(*) FROM system.view_errors", "1\n")
	s.exec("DELETE FROM t WHERE k = 1; UPDATE t SET code = '2'")
	s.expectView("VALUES (2, 2, NULL), (3, 4, 2)")
	s.expectRows("SELECT count(*) FROM system.view_errors", "0\n")
}

func TestJoinCannotGainValuesThatChange(t *testing.T) {
	s, e := openRollups(t), extension{query: "SELECT ts, count(*)" + byKeyAndTime + " AS n @ FROM e JOIN names USING (k)", x: "name"}
	s.exec(e.statement("MATERIALIZED VIEW r", "budget = 2000", 0))
	s.write(0)
	s.expire()
	s.expectRefusal(e.statement("MATERIALIZED VIEW r", "budget = 2000", 1), "has not stored the new values")
}
