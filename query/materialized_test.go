package query

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// withSystemClock replaces the engine by one in which time passes.
func (s *stack) withSystemClock() *stack {
	o := s.Options
	o.Clock = clock.System{}
	s.must(s.Close())
	var err error
	s.Engine, err = New(o)
	s.must(err)
	return s
}

func (s *stack) expectRows(sql, want string) {
	s.Helper()
	if got := s.exec(sql).lines(); got != want {
		s.Fatalf("%s returns\n%swant\n%s", sql, got, want)
	}
}

func (s *stack) awaitRows(sql, want string) {
	s.Helper()
	s.eventually(func() bool { return s.exec(sql).lines() == want })
}

func TestViewChangesInTheEntryOfTheWrite(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY); CREATE MATERIALIZED VIEW n AS SELECT count(*) AS n FROM t; CREATE MATERIALIZED VIEW twice AS SELECT 2 * n AS n FROM n")
	at := s.exec("INSERT INTO t SELECT * FROM range(5000)").summary.Position
	s.expectRows(fmt.Sprintf("SELECT n FROM twice AS OF POSITION '%s'", at), "10000\n")
}

// TestReadersNeverSeeAPartialResult has views that need many entries for each transaction.
func TestReadersNeverSeeAPartialResult(t *testing.T) {
	suite.Long(t)
	for _, groups := range []int{1, 3} {
		s := openGroups(t, groups)
		s.exec(`CREATE TABLE one (id INT PRIMARY KEY); CREATE TABLE t (id INT PRIMARY KEY, n INT);
			INSERT INTO one VALUES (1); INSERT INTO t SELECT i, 0 FROM range(60) r(i);
			CREATE MATERIALIZED VIEW slow WITH (budget = 8) AS SELECT t.id, n FROM one, t;
			CREATE MATERIALIZED VIEW diamond AS SELECT t.id FROM t JOIN slow USING (id) WHERE t.n <> slow.n`)
		var writer sync.WaitGroup
		writer.Go(func() {
			for range 5 {
				s.exec("UPDATE t SET n = n + 1; SELECT count(*) FROM slow")
			}
		})
		for s.exec("SELECT min(n) FROM slow").lines() != "5\n" {
			s.expectRows("SELECT count(*), count(DISTINCT n) FROM slow", "60 | 1\n")
		}
		writer.Wait()
		s.expectRows("SELECT count(*) FROM diamond", "0\n")
		if groups == 1 { // another group cannot tell that slow is behind t
			s.expectRows(`SELECT count(*) FROM system.segments WHERE "table" = 'diamond' AND end_offset > 0`, "0\n")
		}
	}
}

// TestBacklogDoesNotStopAView sends a reader more joined rows than stop a plan of version 1.
func TestBacklogDoesNotStopAView(t *testing.T) {
	s := openStack(t).withSystemClock()
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY); CREATE MATERIALIZED VIEW pairs AS SELECT a.id AS a, b.id AS b FROM t a, t b;
		CREATE MATERIALIZED VIEW reader WITH (budget = 1) AS SELECT count(*) AS n FROM pairs WHERE a = b;
		INSERT INTO t SELECT * FROM range(73)`)
	s.expectRows("SELECT n FROM reader", "73\n")
}

func TestRebuildUpgradesAPlan(t *testing.T) {
	s := openAt(t, 1, vfs.NewMem(), feature.Safeguards)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 1), (2, 1);
		CREATE MATERIALIZED VIEW kept AS SELECT n FROM t; CREATE MATERIALIZED VIEW refreshed AS SELECT n FROM t;
		CREATE MATERIALIZED VIEW replaced AS SELECT n FROM t; REFRESH MATERIALIZED VIEW kept`)
	const rows = "SELECT _key, _offset FROM refreshed UNION ALL SELECT _key, _offset FROM replaced ORDER BY 1"
	before := s.exec(rows).lines()
	s.must(s.features.Activate(feature.Latest))
	s.expectRows("REFRESH MATERIALIZED VIEW refreshed; CREATE OR REPLACE MATERIALIZED VIEW replaced AS SELECT n FROM t; "+rows, before)
	for _, view := range s.state.Catalog().DerivedTables() {
		status, err := s.state.Readiness().ViewStatus(view, view.Derived.Active)
		if err != nil || status.Extended() != (view.Name != "kept") {
			t.Errorf("%s has version 2: %t, %v", view.Name, status.Extended(), err)
		}
	}
}

