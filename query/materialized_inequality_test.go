package query

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// solvedViews are views of the table t, whose rows turn near solvedTimes.
type solvedViews struct {
	timedStack
	run     func(sql string) (reply, error)
	queries []string
}

// solvedTimes include the ends of months, and both changes of the offset in Berlin.
var solvedTimes = []string{
	"2027-01-31 12:00", "2027-02-28 12:00", "2027-03-01 00:00", "2027-03-28 01:00", "2027-03-29 00:00", "2027-03-29 03:00",
	"2027-03-30 12:00", "2027-03-31 21:00", "2027-04-01 03:00", "2027-10-31 00:30", "2027-10-31 01:00",
}

// openSolved uses PostgreSQL's dialect if there is a zone.
func openSolved(t *testing.T, zone string) *solvedViews {
	s := &solvedViews{timedStack: openTimed(t)}
	session := s.OpenSession()
	t.Cleanup(func() { session.Close(as("root")) })
	s.run = func(sql string) (reply, error) {
		var c collect
		if err := session.Run(as("root"), Request{SQL: sql, Postgres: zone != ""}, &c); err != nil {
			return reply{}, err
		}
		return c.results[0], nil
	}
	s.exec(`CREATE TABLE t (id BIGINT PRIMARY KEY DEFAULT snowflake_id(), ts TIMESTAMPTZ, ttl INTERVAL, n INT, ms BIGINT, f DOUBLE) WITH (partitions = 1);
		INSERT INTO t (ts, ttl, n, ms, f) VALUES (NULL, '1 day', 1, NULL, NULL), ('2027-01-01', NULL, NULL, 0, 'NaN'),
			('250000-01-01', '1000 years', 9999, 9223372036854775807, 'Infinity'), ('0001-01-01', '2026 years 2 months', -9999, -1, '-Infinity')`)
	for _, at := range solvedTimes {
		s.exec(fmt.Sprintf(`INSERT INTO t (ts, ttl, n, ms, f)
			SELECT at - ttl, ttl, n, epoch_ms(at) - n, epoch(at) + n / 1e6 FROM (SELECT TIMESTAMPTZ '%s' AS at),
			(VALUES (INTERVAL '0 days', 0), ('1 day', 1), ('7 days', 7), ('1 month', 1), ('1 month 3 hours', -1), ('-1 month -3 hours', 500),
				('1 month -3 hours', 0), ('30 days', 30), ('-1 month', 2), ('1 year', 1000)) v(ttl, n)`, at))
	}
	if zone != "" {
		s.result("SET timezone = '" + zone + "'")
	}
	return s
}

func (s *solvedViews) result(sql string) string {
	s.Helper()
	r, err := s.run(sql)
	if err != nil {
		s.Fatalf("%s: %v", sql, err)
	}
	return sortedLines(r)
}

// define creates a view for each condition. A ? takes turns among the four inequalities.
func (s *solvedViews) define(conditions ...string) {
	for _, c := range conditions {
		if !strings.HasPrefix(c, "SELECT") {
			c = "SELECT id FROM t WHERE " + c
		}
		for _, op := range []string{"<", "<=", ">", ">="}[:1+3*min(1, strings.Count(c, "?"))] {
			q := strings.ReplaceAll(c, "?", op)
			if _, err := s.run(fmt.Sprintf("CREATE MATERIALIZED VIEW m%d WITH (partitions = 1) AS %s", len(s.queries), q)); err != nil {
				s.Errorf("%s: %v", q, err)
				continue
			}
			s.queries = append(s.queries, q)
		}
	}
}

// follow compares the views with their queries around each of solvedTimes.
func (s *solvedViews) follow() {
	var differences []string
	for i, q := range s.queries {
		differences = append(differences, fmt.Sprintf("SELECT %d AS query, 1 AS weight, id FROM m%[1]d UNION ALL SELECT %[1]d, -1, id FROM (%s) q", i, q))
	}
	compare := "SELECT DISTINCT query FROM (" + strings.Join(differences, " UNION ALL ") + ") d GROUP BY query, id HAVING sum(weight) <> 0"
	for _, text := range solvedTimes {
		at, err := time.Parse("2006-01-02 15:04", text)
		s.must(err)
		for _, micros := range []int{-500_000, -500, -1, 0, 1} {
			s.pass(at.Add(time.Duration(micros) * time.Microsecond).Sub(s.manual.Now()))
			for number := range strings.FieldsSeq(s.result(compare)) {
				i, _ := strconv.Atoi(number)
				s.Errorf("at %s, the view differs from %s", s.manual.Now(), s.queries[i])
			}
			if s.Failed() {
				return
			}
		}
	}
	s.exec("DELETE FROM t")
	s.pass(0)
	s.expectRows("SELECT name FROM system.materialized_views WHERE rows > 0 OR state_entries > 0", "")
}

