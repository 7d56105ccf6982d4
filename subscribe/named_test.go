package subscribe

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/stored"
)

// named starts or resumes the live query "orders" and returns its first events.
func (r *rig) named(change func(*Request)) (*Subscription, []received) {
	r.t.Helper()
	q := Request{Name: "orders", SQL: "SELECT id FROM t WHERE id > $1", Params: []datum.Value{datum.IntOf(datum.BigInt, 0)}, Snapshot: true}
	if change != nil {
		change(&q)
	}
	s := r.subscribe(testContext(r.t), q)
	return s, until(r.t, s, isReady)
}

func bySQL(*Request)      {}
func byName(q *Request)   { q.SQL, q.Params = "", nil }
func byClient(q *Request) { q.Ack = stored.AckClient }

func TestNamedQueryResumesAfterDeliveredEvents(t *testing.T) {
	t.Parallel()
	r := newStoringRig(t, Options{Progress: time.Hour, StoreInterval: time.Millisecond, ResumeWithin: time.Millisecond})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT")
	r.write(r.put(table, 1))
	s, first := r.named(nil)
	if len(first) != 3 {
		t.Fatalf("the first time: %v", first)
	}
	r.write(r.put(table, 2))
	exactly(t, s, 1)
	s.Confirm()
	r.write(r.put(table, 3))
	exactly(t, s, 1) // which the subscriber may not have got
	s.Close()
	for _, change := range []func(*Request){bySQL, byName} {
		s, again := r.named(change)
		if got := exactly(t, s, 1); len(again) != 2 || !strings.Contains(got[0].Data, `"id":3`) {
			t.Errorf("resumed: %v, %v", again, got)
		}
		s.Close()
	}
	r.eventually("the row has the last position that was delivered", func() bool {
		at := r.storedRows()["orders"].Column(columnPosition)
		return !at.IsNull() && at.Str() == mustPosition(t, r.registry, "orders")
	})
	r.restart()
	r.write(r.put(table, 4))
	s, _ = r.named(byName)
	if got := exactly(t, s, 2); !strings.Contains(got[0].Data, `"id":3`) || !strings.Contains(got[1].Data, `"id":4`) {
		t.Errorf("after a restart: %v", got)
	}
	if row := r.storedRows()["orders"]; row.Column(columnDelivered).Int() == 0 {
		t.Errorf("row %v", row.Values())
	}
}

// TestNamedQueryResumesWhileItsPositionIsWritten ends and resumes a query while the store writes its
// row in the background. Each change must be delivered once.
func TestNamedQueryResumesWhileItsPositionIsWritten(t *testing.T) {
	t.Parallel()
	r := newStoringRig(t, Options{Progress: time.Hour, StoreInterval: time.Microsecond})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT")
	s, _ := r.named(nil)
	for round := range 200 {
		for id := 2*round + 1; id <= 2*round+2; id++ {
			r.write(r.put(table, id))
			if got := exactly(t, s, 1); !strings.Contains(got[0].Data, fmt.Sprintf(`"id":%d}`, id)) {
				t.Fatalf("instead of row %d: %v", id, got)
			}
		}
		s.Confirm()
		s.Close()
		time.Sleep(time.Duration(round%20) * 50 * time.Microsecond) // meet the write in each of its phases
		var again []received
		if s, again = r.named(byName); len(again) != 2 {
			t.Fatalf("resumed in round %d: %v", round, again)
		}
	}
}

// mustPosition returns the position that a stored query would resume at.
func mustPosition(t *testing.T, r *Registry, id string) string {
	t.Helper()
	row, err := r.store.Read(id)
	if err != nil || row == nil || row.Position == nil {
		t.Fatalf("row %+v, %v", row, err)
	}
	return row.Position.String()
}

