package subscribe

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
)

// mailbox is a Taker with room for some deliveries.
type mailbox chan *Delivery

func (m mailbox) Take(d *Delivery) bool {
	select {
	case m <- d:
		return true
	default:
		return false
	}
}

// TestTaker gives events to a taker while Next waits. What it has no room for, and all that is not
// an event of the feed, Next returns.
func TestTaker(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT", "n BIGINT")
	s := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t WHERE n + 9223372036854775800 > 0"})
	until(t, s, isReady)
	taken := make(mailbox, 2)
	s.GiveTo(taken)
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
		s.acting.Lock()
		defer s.acting.Unlock()
		return s.lent
	})
	for id := range 3 {
		// A feed that is behind would put several rows into one delivery.
		r.eventually("each row is taken alone", func() bool { return len(taken) == id })
		r.write(r.put(table, id, 0))
	}
	if got := <-returned; len(got) != 1 || !strings.Contains(got[0].Data, `{"id":2}`) {
		t.Errorf("Next returned %v", got)
	}
	for _, row := range []string{`{"id":0}`, `{"id":1}`} {
		if got := copyEvents(<-taken); len(got) != 1 || !strings.Contains(got[0].Data, row) {
			t.Errorf("taken: %v, want %s", got, row)
		}
	}
	r.write(r.put(table, 3, 9223372036854775807))
	if got := <-returned; len(got) != 1 || got[0].Type != Failed {
		t.Errorf("Next returned %v when the query failed", got)
	}
	if got, open := <-returned; open {
		t.Errorf("behind the end: %v", got)
	}
	if len(taken) > 0 {
		t.Errorf("taken behind the end: %v", copyEvents(<-taken))
	}
}

// TestTakerAtTheEnd ends subscriptions whose Next waits and lets a taker have the events.
func TestTakerAtTheEnd(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	r.create("t", catalog.Shared, 1, 1, "id BIGINT")
	for name, end := range map[string]func(s *Subscription, cancel context.CancelFunc){
		"closed":   func(s *Subscription, _ context.CancelFunc) { s.Close() },
		"context":  func(_ *Subscription, cancel context.CancelFunc) { cancel() },
		"a notice": func(s *Subscription, _ context.CancelFunc) { s.endWithNotice(errDroppedTable("t")) },
	} {
		s := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t"})
		until(t, s, isReady)
		s.GiveTo(make(mailbox))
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
			s.acting.Lock()
			defer s.acting.Unlock()
			return s.lent
		})
		end(s, cancel)
		if err := <-ended; !errors.Is(err, errClosed) && !errors.Is(err, context.Canceled) && !problem.Is(err, problem.UnknownTable) {
			t.Errorf("%s: %v", name, err)
		}
		s.Close()
	}
}
