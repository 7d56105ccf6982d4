package differential

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/subscribe"
	"kalamlog.dev/kalam/subscribe/event"
)

// The columns of each query are equal at every position. Only DuckDB has median.
var balancedQueries = []string{
	"SELECT r.rate AS a, v.rate AS b FROM rates r, v WHERE r.k = 0 AND v.id = 7",
	"SELECT (SELECT median(rate)::INT * 30 FROM rates) AS a, (SELECT sum(rate)::INT FROM v) AS b",
	"SELECT n AS a, v.rate AS b FROM unrelated, v WHERE v.id = 7",
	"SELECT v.rate * 20 AS a, total AS b FROM v, sibling WHERE v.id = 7 AND sibling.k = 0",
	"SELECT r.rate * 30 AS a, total AS b FROM rates r, above WHERE r.k = 0",
}

const raiseAll = `BEGIN; UPDATE rates SET rate = rate + 1 WHERE k = 0; UPDATE unrelated SET n = n + 1 WHERE k = 0; COMMIT`

// startLagging starts a writer that keeps three views behind. It returns the last rate that was written.
func startLagging(t *testing.T) (rated, *atomic.Int64) {
	s := rated{startServerAt(t, feature.Latest)}
	s.engine.Materializer.Locks().SetMaxStall(patience)
	s.must(s.live.Close())
	s.live = subscribe.New(subscribe.Options{Log: s.engine.Log, Materializer: s.engine.Materializer, Evaluate: s.engine.Evaluate})
	s.exec(`CREATE TABLE accounts (id INT PRIMARY KEY, k INT); CREATE TABLE rates (k INT PRIMARY KEY, rate INT);
		INSERT INTO rates VALUES (0, 0); INSERT INTO accounts SELECT range, 0 FROM range(30);
		CREATE TABLE unrelated (k INT PRIMARY KEY, n INT); INSERT INTO unrelated VALUES (0, 0);
		CREATE MATERIALIZED VIEW v WITH (budget = 60) AS SELECT id, rate FROM accounts JOIN rates USING (k);
		CREATE MATERIALIZED VIEW above WITH (budget = 60) AS SELECT sum(rate)::INT AS total FROM v;
		CREATE MATERIALIZED VIEW sibling WITH (budget = 35) AS
			SELECT k, sum(rate)::INT AS total FROM accounts JOIN rates USING (k) WHERE id < 20 GROUP BY k`)
	var writer sync.WaitGroup
	written := new(atomic.Int64)
	writer.Go(func() {
		for ; s.ctx.Err() == nil; written.Add(1) {
			if _, err := s.run(raiseAll); err != nil && s.ctx.Err() == nil {
				t.Error(err)
				return
			}
		}
	})
	t.Cleanup(writer.Wait)
	return s, written
}

func (s rated) awaitLag() {
	s.until(func() bool {
		status := s.status()
		return status.Received > status.Published+1
	})
}

func TestSelectAlignsLaggingViews(t *testing.T) {
	t.Parallel()
	for _, sql := range balancedQueries {
		t.Run(sql, func(t *testing.T) {
			s, written := startLagging(t)
			for range 2 {
				s.awaitLag()
				least := written.Load()
				if row := s.exec(sql).rows[0]; row[0].Int() != row[1].Int() || row[0].Int() < least {
					t.Errorf("got %v after the rate %d", row, least)
				}
			}
		})
	}
}

func TestRepeatableReadAlignsLaggingViews(t *testing.T) {
	t.Parallel()
	for _, sql := range balancedQueries[:3] {
		t.Run(sql, func(t *testing.T) {
			s, written := startLagging(t)
			session := s.engine.OpenSession()
			defer session.Close(s.ctx)
			run := func(sql string) *table {
				out := new(table)
				s.must(session.Run(s.ctx, query.Request{SQL: sql}, out))
				return out
			}
			run("BEGIN ISOLATION LEVEL REPEATABLE READ")
			s.awaitLag()
			least := written.Load()
			first := run(sql).rows[0]
			s.awaitLag()
			if again := run(sql).rows[0]; first[0].Int() != first[1].Int() || first[0].Int() < least || again[1].Int() != first[1].Int() {
				t.Errorf("got %v, then %v, after the rate %d", first, again, least)
			}
		})
	}
}

func TestLiveJoinsAlignLaggingViews(t *testing.T) {
	t.Parallel()
	for _, sql := range balancedQueries[:3] {
		t.Run(sql, func(t *testing.T) {
			s, _ := startLagging(t)
			s.awaitLag()
			sub := s.open(subscribe.Request{SQL: sql, Snapshot: true})
			defer sub.Close()
			s.must(s.followBalance(sub, func(e event.Event) bool { return e.IsRow() }))
		})
	}
}

func TestSetsAlignLaggingViews(t *testing.T) {
	t.Parallel()
	for name, queries := range map[string][]string{
		"source":    {"SELECT k, rate AS a FROM rates", "SELECT max(rate) AS b FROM v"},
		"unrelated": {"SELECT k, n AS a FROM unrelated", "SELECT max(rate) AS b FROM v"},
		"sibling":   {"SELECT k, total AS a FROM sibling", "SELECT sum(rate) AS b FROM v WHERE id < 20"},
		"join":      {"SELECT k, rate AS a FROM rates", "SELECT rate AS b FROM v JOIN accounts USING (id) WHERE v.id = 7"},
		"DuckDB":    {"SELECT k, rate AS a FROM rates", "SELECT median(rate)::INT AS b FROM v, accounts"},
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := startLagging(t)
			s.awaitLag()
			s.must(s.followBalance(s.setOf(queries...), func(e event.Event) bool { return e.Type == event.Consistent }))
		})
	}
}

// followBalance returns when the columns a and b have had three values. They must be equal after each
// event that completes a result.
func (s rated) followBalance(from eventSource, completes func(event.Event) bool) error {
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	last, seen := map[string]int64{}, map[int64]bool{}
	for len(seen) < 3 {
		d, err := from.Next(ctx)
		if err != nil {
			return err
		}
		for _, e := range d.Events {
			noteColumns(last, e)
			switch {
			case e.Problem != nil:
				return e.Problem
			case !completes(e):
			case len(last) != 2 || last["a"] != last["b"]:
				return fmt.Errorf("%s %s with %v", e.Type, e.Data, last)
			default:
				seen[last["a"]] = true
			}
		}
	}
	return nil
}

func noteColumns(last map[string]int64, e event.Event) {
	for _, path := range []string{"row.a", "row.b", "new.a", "new.b"} {
		if v := gjson.GetBytes(e.Data, path); v.Exists() && e.Type != event.Deleted {
			last[path[len(path)-1:]] = v.Int()
		}
	}
}