func TestNamedQueryResumesAfterAcknowledgedEvents(t *testing.T) {
	t.Parallel()
	r := newStoringRig(t, Options{Progress: time.Hour, StoreInterval: time.Millisecond})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT")
	s, first := r.named(byClient)
	ctx := testContext(t)
	ack := func(at log.Position) {
		t.Helper()
		if err := r.registry.Ack(ctx, "orders", at); err != nil {
			t.Fatal(err)
		}
	}
	ack(first[len(first)-1].Cursor)
	var cursors []log.Position
	for id := range 4 {
		r.write(r.put(table, id+1))
		cursors = append(cursors, exactly(t, s, 1)[0].Cursor)
		s.Confirm()
	}
	ack(cursors[1])
	ack(cursors[0]) // late: it changes nothing
	r.restart()     // without any grace: an acknowledged position is durable
	s, _ = r.named(byName)
	if got := exactly(t, s, 2); !strings.Contains(got[0].Data, `"id":3`) {
		t.Errorf("resumed: %v", got)
	}
	for what, err := range map[string]error{
		"the future":    r.registry.Ack(ctx, "orders", log.PositionOf(log.Part{Group: 1, Index: 1 << 40})),
		"another group": r.registry.Ack(ctx, "orders", log.PositionOf(log.Part{Group: 2, Index: 1})),
		"no position":   r.registry.Ack(ctx, "orders", log.Position{}),
	} {
		if !problem.Is(err, problem.PositionInvalid) {
			t.Errorf("acknowledged %s: %v", what, err)
		}
	}
	if err := r.registry.Ack(as(ctx, "bob"), "orders", cursors[3]); !problem.Is(err, problem.UnknownLiveQuery) {
		t.Errorf("acknowledged another's: %v", err)
	}
}

