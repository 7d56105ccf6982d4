package differential

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/flusher/lake"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/query/call"
	queryresult "kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/subscribe"
	"kalamlog.dev/kalam/subscribe/changelog"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/stored"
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
	status, err := s.engine.Materializer.Readiness().ViewStatus(s.view(), s.view().Derived.Active)
	s.must(err)
	return status
}

func (s rated) until(holds func() bool) {
	for id, timeout := s.view().ID, time.After(patience); ; {
		changed := s.engine.Materializer.Readiness().ViewChanged(id)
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
			case e.IsRow() && e.MovesCursor() && s.isUnfinished(e.Cursor):
				return fmt.Errorf("%s %s belongs to an unfinished result", e.Type, e.Data)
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

// isUnfinished reports whether a position lies in a span that is still open.
func (s rated) isUnfinished(p log.Position) bool {
	open, err := s.engine.Materializer.Readiness().FirstSpan(s.view().ID, matview.Span.IsOpen)
	return err != nil || open.From <= p.Part(1).Index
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

// The other queries of a set advance while a view publishes a result, whose queries resume before that.
func TestSetAdvancesWithinASpan(t *testing.T) {
	t.Parallel()
	s := startRated(t, feature.Latest)
	s.exec("CREATE TABLE chat (id INT PRIMARY KEY)")
	set := s.setOf(ratedQueries[1], ratedQueries[2], "SELECT * FROM chat")
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	isWhole := func(e event.Event, member string) bool {
		at, err := log.ParsePosition(gjson.GetBytes(e.Data, member).Str)
		s.must(err)
		return s.engine.Materializer.Readiness().WasWhole(s.view().ID, at)
	}
	for rates, rate, id, within := map[int64]int{}, int64(0), 0, false; !within || rate < 3; id++ {
		s.exec(fmt.Sprintf("INSERT INTO chat VALUES (%d)", id))
		d, err := set.Next(ctx)
		s.must(err)
		for _, e := range d.Events {
			countRates(rates, e)
			if e.Type != event.Consistent {
				continue
			}
			if len(rates) != 1 || !isWhole(e, "queries.0") || !isWhole(e, "queries.1") {
				t.Fatalf("%s with the rates %v", e.Data, rates)
			}
			within = within || !isWhole(e, "position")
			if rates[rate] > 0 {
				rate++
				s.exec("UPDATE rates SET rate = rate + 1")
			}
		}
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
			if (e.Cursor.Part(1).Seen == 0) != (n%ratedRows == 0) {
				t.Errorf("change %d has the cursor %s", n, e.Cursor)
			}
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

// A named query that resumes within a span, and may see more rows by then, is ready only after the span.
func TestNamedQueryIsReadyAtAWholeResult(t *testing.T) {
	t.Parallel()
	s := startRated(t, feature.Latest)
	s.must(s.live.Close())
	s.live = subscribe.New(subscribe.Options{Log: s.engine.Log, Materializer: s.engine.Materializer, Writer: s.writer})
	s.exec(`CREATE USER ann; CREATE TABLE shown (id INT PRIMARY KEY); INSERT INTO shown SELECT range FROM range(100);
		GRANT ALL ON v TO ann; GRANT SELECT ON shown TO ann; CREATE POLICY p ON v USING (id IN (SELECT id FROM shown))`)
	ann, cancel := context.WithTimeout(identity.NewContext(s.ctx, identity.Caller{Name: "ann"}), patience)
	defer cancel()
	request := subscribe.Request{SQL: ratedQueries[0], Name: "rates", Snapshot: true, Ack: stored.AckClient}
	sub, err := s.live.Subscribe(ann, request)
	s.must(err)
	rates := map[int64]int{}
	s.must(s.follow(sub, rates, 0))
	s.exec("UPDATE rates SET rate = 1")
	for request.From == nil {
		d, err := sub.Next(ann)
		s.must(err)
		if e := d.Events[0]; e.Type == event.Updated {
			countRates(rates, e)
			request.From = new(e.Cursor)
		}
	}
	sub.Close()
	s.exec("INSERT INTO shown VALUES (100)")
	sub, err = s.live.Subscribe(ann, request)
	s.must(err)
	s.must(s.follow(sub, rates, 1))
	if rates[1] != 101 {
		t.Errorf("the rates are %v", rates)
	}
}

func TestCommitsOfAViewHaveOneCursor(t *testing.T) {
	t.Parallel()
	s := startRated(t, feature.Latest)
	s.must(s.live.Close())
	s.live = subscribe.New(subscribe.Options{Log: s.engine.Log, Materializer: s.engine.Materializer, Progress: time.Hour, BufferBytes: 4096})
	var readers []*subscribe.Commits
	for _, sql := range ratedQueries[:2] {
		for _, coalesce := range []bool{false, true} {
			readers = append(readers, s.open(subscribe.Request{SQL: sql, Snapshot: true, Coalesce: coalesce}).Commits())
		}
	}
	for range 3 {
		s.exec("UPDATE rates SET rate = rate + 1; SELECT count(*) FROM v")
	}
	for i, from := range readers {
		if got := s.ratesAtCursors(from, 3); i%2 == 0 && !slices.Equal(got, []int64{0, 1, 2, 3}) {
			t.Errorf("reader %d has applied the rates %v", i, got)
		}
	}
}

// ratesAtCursors returns the rates up to last that a subscriber shows if it applies events at each cursor.
func (s rated) ratesAtCursors(from eventSource, last int64) (shown []int64) {
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	for rates := map[int64]int{}; !slices.Contains(shown, last); {
		d, err := from.Next(ctx)
		s.must(err)
		for _, e := range d.Events {
			countRates(rates, e)
			if !e.MovesCursor() {
				continue
			}
			if len(rates) != 1 {
				s.t.Fatalf("%s at %s with the rates %v", e.Type, e.Cursor, rates)
			}
			shown = slices.AppendSeq(shown, maps.Keys(rates))
		}
	}
	return slices.Compact(shown)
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
		if (s.engine.Log.End(p)+s.engine.Log.End(log.Partition{Table: p.Table, ID: 1}))%ratedRows != 0 {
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
	before := s.engine.Log.Position()
	s.stopTorn()
	s.wantOnlyWholeChanges(before)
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

// wantOnlyWholeChanges checks the readers of the view's log while a span is open.
func (s rated) wantOnlyWholeChanges(from log.Position) {
	now := s.engine.Log.Position().String()
	for _, bounds := range []string{"", ", until => '" + now + "'", ", since => '" + now + "'", ", until => now()"} {
		if n := s.exec("SELECT count(*) FROM CHANGES(v" + bounds + ")").rows[0][0].Int(); n%ratedRows != 0 {
			s.t.Errorf("CHANGES(v%s) has %d rows", bounds, n)
		}
	}
	reader, err := (&changelog.Log{Log: s.engine.Log}).Changes(s.view(), from)
	s.must(err)
	defer reader.Close()
	reader.ReadWhole(s.engine.Materializer)
	n := 0
	for err == nil && !reader.Position().Covers(s.engine.Log.Position()) {
		for err = reader.Poll(s.ctx, 1); len(reader.Pending) > 0; n++ {
			reader.Take()
		}
	}
	if n%ratedRows != 0 || !problem.Is(err, problem.InvalidDefinition) {
		s.t.Errorf("a reader ends after %d changes with %v", n, err)
	}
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

// A live join does not read a state in which its view lacks a change of its table.
func TestLiveJoinSkipsALaggingView(t *testing.T) {
	t.Parallel()
	s := startRated(t, feature.Latest)
	s.exec("CREATE MATERIALIZED VIEW top WITH (budget = 1) AS SELECT k, max(rate) AS rate FROM v, accounts WHERE v.id = accounts.id GROUP BY k")
	piece, err := parse.SubscribedQuery("SELECT rates.rate - top.rate FROM rates JOIN top USING (k) WHERE rates.k = 0")
	s.must(err)
	for range 3 {
		s.exec("UPDATE rates SET rate = rate + 1")
		state, err := s.engine.Materializer.View()
		s.must(err)
		at := read.Moment{Snapshot: call.NewSnapshot(state)}
		var lags []int64
		_, err = s.engine.Evaluate(s.ctx, &read.LiveQuery{Piece: piece, Namespace: catalog.DefaultNamespace}, identity.Root, at,
			queryresult.Rows(func(row []datum.Value) error { lags = append(lags, row[0].Int()); return nil }))
		at.Snapshot.Close()
		if err != nil || !slices.Equal(lags, []int64{0}) {
			t.Errorf("the view lags by %v: %v", lags, err)
		}
	}
}
