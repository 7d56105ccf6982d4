package subscribe

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/subscribe/event"
)

// next returns the next delivery.
func next(t testing.TB, s *Subscription) *event.Delivery {
	t.Helper()
	d, err := s.Next(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// gauge reads one of the registry's metrics.
func (r *rig) gauge(name string) float64 {
	r.t.Helper()
	families, err := r.metrics.Gather()
	if err != nil {
		r.t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == name {
			return f.GetMetric()[0].GetGauge().GetValue()
		}
	}
	r.t.Fatalf("no metric %s", name)
	return 0
}

// TestSameQueryIsShared subscribes several users to the same query. They share one compiled query,
// one delivery and one encoding of it.
func TestSameQueryIsShared(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "room TEXT")
	same := func(room string) Request {
		return Request{SQL: "SELECT id FROM t WHERE room = $1", Params: []datum.Value{datum.TextOf(room)}}
	}
	var all []*Subscription
	for _, name := range []string{"ann", "bob", "eve"} {
		s := r.subscribe(as(testContext(t), name), same("lobby"))
		until(t, s, isReady)
		all = append(all, s)
	}
	other := r.subscribe(testContext(t), same("attic"))
	until(t, other, isReady)
	if all[0].table.source.Query() != all[1].table.source.Query() || all[0].table.source.Query() != all[2].table.source.Query() || all[0].table.source.Query() == other.table.source.Query() {
		t.Error("the same query was compiled more than once, or different ones taken for the same")
	}
	r.write(r.put(table, 1, "lobby"), r.put(table, 2, "attic"), r.put(table, 3, "lobby"))
	first, encoded := next(t, all[0]), 0
	for _, s := range all {
		d := first
		if s != all[0] {
			d = next(t, s)
		}
		frames := d.Encoded("test", func(events []event.Event) []byte { encoded++; return events[0].Data })
		if d != first || !d.Shared() || len(d.Events) != 2 || string(frames) != string(d.Events[0].Data) {
			t.Errorf("got %v, %q", copyEvents(d), frames)
		}
	}
	if encoded != 1 {
		t.Errorf("encoded %d times", encoded)
	}
	if d := next(t, other); d.Shared() || len(d.Events) != 1 {
		t.Errorf("the only subscriber got %v", copyEvents(d))
	}
}

func TestUsersDoNotShareRows(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("notes", catalog.User, 2, 1, "id BIGINT")
	ann := r.subscribe(as(testContext(t), "ann"), Request{SQL: "SELECT id FROM notes"})
	bob := r.subscribe(as(testContext(t), "bob"), Request{SQL: "SELECT id FROM notes"})
	until(t, ann, isReady)
	until(t, bob, isReady)
	r.write(r.put(table, "ann", 1), r.put(table, "bob", 2))
	for s, own := range map[*Subscription]string{ann: `{"id":1}`, bob: `{"id":2}`} {
		if got := copyEvents(next(t, s)); len(got) != 1 || !strings.Contains(got[0].Data, own) {
			t.Errorf("got %v, want %s alone", got, own)
		}
	}
}

// TestFeedEndsWithItsLastSubscriber counts feeds and receivers as subscribers come and go.
func TestFeedEndsWithItsLastSubscriber(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT")
	expectAttached := func(feeds int, receivers float64) {
		t.Helper()
		if got := r.registry.feeds.Len(); got != feeds || r.gauge("kalam_subscribe_attached") != receivers {
			t.Errorf("%d feeds with %v receivers, want %d with %v", got, r.gauge("kalam_subscribe_attached"), feeds, receivers)
		}
	}
	for range 3 {
		expectAttached(0, 0)
		first := r.subscribe(testContext(t), Request{SQL: "SELECT * FROM t"})
		second := r.subscribe(testContext(t), Request{SQL: "SELECT * FROM t WHERE id > 5"})
		until(t, first, isReady)
		until(t, second, isReady)
		expectAttached(1, 2)
		first.Close()
		expectAttached(1, 1)
		r.write(r.put(table, 7))
		second.Close() // with an event that it has not taken
		r.write(r.remove(table, 7))
	}
	expectAttached(0, 0)
	if n := r.registry.feeds.Backlog(); n != 0 {
		t.Errorf("%d bytes wait for nobody", n)
	}
}

// TestSlowSubscriberIsDetached stops one of two subscribers with the same query. Its waiting events
// stay within its budget, and it finds the others in the log.
func TestSlowSubscriberIsDetached(t *testing.T) {
	t.Parallel()
	const budget = 32 << 10
	r := newRig(t, Options{Progress: time.Hour, BufferBytes: budget})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "v TEXT")
	slow := r.subscribe(testContext(t), Request{SQL: "SELECT * FROM t"})
	quick := r.subscribe(testContext(t), Request{SQL: "SELECT * FROM t"})
	until(t, slow, isReady)
	until(t, quick, isReady)
	text := strings.Repeat("x", 500)
	const rows = 400
	most := int64(0)
	for i := range rows {
		r.write(r.put(table, i, text))
		exactly(t, quick, 1)
		most = max(most, r.registry.feeds.Backlog())
	}
	if most > budget {
		t.Errorf("%d bytes waited", most)
	}
	if got := r.gauge("kalam_subscribe_attached"); got != 1 {
		t.Errorf("%v are attached", got)
	}
	fold := newHeldRows()
	for len(fold.rows) < rows {
		for _, e := range copyEvents(next(t, slow)) {
			if e.Type == event.Inserted {
				fold.ready = true
			}
			if err := fold.apply(e); err != nil {
				t.Fatal(err)
			}
		}
	}
	r.write(r.put(table, rows, text)) // it is back, and shares again
	if a, b := next(t, slow), next(t, quick); a != b {
		t.Errorf("got %v and %v", copyEvents(a), copyEvents(b))
	}
	if r.gauge("kalam_subscribe_attached") != 2 || r.gauge("kalam_subscribe_behind") != 0 {
		t.Error("not back at the feed")
	}
}