func TestNamedQueryHasOneSubscriber(t *testing.T) {
	t.Parallel()
	r := newStoringRig(t, Options{Progress: time.Hour, StoreInterval: time.Millisecond})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT")
	before, _ := r.named(nil)
	told := make(chan []received, 1)
	go func() { told <- until(t, before, isFailed) }()
	now, _ := r.named(nil)
	if got := <-told; !strings.Contains(got[0].Data, "resumed elsewhere") {
		t.Errorf("the one before got %v", got)
	}
	r.write(r.put(table, 1))
	exactly(t, now, 1)

	for name, q := range map[string]Request{
		"another query":      {Name: "orders", SQL: "SELECT id FROM t"},
		"another parameter":  {Name: "orders", SQL: "SELECT id FROM t WHERE id > $1", Params: []datum.Value{datum.IntOf(datum.BigInt, 1)}},
		"another's":          {Name: "orders"},
		"the id of no query": {Name: now.ID() + "x"},
		"no name":            {Name: "a b", SQL: "SELECT id FROM t"},
		"replace nothing":    {Replace: true, SQL: "SELECT id FROM t"},
		"no such mode":       {Name: "x", Ack: "never", SQL: "SELECT id FROM t"},
	} {
		ctx := testContext(t)
		if name == "another's" {
			ctx = as(ctx, "bob")
		}
		if _, err := r.registry.Subscribe(ctx, q); problem.As(err) == nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	r.write(r.put(table, 2))
	exactly(t, now, 1) // none of them has ended it

	other, first := r.named(func(q *Request) { q.SQL, q.Params, q.Replace = "SELECT id FROM t WHERE id = 2", nil, true })
	if len(first) != 3 || !strings.Contains(first[1].Data, `"id":2`) {
		t.Errorf("replaced: %v", first)
	}
	r.write(r.remove(r.liveQueries(), "orders"))
	if got := until(t, other, isFailed); !strings.Contains(got[0].Data, "was killed") {
		t.Errorf("killed: %v", got)
	}
	if _, err := r.registry.Subscribe(testContext(t), Request{Name: "orders"}); !problem.Is(err, problem.UnknownLiveQuery) {
		t.Errorf("after it was killed: %v", err)
	}
	if rows := r.storedRows(); len(rows) != 0 {
		t.Errorf("stored again: %v", rows)
	}
}

// TestNamedQueryMovesToAnotherNode uses two registries over one log, as two nodes have.
func TestNamedQueryMovesToAnotherNode(t *testing.T) {
	t.Parallel()
	r := newStoringRig(t, Options{Progress: time.Hour, StoreInterval: time.Millisecond})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT")
	there := New(Options{Log: r.log, Materializer: r.state, Writer: r.writer, Node: 2, Progress: time.Hour, StoreInterval: time.Millisecond})
	defer there.Close()
	here, _ := r.named(nil)
	r.write(r.put(table, 1))
	exactly(t, here, 1)
	here.Confirm()
	r.eventually("the row has the position", func() bool { return r.storedRows()["orders"].Column(columnDelivered).Int() == 1 })
	moved, err := there.Subscribe(testContext(t), Request{Name: "orders"})
	if err != nil {
		t.Fatal(err)
	}
	if got := until(t, here, isFailed); !strings.Contains(got[0].Data, "resumed at node 2") {
		t.Errorf("the one before got %v", got)
	}
	r.write(r.put(table, 2))
	if got := exactly(t, moved, 3); !strings.Contains(got[2].Data, `"id":2`) {
		t.Errorf("the other node told %v", got)
	}
	moved.Confirm()
	r.eventually("the other node writes the position", func() bool { return r.storedRows()["orders"].Column(columnDelivered).Int() == 2 })
	back, first := r.named(byName)
	if got := until(t, moved, isFailed); !strings.Contains(got[0].Data, "resumed at node 1") || len(first) != 2 {
		t.Errorf("moved back: %v, %v", got, first)
	}
	r.write(r.put(table, 3))
	exactly(t, back, 1)
}

func isFailed(e received) bool { return e.Type == event.Failed }

// TestNamedQueryResumedByManyAtOnce lets several subscribers resume one query at the same time,
// again and again. Each change must reach one of them.
func TestNamedQueryResumedByManyAtOnce(t *testing.T) {
	t.Parallel()
	r := newStoringRig(t, Options{Progress: time.Hour, StoreInterval: time.Millisecond})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT")
	const changes, subscribers = 100, 4
	seen := make(chan string, changes*subscribers)
	// from here on nothing is missed
	r.subscribe(testContext(t), Request{Name: "shared", SQL: "SELECT id FROM t"})
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	done := make(chan error, subscribers)
	for range subscribers {
		go func() {
			for ctx.Err() == nil {
				s, err := r.registry.Subscribe(ctx, Request{Name: "shared", SQL: "SELECT id FROM t"})
				if problem.Is(err, problem.Serialization) {
					continue
				}
				if err != nil {
					done <- err
					return
				}
				for last := false; !last; {
					d, err := s.Next(ctx)
					if last = err != nil; last {
						break
					}
					for _, e := range d.Events {
						last = last || e.Type == event.Failed
						if e.Type == event.Inserted {
							seen <- string(e.Data)
						}
					}
				}
				s.Close()
			}
			done <- nil
		}()
	}
	var writer sync.WaitGroup
	defer writer.Wait() // the last change may be told before its write is answered
	writer.Go(func() {
		for id := range changes {
			r.write(r.put(table, id))
		}
	})
	distinct := map[string]bool{}
	for len(distinct) < changes {
		select {
		case data := <-seen:
			distinct[data] = true
		case <-testContext(t).Done():
			t.Fatalf("%d of %d changes were told", len(distinct), changes)
		}
	}
	cancel()
	for range subscribers {
		if err := <-done; err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	}
}

// TestTransientIsConfirmedOnlyByConfirm reads twice, as a poll does before it sends its reply.
func TestTransientIsConfirmedOnlyByConfirm(t *testing.T) {
	t.Parallel()
	r := newStoringRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT")
	s := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t", Name: "n", Transient: true})
	until(t, s, isReady)
	first := r.write(r.put(table, 1)).Position
	exactly(t, s, 1)
	r.write(r.put(table, 2))
	exactly(t, s, 1)
	if at, _ := s.entry.Confirmed(); at.Covers(first) {
		t.Errorf("%s is confirmed before the reply is sent", at)
	}
	s.Confirm()
	if at, _ := s.entry.Confirmed(); !at.Covers(first) {
		t.Errorf("only %s is confirmed after the reply", at)
	}
}
