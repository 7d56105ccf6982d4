package ws

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"sync"

	"kalamlog.dev/kalam/api/http/live"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/service/slots"
	"kalamlog.dev/kalam/subscribe/event"
)

// socketSubscription is a live query on a WebSocket. Its events are interleaved with all other
// messages. If the client uses credit-based flow control, events wait for credit and the
// subscription pauses at its position in the log.
type socketSubscription struct {
	id     string
	cancel context.CancelCauseFunc
	more   chan struct{} // signaled when credit is granted

	mu     sync.Mutex
	credit int64 // number of events that may be sent; negative means no limit
}

var errUnsubscribed = errors.New("api: unsubscribed")

// subscribe starts a live query.
func (k *socket) subscribe(ctx context.Context, m *wire.SocketRequest, _ int) error {
	ctx, cancel := context.WithCancelCause(ctx)
	f := &socketSubscription{id: m.ID, cancel: cancel, more: make(chan struct{}, 1), credit: -1}
	if m.Credit != nil {
		f.credit = max(0, *m.Credit)
	}
	if p := k.register(f); p != nil {
		cancel(p)
		return k.refuse(m.ID, p)
	}
	k.run(0, func() {
		defer cancel(nil)
		last := k.follow(ctx, f, m.Body)
		if k.unregister(ctx, f) {
			last = response.Encode(wire.SocketAnswer{ID: f.id, Status: http.StatusOK, Body: json.RawMessage("{}")})
		}
		if last != nil {
			_ = k.send(last) // a failed send aborts the connection
		}
	})
	return nil
}

// register reserves the ID of f and counts f as work.
func (k *socket) register(f *socketSubscription) *problem.Error {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.mu.draining:
		return problem.New(problem.ShuttingDown, "the server is shutting down")
	case k.mu.subscriptions[f.id] != nil:
		return problem.New(problem.BadRequest, "a live query with the id %q is open on this connection", f.id)
	case len(k.mu.subscriptions) >= maxSocketSubscriptions:
		return problem.New(problem.Overloaded, "a connection takes %d live queries", maxSocketSubscriptions).WithHint("open another one")
	}
	k.mu.subscriptions[f.id] = f
	k.work.Add(1)
	return nil
}

// unregister releases the ID of f and reports whether the client has unsubscribed.
func (k *socket) unregister(ctx context.Context, f *socketSubscription) (asked bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.mu.subscriptions, f.id)
	return errors.Is(context.Cause(ctx), errUnsubscribed)
}

// follow sends the events of a live query until it ends. It returns the final message, which gives
// the reason, or nil if the client has disconnected.
func (k *socket) follow(ctx context.Context, f *socketSubscription, body []byte) []byte {
	sub, err := k.handler.Live.Open(ctx, body)
	if err != nil {
		return k.queryRefusal(f.id, err)
	}
	defer sub.Close()
	select {
	case <-k.shuttingDown: // the node was isolated while the query started
		return k.refusal(f.id, slots.ErrShuttingDown())
	default:
	}
	var buf []byte
	for {
		d, err := sub.Next(ctx)
		var events []event.Event
		if err == nil {
			events = d.Events
		}
		for i := range events {
			e := &events[i]
			if e.Type == event.Failed {
				return appendMessage(nil, f.id, e)
			}
			if err = f.consumeCredit(ctx, k.shuttingDown); err != nil {
				break
			}
			buf = appendMessage(buf[:0], f.id, e)
			if k.send(buf) != nil {
				return nil
			}
		}
		if err != nil {
			return appendMessage(nil, f.id, &event.Event{Type: event.Failed, Problem: response.Problem(err)})
		}
		if cap(buf) > response.BufferBytes {
			buf = nil
		}
	}
}

// queryRefusal returns the message that rejects a live query. If the caller's login has ended, this
// is the same event that ends open queries, after which clients sign in again.
func (k *socket) queryRefusal(id string, err error) []byte {
	if err = k.Explain(err); problem.Is(err, problem.Unauthorized) {
		return appendMessage(nil, id, &event.Event{Type: event.Failed, Problem: response.Problem(err)})
	}
	return k.refusal(id, err)
}

// appendMessage appends an event as a wire.SocketEvent.
func appendMessage(dst []byte, id string, e *event.Event) []byte {
	dst = append(dst, `{"id":`...)
	dst = jsonscan.AppendString(dst, id)
	return live.AppendEvent(append(dst, ','), e)
}

// consumeCredit takes credit for one event, and waits if there is none. Shutdown interrupts the
// wait.
func (f *socketSubscription) consumeCredit(ctx context.Context, shuttingDown <-chan struct{}) error {
	for {
		f.mu.Lock()
		credit := f.credit
		if credit > 0 {
			f.credit--
		}
		f.mu.Unlock()
		if credit != 0 {
			return ctx.Err()
		}
		select {
		case <-f.more:
		case <-ctx.Done():
			return ctx.Err()
		case <-shuttingDown:
			return problem.New(problem.ShuttingDown, "the server is shutting down").WithHint("reconnect and resume after the last position")
		}
	}
}

// grantCredit lets a live query send more events. It sends a response only on error.
func (k *socket) grantCredit(_ context.Context, m *wire.SocketRequest, _ int) error {
	if m.Credit == nil || *m.Credit < 1 {
		return k.refuse(m.ID, problem.New(problem.BadRequest, "credit is a number of events, from 1"))
	}
	k.mu.Lock()
	f := k.mu.subscriptions[m.ID]
	k.mu.Unlock()
	if f == nil {
		return nil // the query ended while the grant was in transit
	}
	f.mu.Lock()
	if f.credit >= 0 {
		f.credit += min(*m.Credit, math.MaxInt64-f.credit)
	}
	f.mu.Unlock()
	select {
	case f.more <- struct{}{}:
	default:
	}
	return nil
}

// unsubscribe ends a live query. The response follows its last event.
func (k *socket) unsubscribe(_ context.Context, m *wire.SocketRequest, _ int) error {
	k.mu.Lock()
	f := k.mu.subscriptions[m.ID]
	if f != nil {
		f.cancel(errUnsubscribed)
	}
	k.mu.Unlock()
	if f == nil {
		return k.refuse(m.ID, problem.New(problem.UnknownLiveQuery, "no live query has the id %q on this connection", m.ID))
	}
	return nil
}