// TestTotalBudget stops many subscribers, each with few events waiting. Together they must stay
// within the budget for all.
func TestTotalBudget(t *testing.T) {
	t.Parallel()
	const total = 200 << 10
	r := newRig(t, Options{Progress: time.Hour, TotalBytes: total})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "v TEXT")
	other := r.create("u", catalog.Shared, 2, 1, "id BIGINT", "v TEXT")
	var asleep []*Subscription
	for i := range 20 {
		from := []string{"t", "u"}[i%2]
		s := r.subscribe(testContext(t), Request{SQL: "SELECT *, " + strings.Repeat("1 + ", i) + "1 AS n FROM " + from})
		until(t, s, isReady)
		asleep = append(asleep, s)
	}
	text, most := strings.Repeat("x", 1000), int64(0)
	const rows = 100
	for i := range rows {
		r.write(r.put(table, i, text))
		r.write(r.put(other, i, text))
		most = max(most, r.registry.feeds.Backlog())
	}
	if most > total+total/2 { // both feeds may publish some changes before one checks the total
		t.Errorf("%d bytes waited, %d may", most, total)
	}
	for _, s := range asleep {
		exactly(t, s, rows)
	}
	r.eventually("all is given back", func() bool {
		for _, s := range asleep {
			s.Close()
		}
		return r.registry.feeds.Backlog() == 0
	})
}

// TestSubscriberResumedAfterFailure makes a query fail on a change that one of its subscribers has
// behind it. Only the other one ends.
func TestSubscriberResumedAfterFailure(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT", "n BIGINT")
	const sql = "SELECT id FROM t WHERE n + 9223372036854775800 > 0"
	before := r.subscribe(testContext(t), Request{SQL: sql})
	until(t, before, isReady)
	r.write(r.put(table, 1, 1))
	at := r.write(r.put(table, 2, 9223372036854775807)).Position
	behind := r.subscribe(testContext(t), Request{SQL: sql, From: &at})
	until(t, behind, isReady)
	r.write(r.put(table, 3, 1))
	if got := until(t, before, func(e received) bool { return e.Type == event.Failed }); len(got) != 2 || got[0].Type != event.Inserted {
		t.Errorf("got %v", got)
	}
	if got := exactly(t, behind, 1); got[0].Type != event.Inserted || !strings.Contains(got[0].Data, `{"id":3}`) {
		t.Errorf("got %v", got)
	}
}

// TestResumeInsideAnEntry resumes after each change of one log entry, while the feed has read
// further.
func TestResumeInsideAnEntry(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 3, 1, "id BIGINT")
	watcher := r.subscribe(testContext(t), Request{SQL: "SELECT * FROM t"})
	until(t, watcher, isReady)
	var entry []mutation.Mutation
	for i := range 9 {
		entry = append(entry, r.put(table, i))
	}
	r.write(entry...)
	all := exactly(t, watcher, len(entry))
	for i, e := range all {
		s := r.subscribe(testContext(t), Request{SQL: "SELECT * FROM t", From: &e.Cursor})
		until(t, s, isReady)
		if rest := all[i+1:]; len(rest) > 0 {
			if got := exactly(t, s, len(rest)); got[0].Data != rest[0].Data {
				t.Errorf("behind %s: got %v", e.Cursor, got)
			}
		}
		s.Close()
	}
}

