package query

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/view/maintain"
)

// whileWriting calls change while another client inserts the numbers from 0 into the table t, and
// returns how many it has inserted.
func (s *stack) whileWriting(change func()) (rows int) {
	const batch = 4
	var done atomic.Bool
	var writer sync.WaitGroup
	insert := func() {
		s.exec(fmt.Sprintf("INSERT INTO t (id) VALUES (%d), (%d), (%d), (%d)", rows, rows+1, rows+2, rows+3))
		rows += batch
	}
	insert()
	writer.Go(func() {
		for !done.Load() {
			insert()
		}
	})
	func() {
		defer writer.Wait()
		defer done.Store(true)
		change()
	}()
	insert()
	return rows
}

func (s *stack) expectRefusal(sql, part string) {
	s.Helper()
	if _, err := s.run(sql); err == nil || !strings.Contains(err.Error(), part) {
		s.Errorf("%s: %v, want %q", sql, err, part)
	}
}

// With several groups, the view is with the table other, so the leader feeds it t as it does a topic.
func TestReplacedStreamHasEachRowOnce(t *testing.T) {
	for _, groups := range []int{1, 3} {
		s := openGroups(t, groups)
		replace := func(columns string) {
			s.exec("CREATE OR REPLACE MATERIALIZED VIEW v WITH (budget = 8) AS SELECT " + columns + " FROM (SELECT * FROM other UNION ALL SELECT * FROM t)")
		}
		s.exec("CREATE TABLE t (id INT) WITH (type = 'stream'); CREATE TABLE other (id INT) WITH (type = 'stream')")
		replace("id, 0 AS version")
		s.exec("CREATE MATERIALIZED VIEW total AS SELECT count(*) AS n FROM v")
		rows := s.whileWriting(func() {
			for version := range 4 {
				replace(fmt.Sprintf("id, %d AS version, id AS again", version+1))
			}
		})
		s.expectRows("SELECT count(*), count(DISTINCT id), (FROM total), min(version), max(version) FROM v", fmt.Sprintf("%d | %[1]d | %[1]d | 0 | 4\n", rows))
		s.expectRows(`SELECT count(*) FROM (SELECT *, lag(version) OVER (ORDER BY id) AS earlier FROM v)
			WHERE version < earlier OR version > earlier AND id % 4 > 0 OR (again IS NULL) <> (version = 0)`, "0\n")
		s.expectRows("SELECT state, rows FROM system.materialized_views WHERE name = 'v'", fmt.Sprintf("current | %d\n", rows))
		s.expectRefusal("CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT DISTINCT id, 1 AS version, id AS again FROM t", "rows can leave")
	}
}

