package query

import (
	"fmt"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// lease returns the condition that identifies the lease of a taken job.
func lease(job []string) string {
	return fmt.Sprintf(" WHERE _job = %s AND _offset = %s", job[len(job)-4], job[len(job)-1])
}

func TestQueueLeases(t *testing.T) {
	s := openStack(t).withSystemClock()
	s.exec(`CREATE TABLE e (stream TEXT, version BIGINT, PRIMARY KEY (stream, version)) WITH (type = 'events');
		CREATE QUEUE q WITH (lease = '1 hour', attempts = 2, ordered_by = 'stream') AS SELECT stream || version AS name, stream FROM e;
		INSERT INTO e (stream) VALUES ('b'), ('a'), ('b')`)
	take := func(key, want string) [][]string {
		t.Helper()
		var c collect
		s.must(s.Run(as("root"), Request{SQL: "TAKE 10 FROM q", IdempotencyKey: key}, &c))
		got := ""
		for _, job := range c.results[0].rows {
			got += job[0] + "/" + job[4] + " "
		}
		if got != want {
			t.Fatalf("took %q, want %q", got, want)
		}
		return c.results[0].rows
	}
	first := take("k", "b1/1 a1/1 ")
	take("k", "b1/1 a1/1 ")
	take("unused", "")
	s.exec("UPDATE q SET _due = now()" + lease(first[0]))
	second := take("unused", "b1/2 ")
	if _, err := s.run("DELETE FROM q" + lease(first[0])); !problem.Is(err, problem.VersionConflict) {
		t.Fatalf("an outdated lease is acknowledged: %v", err)
	}
	s.exec("UPDATE q SET _due = now()" + lease(second[0]))
	take("", "") // b1 is parked, and b2 waits for it
	s.exec("UPDATE q SET _attempts = 0 WHERE _attempts = 2")
	s.exec("DELETE FROM q" + lease(take("", "b1/1 ")[0]))
	s.exec("ALTER TABLE q SET (lease = '1 millisecond')")
	take("", "b2/1 ")
	s.exec("ALTER TABLE q RESET (lease); TAKE 1 FROM q WAIT '1 minute'")
	var c collect
	s.must(s.Run(as("root"), Request{SQL: "SELECT rows, (SELECT _attempts FROM q WHERE name = 'b2') FROM system.materialized_views"}, &c))
	if got := fmt.Sprint(c.results[0].rows); got != "[[2 2]]" {
		t.Fatalf("jobs and attempts of b2: %s", got)
	}
}

// TestQueueJobsAreDoneOnceAndInOrder has leases so short that workers overtake each other.
func TestQueueJobsAreDoneOnceAndInOrder(t *testing.T) {
	s := openStack(t)
	s.exec(`CREATE TABLE e (stream INT, version BIGINT, PRIMARY KEY (stream, version)) WITH (type = 'events');
		CREATE TABLE done (stream INT, version BIGINT, job BIGINT, PRIMARY KEY (stream, version)) WITH (type = 'events');
		CREATE QUEUE q WITH (lease = '2ms', attempts = 1000000, ordered_by = 'stream') AS SELECT * FROM e;
		INSERT INTO e (stream) SELECT i % 7 FROM range(100) r(i)`)
	var workers sync.WaitGroup
	for range 4 {
		workers.Go(func() {
			for !t.Failed() && len(s.exec("SELECT _job FROM q LIMIT 1").rows) > 0 {
				for _, job := range s.exec("TAKE 2 FROM q WAIT '5ms'").rows {
					_, err := s.run(fmt.Sprintf("BEGIN; INSERT INTO done (stream, job) VALUES (%s, %s); DELETE FROM q %s; COMMIT", job[0], job[1], lease(job)))
					if err != nil && !problem.Is(err, problem.VersionConflict) {
						t.Error(err)
					}
				}
			}
		})
	}
	workers.Wait()
	if got := s.exec("SELECT count(*), count(*) FILTER (WHERE version = job) FROM done").lines(); got != "100 | 100\n" {
		t.Errorf("jobs that are done, and done in order: %s", got)
	}
}

func TestLeaseOfADroppedQueue(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE m (id INT PRIMARY KEY); INSERT INTO m VALUES (1); CREATE QUEUE q AS SELECT id FROM m")
	old := s.exec("TAKE 1 FROM q").rows[0]
	s.exec("DROP QUEUE q; CREATE QUEUE q AS SELECT id FROM m; TAKE 1 FROM q")
	if _, err := s.run("DELETE FROM q" + lease(old)); !problem.Is(err, problem.VersionConflict) {
		t.Fatalf("it acknowledges a job of the new queue: %v", err)
	}
}

func TestQueuesMissNoJobs(t *testing.T) {
	suite.Long(t)
	s := openGroups(t, 3)
	s.exec("CREATE TABLE a (id INT PRIMARY KEY); CREATE TABLE b (id INT PRIMARY KEY)")
	if _, err := s.run("CREATE QUEUE q AS SELECT id FROM a JOIN b USING (id)"); !problem.Is(err, problem.Unsupported) {
		t.Fatalf("a queue across Raft groups: %v", err)
	}

	// This backlog stops a view whose plan has version 1.
	s = openAt(t, 1, vfs.NewMem(), feature.Safeguards)
	s.exec("CREATE TABLE a (id INT PRIMARY KEY)")
	s.exec("CREATE QUEUE q WITH (budget = 1) AS SELECT id FROM a; INSERT INTO a SELECT * FROM range(6000)")
	s.awaitRows("SELECT state, rows FROM system.materialized_views", "current | 6000\n")
}
