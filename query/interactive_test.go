package query

import (
	"strconv"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// dialog returns a function that runs SQL in one session, and returns the last rows or the error code.
func (s *stack) dialog(user string) func(sql string, params ...datum.Value) string {
	session, ctx := s.OpenSession(), as(user)
	if user == "root" {
		ctx = identity.NewContext(ctx, identity.Root)
	}
	s.Cleanup(func() { session.Close(ctx) })
	return func(sql string, params ...datum.Value) string {
		var out collect
		if err := session.Run(ctx, Request{SQL: sql, Params: params}, &out); problem.As(err) != nil {
			return string(problem.As(err).Code)
		} else if err != nil {
			return err.Error()
		}
		return out.results[len(out.results)-1].lines()
	}
}

func TestNoKindOfWriterNeedsRetries(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT INTO t VALUES (1, 0); CREATE POLICY p ON t USING (v >= 0)")
	var writers sync.WaitGroup
	for _, user := range []string{"root", "ann"} {
		for _, increment := range []string{"UPDATE t SET v = v + 1 WHERE id = 1", "UPDATE t SET v = (SELECT v + 1)"} {
			run := s.dialog(user)
			writers.Go(func() {
				for range 10 {
					v := run("BEGIN; SELECT v FROM t WHERE id = 1 FOR UPDATE")
					failed := run("UPDATE t SET v = 1 + "+v+"; COMMIT") + run(increment) + run("BEGIN;"+increment) + run("COMMIT")
					if _, err := s.run("BEGIN;" + increment + "; SELECT v FROM t WHERE id = 1; COMMIT"); err != nil || failed != "" {
						t.Errorf("%s: %s: %s %v", user, increment, failed, err)
					}
				}
			})
		}
	}
	if writers.Wait(); s.exec("SELECT v FROM t").lines() != "160\n" {
		t.Errorf("160 increments give %s", s.exec("SELECT v FROM t").lines())
	}
}

// A Writer without locks stands for a write during a failover.
func TestCommitDoesNotDependOnLocks(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, v INT)")
	table, err := s.state.Catalog().Table(catalog.DefaultNamespace, "t")
	s.must(err)
	m, err := table.RowMutation(mutation.Upsert, []datum.Value{integerParam(1), integerParam(10)})
	s.must(err)
	run := s.dialog("root")
	for _, sql := range []string{"INSERT INTO t VALUES (1, 1)", "UPDATE t SET v = 2", "DELETE FROM t", "SELECT 1 FROM t FOR UPDATE"} {
		run("BEGIN;" + sql + "; INSERT INTO t VALUES (2, 2)")
		_, err = materializer.NewWriter(s.log).Write(t.Context(), &mutation.Batch{Mutations: []mutation.Mutation{m}})
		if got := run("COMMIT") + run("SELECT v FROM t"); err != nil || got != "serialization_failure10\n" {
			t.Errorf("%s: %q, %v", sql, got, err)
		}
	}
}

func TestHiddenRowsCannotBeLocked(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT INTO t VALUES (1, 0), (2, 0), (3, 0);
		CREATE POLICY sees ON t FOR SELECT USING (id < 3); CREATE POLICY changes ON t FOR UPDATE USING (id = 1)`)
	locked := s.dialog("ann")("BEGIN; UPDATE t SET v = 1 WHERE id IN (2, 3); SELECT id FROM t FOR UPDATE")
	if free := s.dialog("root")("SELECT id FROM t ORDER BY id FOR UPDATE SKIP LOCKED"); locked != "1\n" || free != "2\n3\n" {
		t.Errorf("locked %q, free %q", locked, free)
	}
}

// BenchmarkInteractiveTransaction alternates inserts, locking reads and updates.
func BenchmarkInteractiveTransaction(b *testing.B) {
	s := openStack(b)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, v INT)")
	run, n := s.dialog("root"), 0
	statements := []string{"INSERT INTO t VALUES ($1, 0)", "SELECT v FROM t WHERE id = $1 FOR UPDATE", "UPDATE t SET v = v + 1 WHERE id = $1"}
	for _, size := range []int{1000, 10_000} {
		b.Run(strconv.Itoa(size), func(b *testing.B) {
			for b.Loop() {
				run("BEGIN")
				for range size {
					run(statements[n%3], datum.IntOf(datum.Integer, int64(n/3)))
					n++
				}
				if failed := run("COMMIT"); failed != "" {
					b.Fatal(failed)
				}
			}
		})
	}
}