func TestReplacedQueueHasEachJobOnce(t *testing.T) {
	s := openStack(t).withSystemClock()
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, due TIMESTAMPTZ DEFAULT now()); INSERT INTO t (id) VALUES (-3);
		CREATE QUEUE q WITH (start = 'now', lease = '1 hour', ordered_by = 'id') AS SELECT id FROM t WHERE due + INTERVAL '5 milliseconds' <= now();
		INSERT INTO t (id) VALUES (-2), (-1)`)
	jobs, f := s.exec("TAKE 9 FROM q WAIT '1 minute'").rows, s.withFlusher()
	s.exec("DELETE FROM q" + lease(jobs[0]))
	s.flushTable(f, "q")
	rows := s.whileWriting(func() {
		for _, columns := range []string{"id", "id, -id AS a", "id, -id AS a, 'x' AS b"} {
			s.exec("CREATE OR REPLACE QUEUE q WITH (budget = 60) AS SELECT " + columns + " FROM t WHERE due + INTERVAL '5 milliseconds' <= now()")
		}
	})
	s.awaitRows("SELECT max(id) FROM q", fmt.Sprintln(rows-1))
	s.flushTable(f, "q")
	s.retain("q")
	s.expectRows("SELECT count(*), count(DISTINCT id), min(id), median(a + id), max(b) FROM q", fmt.Sprintf("%d | %[1]d | -1 | 0.0 | x\n", rows+1))
	s.expectRows("DELETE FROM q"+lease(jobs[1])+" RETURNING id, a, _attempts", "-1 | NULL | 1\n")
	s.exec("DELETE FROM q" + lease(s.exec("TAKE 1 FROM q").rows[0]))
	s.verifyAll()
	s.expectRefusal("CREATE OR REPLACE QUEUE q AS SELECT id, -id AS a, 'x' AS b FROM t WHERE due <= now()", "skip or repeat")
	s.expectRefusal("CREATE OR REPLACE QUEUE q WITH (ordered_by = 'a') AS SELECT id, -id AS a, 'x' AS b FROM t", "cannot be changed")
}

func TestStoppedQueueContinuesWithForce(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY); CREATE QUEUE q AS SELECT * FROM t; INSERT INTO t VALUES (1), (2), (3)")
	stop := matview.Task{Kind: matview.Stop, Generation: 1, Message: "a test"}
	_, err := s.writer.Write(as("root"), &mutation.Batch{Mutations: []mutation.Mutation{stop.Mutation(s.state.Catalog().TableNamed(catalog.DefaultNamespace, "q"))}})
	s.must(err)
	s.expectRefusal("INSERT INTO t VALUES (4); CREATE OR REPLACE QUEUE q AS SELECT * FROM t", "has stopped")
	s.exec("CREATE OR REPLACE QUEUE q WITH (force = true) AS SELECT * FROM t; INSERT INTO t VALUES (5)")
	s.expectRows("SELECT list(id ORDER BY _job) FROM q", "[1, 2, 3, 5]\n")
}

func TestAttemptsApplyToExistingJobs(t *testing.T) {
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t FROM range(1100);
		CREATE QUEUE q WITH (attempts = 2, lease = '1 hour', ordered_by = 'pair') AS SELECT id, id // 2 AS pair FROM t`)
	take := func(before string, want int) [][]string {
		t.Helper()
		jobs := s.exec(before + "; TAKE 1000 FROM q").rows
		if len(jobs) != want {
			t.Fatalf("%d jobs after %s, want %d", len(jobs), before, want)
		}
		return jobs
	}
	held := take("SELECT 1", 550)[0]
	take("UPDATE q SET _due = now(), _error = 'no ' || id WHERE id > 0; ALTER TABLE q SET (attempts = 1)", 0)
	take("DELETE FROM q"+lease(held), 1)
	take("ALTER TABLE q RESET (attempts)", 549)
	s.expectRows("SELECT * EXCLUDE (_job, _due), _error FROM q WHERE id = 2", "2 | 1 | 2 | no 2\n")
}

func TestQueueWithLateEventsNeedsForce(t *testing.T) {
	const queue = "QUEUE q WITH (lateness = '1m') AS SELECT date_trunc('hour', ts) AS w FROM e GROUP BY 1 HAVING count(*) > 1"
	s := openStack(t)
	s.exec("CREATE TABLE e (ts TIMESTAMPTZ) WITH (type = 'stream'); CREATE " + queue)
	s.exec("INSERT INTO e VALUES ('2020-01-01 05:30')")
	s.exec("INSERT INTO e VALUES ('2020-01-01 05:10')")
	s.expectRows("SELECT count(*) FROM q", "0\n")
	s.expectRefusal("CREATE OR REPLACE "+queue+"0", "late events")
	s.expectRows("CREATE OR REPLACE "+queue+"; INSERT INTO e VALUES ('2020-01-01 05:40'); SELECT count(*) FROM q", "1\n")
}

