package differential

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/flusher/lake"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/subscribe"
	"kalamlog.dev/kalam/subscribe/event"
)

// rated is a server with a view in which all rows have the same rate. A new rate takes many entries.
type rated struct{ *server }

const ratedRows = 120

func startRated(t *testing.T, version feature.Version) rated {
	s := rated{startServerAt(t, version)}
	s.must(s.live.Close())
	s.live = subscribe.New(subscribe.Options{Log: s.engine.Log, Materializer: s.engine.Materializer, Progress: time.Millisecond, BufferBytes: 4096})
	s.exec(fmt.Sprintf(`CREATE TABLE accounts (id INT PRIMARY KEY, k INT); CREATE TABLE rates (k INT PRIMARY KEY, rate INT);
		INSERT INTO rates VALUES (0, 0); INSERT INTO accounts SELECT range, 0 FROM range(%d);
		CREATE MATERIALIZED VIEW v WITH (budget = 2, partitions = 2) AS SELECT id, rate FROM accounts JOIN rates USING (k)`, ratedRows))
	s.must(s.features.Activate(feature.Latest))
	s.until(func() bool { return s.view().HasSpans() })
	return s
}

func (s rated) view() *catalog.Table {
	t, err := s.engine.Materializer.Catalog().Table(catalog.DefaultNamespace, "v")
	s.must(err)
	return t
}

func (s rated) status() matview.Status {
	status, err := s.engine.Materializer.ViewStatus(s.view(), s.view().Derived.Active)
	s.must(err)
	return status
}

func (s rated) until(holds func() bool) {
	for id, timeout := s.view().ID, time.After(patience); ; {
		changed := s.engine.Materializer.ViewChanged(id)
		if holds() {
			return
		}
		select {
		case <-changed:
		case <-timeout:
			s.t.Fatal("the view does not advance")
		}
	}
}

func (s rated) open(r subscribe.Request) *subscribe.Subscription {
	sub, err := s.live.Subscribe(s.ctx, r)
	s.must(err)
	return sub
}

type eventSource interface {
	Next(context.Context) (*event.Delivery, error)
}

// follow applies events to the rates of rows, which must be equal at each announced position. It
// returns when they are all last.
func (s rated) follow(from eventSource, rates map[int64]int, last int64) error {
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	for {
		d, err := from.Next(ctx)
		if err != nil {
			return err
		}
		for _, e := range d.Events {
			countRates(rates, e)
			switch {
			case e.Problem != nil:
				return e.Problem
			case e.Type != event.Ready && e.Type != event.Progress && e.Type != event.Consistent:
			case len(rates) != 1:
				return fmt.Errorf("%s %s with the rates %v", e.Type, e.Data, rates)
			case rates[last] > 0:
				return nil
			}
		}
	}
}

func countRates(rates map[int64]int, e event.Event) {
	for member, weight := range map[string]int{"old": -1, "new": 1, "row": 1} {
		if e.Type == event.Deleted {
			weight = -1
		}
		if rate := gjson.GetBytes(e.Data, member+".rate"); rate.Exists() {
			rates[rate.Int()] += weight
			if rates[rate.Int()] == 0 {
				delete(rates, rate.Int())
			}
		}
	}
}

func (s rated) setOf(queries ...string) eventSource {
	var members []subscribe.SetQuery
	for _, sql := range queries {
		members = append(members, subscribe.SetQuery{Resumes: true, Open: func(ctx context.Context) (*subscribe.Subscription, error) {
			return s.live.Subscribe(ctx, subscribe.Request{SQL: sql, Snapshot: true})
		}})
	}
	set := s.live.NewSet(s.ctx, members)
	s.t.Cleanup(set.Close)
	return set
}

var ratedQueries = []string{
	"SELECT * FROM v", "SELECT * FROM v WHERE id % 40 = 1", "SELECT rate, count(*) FROM v GROUP BY rate",
	"SELECT * FROM v ORDER BY rate DESC, id LIMIT 50", "SELECT * FROM v ORDER BY rate, id LIMIT 50",
}

func TestSubscribersSeeWholeResults(t *testing.T) {
	t.Parallel()
	const last = 4
	for _, version := range []feature.Version{feature.Safeguards, feature.Latest} {
		s, done, readers := startRated(t, version), make(chan error, 100), 0
		lagging := s.open(subscribe.Request{SQL: ratedQueries[0], Snapshot: true})
		for range last {
			sources := []eventSource{s.setOf(ratedQueries...), s.setOf(ratedQueries[1])}
			for _, sql := range ratedQueries {
				sources = append(sources, s.open(subscribe.Request{SQL: sql, Snapshot: true}))
			}
			for _, from := range sources {
				readers++
				go func() { done <- s.follow(from, map[int64]int{}, last) }()
			}
			s.exec("UPDATE rates SET rate = rate + 1")
		}
		s.exec("SELECT count(*) FROM v; INSERT INTO rates VALUES (1, 0)") // progress needs a later entry
		for range readers {
			s.must(<-done)
		}
		s.must(s.follow(lagging, map[int64]int{}, last))
	}
}