func TestViewOfVersion1StopsIfItFallsTooFarBehind(t *testing.T) {
	s := openAt(t, 1, vfs.NewMem(), feature.Safeguards)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY); CREATE MATERIALIZED VIEW n WITH (budget = 1) AS SELECT count(*) AS n FROM t")
	s.exec("CREATE MATERIALIZED VIEW reader AS SELECT n FROM n; INSERT INTO t SELECT * FROM range(6000)")
	if _, err := s.run("SELECT * FROM n"); !problem.Is(err, problem.InvalidDefinition) {
		t.Fatalf("a stopped view is read: %v", err)
	}
	s.expectRows("SELECT state, message FROM system.materialized_views ORDER BY name", "stopped | it has fallen too far behind its sources\nbehind | it waits for default.n\n")
	s.expectRows(fmt.Sprintf("SELECT n FROM n AS OF POSITION '%s'", s.log.Position()), "0\n")
	s.expectRows("DELETE FROM t WHERE id = 1; CREATE OR REPLACE MATERIALIZED VIEW n AS SELECT count(*) AS n FROM t; SELECT * FROM reader", "5999\n")
}

func TestViewsFollowTheTime(t *testing.T) {
	suite.Long(t)
	s := openStack(t).withSystemClock()
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, ts TIMESTAMPTZ);
		CREATE MATERIALIZED VIEW recent AS SELECT id FROM t WHERE ts BETWEEN now() - INTERVAL '1 hour' AND now();
		CREATE MATERIALIZED VIEW periodic (PRIMARY KEY (id)) WITH (refresh = '1 second') AS SELECT abs(id) AS id FROM t;
		INSERT INTO t VALUES (1, now() - INTERVAL '3599700 milliseconds'), (2, now() + INTERVAL '300 milliseconds'), (3, 'infinity'), (4, NULL)`)
	s.awaitRows("SELECT id FROM recent", "2\n")
	s.awaitRows("SELECT count(*) FROM periodic", "4\n")
	unchanged := s.exec("SELECT _offset FROM periodic WHERE id = 2").lines()
	s.exec("INSERT INTO t VALUES (-1, NULL)")
	s.awaitRows("SELECT state, rows FROM system.materialized_views WHERE name = 'periodic'", "failed | 4\n")
	s.exec("DELETE FROM t WHERE id <> 2")
	s.awaitRows("SELECT _offset FROM periodic", unchanged)
}

func TestViewsAndDataFiles(t *testing.T) {
	s := openStack(t)
	f := s.withFlusher()
	s.exec(`CREATE TABLE t (g INT, d DECIMAL(6,2), j JSON, l INT[]) WITH (type = 'stream');
		INSERT INTO t VALUES (NULL, 1.5, '{"a":1}', [1]), (0, 2, '{"a":2}', [2, 3]), (0, 3, NULL, NULL)`)
	s.flushTable(f, "t")
	s.retain("t")
	s.exec(`INSERT INTO t (g, d) VALUES (1, 4);
		CREATE MATERIALIZED VIEW v AS SELECT g, sum(d) AS d, max(j->>'a') AS a, max(l[2]) AS l FROM t GROUP BY g`)
	s.flushTable(f, "v")
	s.retain("v")
	s.expectRows("SELECT * FROM v ORDER BY g", "0 | 5.00 | 2 | 3\n1 | 4.00 | NULL | NULL\nNULL | 1.50 | 1 | NULL\n")
	if got := s.verifyAll(); !strings.Contains(got, "default.v: 3 rows, recomputed") {
		t.Error(got)
	}
}

func TestHiddenKeysDifferBetweenViews(t *testing.T) {
	s := openStack(t)
	s.expectRows(`CREATE TABLE t (secret TEXT PRIMARY KEY, n INT); INSERT INTO t VALUES ('x', 1);
		CREATE MATERIALIZED VIEW a AS SELECT n FROM t; CREATE MATERIALIZED VIEW b AS SELECT n FROM t;
		SELECT a._key = b._key FROM a, b`, "false\n")
}

func TestConcurrentAppendsInTransactions(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE e (stream INT, version BIGINT, seen BIGINT, PRIMARY KEY (stream, version)) WITH (type = 'events')")
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			for range 10 {
				s.exec("BEGIN; INSERT INTO e (stream) VALUES (1); SELECT version FROM e WHERE stream = 1; INSERT INTO e (stream) VALUES (1); COMMIT")
			}
		})
	}
	writers.Wait()
	s.expectRows("SELECT count(*), max(version) FROM e", "80 | 80\n")
}

func TestNewOwnerDoesNotSeeAnEarlierFailure(t *testing.T) {
	s := openStack(t).withSystemClock()
	s.exec(`CREATE USER bob; CREATE TABLE u (x TEXT PRIMARY KEY) WITH (type = 'user');
		CREATE MATERIALIZED VIEW v WITH (refresh = '1 second') AS SELECT x::INT AS n FROM u; INSERT INTO u VALUES ('private')`)
	const quoting = "SELECT count(*) FROM system.materialized_views WHERE message LIKE '%private%'"
	s.awaitRows(quoting, "1\n")
	s.expectRows("ALTER TABLE v OWNER TO bob; "+quoting, "0\n")
}
