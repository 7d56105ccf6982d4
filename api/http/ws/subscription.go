package ws

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"slices"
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
		sub, err := k.handler.Live.Open(ctx, m.Body)
		if err != nil {
			k.finish(ctx, f, k.queryRefusal(f.id, err))
			return
		}
		k.follow(ctx, f, sub, true)
	})
	return nil
}

// finish sends the final message of a live query, which may be nil.
func (k *socket) finish(ctx context.Context, f *socketSubscription, last []byte) {
	defer f.cancel(nil)
	if k.unregister(ctx, f) {
		last = response.Encode(wire.SocketAnswer{ID: f.id, Status: http.StatusOK, Body: json.RawMessage("{}")})
	}
	if last != nil {
		_ = k.send(last) // a failed send aborts the connection
	}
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

// follow sends the events of a live query until it ends. The start of a query needs a large stack, so another
// goroutine takes over after it.
func (k *socket) follow(ctx context.Context, f *socketSubscription, sub live.Subscription, starting bool) {
	var last []byte
	started := false
	defer func() {
		if !started {
			sub.Close()
			k.finish(ctx, f, last)
		}
	}()
	if starting && k.isShuttingDown() { // the node was isolated while the query started
		last = k.refusal(f.id, slots.ErrShuttingDown())
		return
	}
	for ended := false; !ended && !started; {
		d, err := sub.Next(ctx)
		last, ended = k.forward(ctx, f, d, err)
		started = starting && !ended && slices.ContainsFunc(d.Events, endsStart)
	}
	if started {
		k.work.Add(1)
		go k.task(0, func() { k.follow(ctx, f, sub, false) })()
	}
}

func (k *socket) isShuttingDown() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.mu.draining
}

func endsStart(e event.Event) bool { return e.Type == event.Ready || e.Type == event.Consistent }

// messageOverhead is the approximate size of a message without its data.
const messageOverhead = 128

// forward sends the outcome of Next, in one write if the credit suffices. If the query has ended, it returns the
// final message, or nil if the client has disconnected.
func (k *socket) forward(ctx context.Context, f *socketSubscription, d *event.Delivery, err error) (last []byte, ended bool) {
	var buf []byte
	for i := 0; err == nil && i < len(d.Events); i++ {
		e := &d.Events[i]
		if e.Type == event.Failed {
			return appendMessage(nil, f.id, e), true
		}
		var spare bool
		if spare, err = f.consumeCredit(ctx, k.shuttingDown); err != nil {
			break
		}
		buf = appendMessage(slices.Grow(buf[:0], len(e.Data)+messageOverhead), f.id, e)
		if k.SendCorked(buf, spare && i+1 < len(d.Events)) != nil {
			return nil, true
		}
	}
	if err != nil {
		return appendMessage(nil, f.id, &event.Event{Type: event.Failed, Problem: response.Problem(err)}), true
	}
	return nil, false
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
// wait. spare reports that the next call will not wait.
func (f *socketSubscription) consumeCredit(ctx context.Context, shuttingDown <-chan struct{}) (spare bool, _ error) {
	for {
		f.mu.Lock()
		credit := f.credit
		if credit > 0 {
			f.credit--
		}
		f.mu.Unlock()
		if credit != 0 {
			return credit != 1, ctx.Err()
		}
		select {
		case <-f.more:
		case <-ctx.Done():
			return false, ctx.Err()
		case <-shuttingDown:
			return false, problem.New(problem.ShuttingDown, "the server is shutting down").WithHint("reconnect and resume after the last position")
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