var solvedInBothDialects = []string{
	"ts ? now() - ttl", "now() + ttl ? ts", "ts ? now() - n * INTERVAL '1 day'", "ts < now() - INTERVAL '1 month' * n",
	"ts::TIMESTAMP <= localtimestamp - ttl - INTERVAL '3 hours'", "ts BETWEEN now() - ttl AND now()", "n = 7 OR ts > now() - ttl",
	"ts < now() - INTERVAL '1 month' - n * INTERVAL '1 hour'", "SELECT CASE ts < now() - ttl WHEN true THEN id WHEN false THEN -id END AS id FROM t",
	"age(now(), ts) ? INTERVAL '1 month'", "INTERVAL '7 days' ? age(now(), ts)", "age(ts, now()) ? INTERVAL '1 month'",
	"age(now(), ts) > INTERVAL '1 year'", "age(now(), ts) >= INTERVAL '29 days'", "age(ts) > INTERVAL '1 month'",
	"ms ? extract(epoch FROM now()) * 1000", "(extract(epoch FROM now()) * 1000)::BIGINT - 7 ? ms", "f ? extract(epoch FROM now())",
	"f >= floor(extract(epoch FROM now() - INTERVAL '1 day')) + 86400", "ms / 1000 = extract(epoch FROM now())::INT",
	"ms - (1000 * date_part('epoch', now()))::BIGINT ? n", "round(date_part('epoch', now())) > f",
	"SELECT n AS id FROM t GROUP BY n HAVING max(ms) > extract(epoch FROM now()) * 1000",
	"(ms <= extract(epoch FROM now()) * 1000) IS NULL", "NOT ms <= extract(epoch FROM now()) * 1000",
}

func TestSolvedInequalities(t *testing.T) {
	suite.Long(t)
	t.Run("Kalam", func(t *testing.T) {
		s := openSolved(t, "")
		s.exec("INSERT INTO t (ts, ttl, n) VALUES ('infinity', '1 month', 1), ('-infinity', '1 day', 1), ('infinity', NULL, NULL)")
		s.define(solvedInBothDialects...)
		s.define("ms ? epoch_ms(now())", "epoch(now()) - 1 > f", "ms // 1000 < epoch_ms(now()) // 1000", "ts < now() - to_days(n)",
			"age(localtimestamp, ts::TIMESTAMP) > INTERVAL '1 month'", "f::REAL < epoch_ms(now()) // 1000")
		s.follow()
	})
	t.Run("UTC", func(t *testing.T) {
		s := openSolved(t, "UTC")
		s.define(solvedInBothDialects...)
		s.define("now() - ts ? ttl", "ts - now() < INTERVAL '1 day'", "extract(epoch FROM now() - ts) / 86400 >= n")
		s.define("ts < now() - make_interval(days => n)", "ts < now() - (n || ' days')::interval")
		s.follow()
	})
	t.Run("Berlin", func(t *testing.T) {
		s := openSolved(t, "Europe/Berlin")
		s.define("ts ? now() - n * INTERVAL '24 hours'", "ts < now() - make_interval(mins => n)", "ts::timestamp ? localtimestamp - ttl",
			"age(now(), ts) ? INTERVAL '1 month'", "age(now(), ts) ? INTERVAL '7 days'", "ms > extract(epoch FROM now() - INTERVAL '1 day') * 1000")
		s.follow()
	})
}

// TestUnsolvedInequalities has conditions for which one turning point would be wrong.
func TestUnsolvedInequalities(t *testing.T) {
	s := openSolved(t, "")
	for _, condition := range []string{
		"ms > epoch_ms(now()) % 1000", "ms > epoch_ms(now()) * n", "f > 1 / epoch(now())", "ms > epoch_ms(now() - ttl)",
		"ms::TEXT > epoch_ms(now())::TEXT", "ts < now() - ttl - ttl", "age(now(), ts) > ttl",
		"ts < pg_add_interval_in_zone('Europe/Berlin', now(), n * INTERVAL '1 day')",
		"pg_age_in_zone('Europe/Berlin', now(), ts) > INTERVAL '1 hour'",
	} {
		if _, err := s.run("CREATE MATERIALIZED VIEW v AS SELECT id FROM t WHERE " + condition); err == nil || !strings.Contains(err.Error(), "the current time can only") {
			t.Fatalf("%s: %v", condition, err)
		}
	}
	if _, err := s.run("CREATE QUEUE q AS SELECT id FROM t WHERE ts < now() - ttl"); err == nil {
		t.Error("a queue repeats its jobs every day")
	}
	const keyed = "SELECT id FROM t WHERE ts < now() - n * INTERVAL '1 day' AND ms < epoch_ms(now()) AND age(now(), ts) > INTERVAL '7 days'"
	s.exec("CREATE QUEUE q AS " + keyed + "; CREATE MATERIALIZED VIEW v (PRIMARY KEY (id)) AS " + keyed)
}

// TestReplacingABisection makes the nodes compare two plans whose projections each read an aggregate several times.
func TestReplacingABisection(t *testing.T) {
	s := openTimed(t)
	const view = "MATERIALIZED VIEW v AS SELECT k%s FROM t GROUP BY k HAVING epoch_ms(now()) - max(ms) > %d"
	s.exec("CREATE TABLE t (k INT PRIMARY KEY, ms BIGINT); INSERT INTO t VALUES (1, epoch_ms(now()) - 1500), (2, epoch_ms(now()))")
	s.exec("CREATE " + fmt.Sprintf(view, "", 2000))
	s.exec("CREATE OR REPLACE " + fmt.Sprintf(view, ", count(*) AS n", 1000))
	s.expectRows("SELECT * FROM v", "1 | 1\n")
}

func TestBisectionAwaitsAllNodes(t *testing.T) {
	s := (&stack{TB: t, dir: t.TempDir(), fs: vfs.NewCrashableMem(), version: feature.Conversions - 1}).start(1)
	s.exec(`CREATE TABLE t (ms BIGINT PRIMARY KEY, ts TIMESTAMPTZ, ttl INTERVAL);
		CREATE MATERIALIZED VIEW expired AS SELECT ms FROM t WHERE ts < now() - ttl`)
	if _, err := s.run("CREATE MATERIALIZED VIEW v AS SELECT ms FROM t WHERE ms > epoch_ms(now())"); err == nil {
		t.Error("nodes of an earlier release got a bisection")
	}
}