// TestProgressOfIdleSubscribers moves the log on without a change that concerns the subscribers.
func TestProgressOfIdleSubscribers(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: 10 * time.Millisecond})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT")
	var idle []*Subscription
	for range 3 {
		s := r.subscribe(testContext(t), Request{SQL: "SELECT * FROM t WHERE id < 0"})
		until(t, s, isReady)
		idle = append(idle, s)
	}
	at := r.write(r.put(table, 1)).Position
	for _, s := range idle {
		got := until(t, s, func(e received) bool { return e.Cursor.Covers(at) })
		if last := got[len(got)-1]; last.Type != event.Progress {
			t.Errorf("got %v", got)
		}
	}
	brief, cancel := context.WithTimeout(testContext(t), 50*time.Millisecond)
	defer cancel()
	if d, err := idle[0].Next(brief); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("while the log stands still: %v, %v", copyEvents(d), err)
	}
}

// runSleepyClient runs a subscriber that coalesces and sometimes sleeps, until it has reached the
// position that end returns.
func runSleepyClient(ctx context.Context, r *rig, rnd *rand.Rand, c *testClient, end func() (log.Position, bool)) error {
	s, err := r.registry.Subscribe(ctx, Request{SQL: c.query.sql, Snapshot: true, Coalesce: true})
	if err != nil {
		return err
	}
	defer s.Close()
	c.held = newHeldRows()
	for {
		if rnd.IntN(4) == 0 {
			asleep, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
			// it may stand still
			_ = r.log.Wait(asleep, after(r.log.Position(), log.Index(rnd.IntN(8))))
			cancel()
		}
		d, err := s.Next(ctx)
		if err != nil {
			return err
		}
		for _, e := range copyEvents(d) {
			if err := c.held.apply(e); err != nil {
				return err
			}
			if e.Cursor.IsZero() {
				continue // the client has some rows in a later state than others
			}
			c.recordState()
			if at, known := end(); known && e.Cursor.Covers(at) {
				return nil
			}
		}
	}
}

// TestCoalesce compares the rows that coalescing subscribers have at every cursor with the log.
func TestCoalesce(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	rnd := seed.Rand(t)
	r := newRig(t, Options{Progress: 5 * time.Millisecond, BufferBytes: 4000})
	table := r.create("t", catalog.Shared, 3, 1, "id BIGINT", "a BIGINT", "b TEXT", "c DOUBLE")
	writers := startLoad(r, table, rnd, 2, 20)
	var end atomic.Pointer[log.Position]
	var clients []*testClient
	var wg sync.WaitGroup
	for range 6 {
		c := &testClient{query: randomQuery(t, rnd, table)}
		clients = append(clients, c)
		own, ctx := rand.New(rand.NewPCG(rnd.Uint64(), 5)), testContext(t)
		wg.Go(func() {
			c.err = runSleepyClient(ctx, r, own, c, func() (log.Position, bool) {
				at := end.Load()
				if at == nil {
					return log.Position{}, false
				}
				return *at, true
			})
		})
	}
	waitForChanges(t, r, table, 3000)
	writers.end()
	last := r.log.Position()
	end.Store(&last)
	r.write(r.remove(table, -1)) // wakes the clients that have reached the end already
	wg.Wait()
	history, total := readChanges(t, r, table), 0
	for _, c := range clients {
		c.check(t, history)
		total += len(c.states)
	}
	t.Logf("%d changes, %d comparisons", len(history.all), total)
}

func TestNetChange(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT", "v BIGINT")
	r.write(r.put(table, 1, 1), r.put(table, 2, 1), r.put(table, 3, 1), r.put(table, 6, -1))
	s := r.subscribe(testContext(t), Request{SQL: "SELECT * FROM t WHERE v > 0", Coalesce: true})
	until(t, s, isReady)
	end := r.write(
		r.put(table, 1, 2), r.put(table, 1, 3), // updated twice
		r.put(table, 2, 2), r.remove(table, 2), // updated, then gone
		r.put(table, 3, 2), r.put(table, 3, 1), // as it was
		r.put(table, 4, 1), r.put(table, 4, 2), // new, then updated
		r.put(table, 5, 1), r.remove(table, 5), // came and went
		r.put(table, 6, 1), r.put(table, 6, 2), // entered, then updated
	).Position
	got := copyEvents(next(t, s))
	expect(t, got,
		`update {"old":{"id":1,"v":1},"new":{"id":1,"v":3},"partition":0,"offset":5,"timestamp":T}`,
		`delete {"row":{"id":2,"v":1},"transition":"delete","partition":0,"offset":7,"timestamp":T}`,
		`insert {"row":{"id":4,"v":2},"transition":"insert","partition":0,"offset":11,"timestamp":T}`,
		`insert {"row":{"id":6,"v":2},"transition":"enter","partition":0,"offset":15,"timestamp":T}`)
	for i, e := range got {
		if last := i == len(got)-1; last != e.Cursor.Covers(end) {
			t.Errorf("event %d has cursor %s", i, e.Cursor)
		}
	}
	r.write(r.put(table, 7, 1), r.remove(table, 7))
	if got := copyEvents(next(t, s)); len(got) != 1 || got[0].Type != event.Progress {
		t.Errorf("what comes to nothing: %v", got)
	}
}