func TestPastOfAViewIsWhole(t *testing.T) {
	t.Parallel()
	s := startRated(t, feature.Latest)
	s.exec("UPDATE rates SET rate = 1")
	s.exec("SELECT count(*) FROM v")
	sub := s.open(subscribe.Request{SQL: ratedQueries[0]})
	s.exec("UPDATE rates SET rate = 2; SELECT count(*) FROM v; UPDATE rates SET rate = 3; SELECT count(*) FROM v")
	entries := map[log.Index]bool{}
	for n := 0; n < ratedRows; {
		d, err := sub.Next(s.ctx)
		s.must(err)
		for _, e := range d.Events {
			if e.Type != event.Updated {
				continue
			}
			n++
			entries[e.Cursor.Part(1).Index] = true
			if n%23 == 1 && n < ratedRows {
				s.must(s.follow(s.open(subscribe.Request{SQL: ratedQueries[0], From: new(e.Cursor)}), map[int64]int{1: ratedRows - n, 2: n}, 2))
				s.must(s.follow(s.open(subscribe.Request{SQL: ratedQueries[2], From: new(e.Cursor.WithTag(0))}), map[int64]int{1: 1}, 3))
				s.wantOneRate(fmt.Sprintf("POSITION '%s'", e.Cursor))
				s.wantOneRate(fmt.Sprintf("TIMESTAMP '%s'", gjson.GetBytes(e.Data, "timestamp").Str))
			}
		}
	}
	if len(entries) < 5 {
		t.Errorf("the result took only %d entries", len(entries))
	}
}

func (s rated) wantOneRate(moment string) {
	if rows := s.exec("SELECT count(*) FROM v AS OF " + moment + " GROUP BY rate").rows; len(rows) != 1 || rows[0][0].Int() != ratedRows {
		s.t.Errorf("as of %s, the rates have %v rows", moment, rows)
	}
}

// stopTorn stops the view between two entries of a result.
func (s rated) stopTorn() {
	for {
		p := log.Partition{Table: s.view().ID}
		end := s.engine.Log.End(p)
		s.exec("UPDATE rates SET rate = rate + 1")
		s.must(s.engine.Log.WaitEnd(s.ctx, p, end))
		task := matview.Task{Kind: matview.Stop, Generation: s.view().Derived.Active.Number, Sequence: s.status().Sequence, Message: "a test"}
		_, err := s.writer.Write(s.ctx, &mutation.Batch{Mutations: []mutation.Mutation{task.Mutation(s.view())}})
		s.must(err)
		if s.exec("SELECT count(*) FROM CHANGES(v)").rows[0][0].Int()%ratedRows != 0 {
			return
		}
		s.exec("REFRESH MATERIALIZED VIEW v")
	}
}

func TestViewStopsWithinAResult(t *testing.T) {
	t.Parallel()
	s := startRated(t, feature.Latest)
	s.exec("CREATE MATERIALIZED VIEW above AS SELECT DISTINCT rate FROM v")
	queries := []string{ratedQueries[0], ratedQueries[2], "SELECT * FROM above"}
	done := make(chan error, len(queries))
	for _, sql := range queries {
		sub := s.open(subscribe.Request{SQL: sql, Snapshot: true})
		go func() { done <- s.follow(sub, map[int64]int{}, -1) }()
	}
	s.stopTorn()
	for range queries {
		if err := <-done; !problem.Is(err, problem.InvalidDefinition) {
			t.Errorf("a subscription ends with %v", err)
		}
	}
	torn := fmt.Sprintf("POSITION '%s'", s.engine.Log.Position())
	s.wantOneRate(torn)
	if err := s.publishToLake(); !problem.Is(err, problem.NotReady) {
		t.Errorf("an Iceberg snapshot of a partial result: %v", err)
	}
	s.exec("REFRESH MATERIALIZED VIEW v")
	s.wantOneRate(torn)
	s.must(s.publishToLake())
	rate := s.exec("SELECT rate FROM above").rows[0][0].Int()
	s.must(s.follow(s.setOf(queries...), map[int64]int{}, rate))
}

func (s rated) publishToLake() error {
	s.flush("v")
	files := objstore.NewDir(vfs.Default, s.engine.DataDir)
	_, err := lake.New(lake.Options{
		Clock: clock.System{}, Log: s.engine.Log, State: s.engine.Materializer, Writer: s.writer, Age: time.Hour, Upgraded: func() bool { return true },
		Open: func(_ context.Context, f manifest.File) (objstore.Reader, error) { return files.Open(f.Path) },
	}).Load(s.ctx, s.view())
	return err
}
