package subscribe

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/event"
)

// channelSink is a DirectSink that accepts deliveries until its buffer is full.
type channelSink chan *event.Delivery

func (c channelSink) TrySend(d *event.Delivery) bool {
	select {
	case c <- d:
		return true
	default:
		return false
	}
}

// TestDirectSink checks that the sink receives events while Next is waiting. Next returns the
// deliveries that the sink rejects and all events that do not come from the feed.
func TestDirectSink(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT", "n BIGINT")
	s := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t WHERE n + 9223372036854775800 > 0"})
	until(t, s, isReady)
	sink := make(channelSink, 2)
	s.SetDirectSink(sink)
	returned := make(chan []received)
	go func() {
		defer close(returned)
		for {
			d, err := s.Next(testContext(t))
			if err != nil {
				return
			}
			returned <- copyEvents(d)
		}
	}()
	r.eventually("Next waits", func() bool {
		s.table.listener.parkMu.Lock()
		defer s.table.listener.parkMu.Unlock()
		return s.table.listener.parked
	})
	for id := range 3 {
		// A lagging feed would combine several rows into one delivery.
		r.eventually("each row is sent separately", func() bool { return len(sink) == id })
		r.write(r.put(table, id, 0))
	}
	if got := <-returned; len(got) != 1 || !strings.Contains(got[0].Data, `{"id":2}`) {
		t.Errorf("Next returned %v", got)
	}
	for _, row := range []string{`{"id":0}`, `{"id":1}`} {
		if got := copyEvents(<-sink); len(got) != 1 || !strings.Contains(got[0].Data, row) {
			t.Errorf("the sink received %v, want %s", got, row)
		}
	}
	r.write(r.put(table, 3, 9223372036854775807))
	if got := <-returned; len(got) != 1 || got[0].Type != event.Failed {
		t.Errorf("Next returned %v when the query failed", got)
	}
	if got, open := <-returned; open {
		t.Errorf("Next returned %v after the end", got)
	}
	if len(sink) > 0 {
		t.Errorf("the sink received %v after the end", copyEvents(<-sink))
	}
}

// TestDirectSinkAtTheEnd ends subscriptions that have a sink while Next is waiting.
func TestDirectSinkAtTheEnd(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	r.create("t", catalog.Shared, 1, 1, "id BIGINT")
	for name, end := range map[string]func(s *Subscription, cancel context.CancelFunc){
		"closed":   func(s *Subscription, _ context.CancelFunc) { s.Close() },
		"context":  func(_ *Subscription, cancel context.CancelFunc) { cancel() },
		"a notice": func(s *Subscription, _ context.CancelFunc) { s.life.Dismiss(event.TableDropped("t")) },
	} {
		s := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t"})
		until(t, s, isReady)
		s.SetDirectSink(make(channelSink))
		ctx, cancel := context.WithCancel(testContext(t))
		defer cancel()
		ended := make(chan error)
		go func() {
			d, err := s.Next(ctx)
			if d != nil {
				err = d.Events[0].Problem
			}
			ended <- err
		}()
		r.eventually("Next waits", func() bool {
			s.table.listener.parkMu.Lock()
			defer s.table.listener.parkMu.Unlock()
			return s.table.listener.parked
		})
		end(s, cancel)
		if err := <-ended; !errors.Is(err, event.ErrClosed) && !errors.Is(err, context.Canceled) && !problem.Is(err, problem.UnknownTable) {
			t.Errorf("%s: %v", name, err)
		}
		s.Close()
	}
}