// replaceAcrossLeaders runs sql, which replaces a view or queue, under leaders that each last for about one
// log entry. It calls write and restarts the node whenever the replacement has reached another stage.
func (s *stack) replaceAcrossLeaders(name, sql string, write func()) {
	table := func() *catalog.Table { return s.state.Catalog().TableNamed(catalog.DefaultNamespace, name) }
	pause := func() {
		s.stopViews()
		s.stopViews = func() {}
	}
	pause()
	ctx, disconnect := context.WithCancel(as("root"))
	var client sync.WaitGroup
	client.Go(func() { s.Run(ctx, Request{SQL: sql}, new(collect)) })
	s.eventually(func() bool { return table().Derived.Next != nil })
	disconnect()
	client.Wait()
	done := func() bool { return len(table().Derived.Generations()) == 1 }
	for last := ""; !done(); {
		t := table()
		status, err := s.state.Readiness().ViewStatus(t, t.Derived.Generation(t.Derived.Last))
		s.must(err)
		if stage := fmt.Sprint(t.Derived.Next == nil, status.Role, status.Published > 0); stage != last {
			last = stage
			s.Logf("%s restarts at %s", name, stage)
			write()
			s.must(errors.Join(s.Close(), s.log.Close()))
			s.openLog(1)
			s.openEngine()
			pause()
			write()
		}
		at := s.log.Position()
		s.stopViews = maintain.Start(maintain.Options{Log: s.log, Materializer: s.state, Writer: s.writer, Reads: s.reads, IDs: s.IDs, Clock: s.Clock, Logger: s.Logger})
		s.eventually(func() bool { return !at.Covers(s.log.Position()) || done() })
		pause()
	}
	s.must(s.Close())
	s.openEngine()
	write()
}

func TestReplacementsSurviveRestarts(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := openRollups(t)
	const rollup = "SELECT " + hourly + " AS h, k, " + measures + "%s FROM %s GROUP BY 1, 2"
	s.exec("CREATE TABLE t (id INT PRIMARY KEY); CREATE QUEUE q AS SELECT * FROM t; INSERT INTO t FROM range(40); CREATE MATERIALIZED VIEW v AS SELECT * FROM e;" +
		"CREATE MATERIALIZED VIEW r AS " + fmt.Sprintf(rollup, "", "e"))
	s.exec("DELETE FROM q WHERE id < 10")
	s.write(0, 1, 2, 3)
	s.expire()
	write := func() {
		s.write(3, 4)
		s.exec("INSERT INTO t SELECT count(*) FROM t")
	}
	s.replaceAcrossLeaders("r", "CREATE OR REPLACE MATERIALIZED VIEW r WITH (budget = 4) AS "+fmt.Sprintf(rollup, ", sum(v) AS total", "e"), write)
	s.replaceAcrossLeaders("v", "CREATE OR REPLACE MATERIALIZED VIEW v WITH (budget = 4) AS SELECT *, 1 AS added FROM e", write)
	s.replaceAcrossLeaders("q", "CREATE OR REPLACE QUEUE q WITH (budget = 4) AS SELECT id, 1 AS added FROM t", write)
	s.expectView(fmt.Sprintf(rollup, ", CASE WHEN min(hour(ts)) > 3 THEN sum(v) END", "whole"))
	s.expectRows("SELECT ts, k, v FROM v ORDER BY ALL", s.exec("FROM whole ORDER BY ALL").lines())
	s.expectRows("SELECT id FROM q ORDER BY id", s.exec("FROM t WHERE id >= 10 ORDER BY id").lines())
	s.expectRows("SELECT max(added), (SELECT max(added) FROM v) FROM q", "1 | 1\n")
}

func TestReplacementInheritsOptions(t *testing.T) {
	s := openTimed(t)
	const windows, records = hourlyCounts + "e GROUP BY 1", " AS SELECT key FROM kafka.t"
	s.must(s.CreateTopic(as("root"), catalog.TopicChange{Name: "t", Topic: catalog.Topic{Partitions: 1}}))
	s.exec("CREATE QUEUE q WITH (decode = 'value')" + records +
		"; CREATE MATERIALIZED VIEW v WITH (lateness = '1m', ttl = '9h', event_time = 'ts', idle_timeout = '1h')" + windows)
	options := func() string {
		active := func(name string) *catalog.Generation {
			return s.state.Catalog().TableNamed(catalog.DefaultNamespace, name).Derived.Active
		}
		return fmt.Sprint(active("q").Decoded, active("v").Expiry)
	}
	for _, step := range [][3]string{
		{"budget = 9", "budget = 9", options()},
		{"decode = ''", "lateness = ''", fmt.Sprint([]int64{}, catalog.Expiry{})},
	} {
		s.exec("CREATE OR REPLACE QUEUE q WITH (" + step[0] + ")" + records + "; CREATE OR REPLACE MATERIALIZED VIEW v WITH (" + step[1] + ")" + windows)
		if got := options(); got != step[2] {
			t.Errorf("%s: got %s", step, got)
		}
	}
}
