package duck

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
)

func clientContext(t *testing.T, user string) context.Context {
	return identity.NewContext(admission.NewConnection(t.Context()), identity.Caller{Name: user})
}

// busyScheduler returns a scheduler under which every query must take turns.
func busyScheduler(t *testing.T, waits prometheus.Registerer) *admission.Scheduler {
	s, err := admission.NewScheduler(admission.NewMonitor(slog.New(slog.DiscardHandler), waits))
	if err != nil {
		t.Fatal(err)
	}
	var started, running sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		started.Add(1)
		running.Go(func() {
			admission.Offload(s.Begin(clientContext(t, "other")), nil, func() {
				started.Done()
				<-t.Context().Done()
			})
		})
	}
	started.Wait()
	t.Cleanup(func() {
		running.Wait()
		s.Close()
	})
	return s
}

// digestOf describes the columns, the rows and the error of a query in a transaction.
func digestOf(ctx context.Context, t *testing.T, db *DB, sql string, params ...datum.Value) string {
	c, err := db.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Release(c)
	if err := c.Begin(); err != nil {
		t.Fatal(err)
	}
	rows, err := c.Query(ctx, sql, params)
	if err != nil {
		return fmt.Sprintf("%#v", err)
	}
	defer rows.Close()
	for n, h := 0, fnv.New64(); ; n++ {
		if more, err := rows.Next(); !more {
			return fmt.Sprintf("%v: %d rows, %x, %v", rows.Columns(), n, h.Sum64(), err)
		}
		for _, v := range rows.Values() {
			h.Write([]byte(v.String()))
		}
	}
}

func TestQueriesGiveTheSameResultsInTurns(t *testing.T) {
	s := busyScheduler(t, nil)
	for _, threads := range []int{1, 3} {
		db := openParent(t, Options{Threads: threads, MemoryLimit: "64MiB"})
		for _, sql := range []string{
			"SELECT 1",
			"SELECT 1 AS a, 2 AS a",
			"SELECT 1 WHERE false",
			"SELECT i FROM range(500000) r(i) WHERE i % 7 = 8",
			"SELECT i % 1000, sum(i) FROM range(1000000) r(i) GROUP BY 1 ORDER BY 1",
			"SELECT i, i::TEXT FROM range(100000) r(i)",
			"SELECT i FROM range(1000000000000) r(i) LIMIT 5000",
			"SELECT count(*) FROM range(100000) a(i) JOIN range(100000) b(i) USING (i)",
			"WITH RECURSIVE r(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 50) SELECT sum(i) FROM r",
			"EXPLAIN SELECT 1",
			"CREATE TEMP TABLE t AS FROM range(10)",
			"SELECT sum(CASE WHEN i = 400000 THEN 'x' ELSE '1' END::INT) FROM range(500000) r(i)",
			"SELECT sqrt(i - 1) FROM range(5) r(i)",
			"SELECT length(repeat('x', 2000000000 + i::INT)) FROM range(1) r(i)",
		} {
			want := digestOf(t.Context(), t, db, sql)
			if got := digestOf(s.Begin(clientContext(t, "ann")), t, db, sql); got != want {
				t.Errorf("%s, with %d threads:\n got %s\nwant %s", sql, threads, got, want)
			}
		}
		const sql = "SELECT sum(i) + $1 FROM range(500000) r(i)"
		param := datum.IntOf(datum.BigInt, 7)
		if got, want := digestOf(s.Begin(clientContext(t, "ann")), t, db, sql, param), digestOf(t.Context(), t, db, sql, param); got != want {
			t.Errorf("with a parameter:\n got %s\nwant %s", got, want)
		}
	}
}

// More endless queries than there are turns wait for each other, and leave turns to another user.
func TestEndlessQueriesTakeTurnsAndCanBeCanceled(t *testing.T) {
	waits := prometheus.NewRegistry()
	s, db := busyScheduler(t, waits), openParent(t, Options{Threads: 1, MaxConnections: 1 << 10})
	ctx, cancel := context.WithCancel(clientContext(t, "ann"))
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	for range 2 * runtime.GOMAXPROCS(0) {
		c, err := db.Conn(ctx)
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() {
			defer db.Release(c)
			if _, err := c.Text(s.Begin(ctx), "SELECT sum(i) FROM range(1000000000000) r(i)"); !errors.Is(err, context.Canceled) {
				t.Errorf("a canceled query: %v", err)
			}
		})
	}
	for deadline := time.Now().Add(time.Minute); !hasWaited(t, waits); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("no query has waited for its turn")
		}
	}
	const sql = "SELECT sum(i) FROM range(5000000) r(i)"
	if got, want := digestOf(s.Begin(clientContext(t, "bob")), t, db, sql), digestOf(t.Context(), t, db, sql); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func hasWaited(t *testing.T, waits prometheus.Gatherer) bool {
	families, err := waits.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			if family.GetName() == "kalam_admission_wait_seconds_total" && m.GetCounter().GetValue() > 0 {
				return true
			}
		}
	}
	return false
}

func TestResultsAreStreamedInTurns(t *testing.T) {
	s, db := busyScheduler(t, nil), openParent(t, Options{MemoryLimit: "64MiB"})
	ctx := s.Begin(clientContext(t, "ann"))
	c, err := db.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Release(c)
	if first, err := c.Text(ctx, "SELECT i FROM range(1000000000000) r(i)"); first != "0" || err != nil {
		t.Errorf("the first row of an endless result: %q, %v", first, err)
	}
}
