package link

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/wire"
)

// Subscription is a live query. Only one loop at a time may read it. Close, Position and
// Acknowledge may be called from any goroutine.
type Subscription struct {
	client   *Client
	options  []Option
	settings *settings             // of the user whose rows were delivered
	request  wire.SubscribeRequest // without From
	ctx      context.Context       // of Subscribe; the iterator that Events returns has no other
	fault    error                 // in the options

	id      string // under which the server knows the live query
	started bool   // initial rows have come, but not Ready
	ready   bool   // Ready has come
	fresh   bool   // after a reset: resume with new initial rows

	plain     bool    // rows are passed on as they come
	due       []Event // events that belong together and are not all delivered
	dueCursor string  // position after the last of them

	mu struct {
		sync.Mutex
		cursor string                  // position after the last event; empty: cannot resume
		owner  *settings               // of the last Ready, or of Subscribe before the first
		void   bool                    // between a Reset and its Ready
		closed bool                    // Close was called
		stop   context.CancelCauseFunc // ends the loop that reads; nil: there is none

		warnings []string
	}
}

var (
	errClosed = errors.New("link: the subscription is closed")
	errInUse  = errors.New("link: another loop reads this subscription")
	errLeft   = errors.New("link: the loop was left")
	errMisfit = errors.New("link: an event does not fit the columns that the server has announced")
)

// Subscribe returns the live query sql, which can be any deterministic SELECT. It connects when
// Events is read, and ends with ctx.
func (c *Client) Subscribe(ctx context.Context, sql string, options ...Option) *Subscription {
	s := &Subscription{client: c, options: options, ctx: ctx}
	s.settings, s.fault = c.settingsFor(forSubscribe, options)
	if s.fault != nil {
		return s
	}
	s.request = wire.SubscribeRequest{
		SQL: sql, Params: s.settings.params, Namespace: s.settings.namespace, Dialect: s.settings.dialect, Snapshot: s.settings.snapshot,
		LastRows: s.settings.lastRows, AtLeast: s.settings.atLeast, Coalesce: s.settings.coalesce, Name: s.settings.name,
		Replace: s.settings.replace,
	}
	if s.request.Name != "" {
		s.request.Ack = "client"
	}
	s.mu.cursor, s.mu.owner = s.settings.from, s.settings
	return s
}

// Position returns the position after the last event that Events has returned. Another process can
// resume there with From. It is empty until Ready.
func (s *Subscription) Position() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.cursor
}

// Warnings returns the server's current warnings about the query, such as that one of its tables has
// stopped following its source. They are updated while a loop reads the subscription. Warnings may be
// called from any goroutine.
func (s *Subscription) Warnings() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.mu.warnings)
}

// Acknowledge says that everything up to position has been dealt with: the next subscription with
// the same Name starts after it. When Acknowledge returns nil this is durable.
//
// A position from before a Reset has no effect. From a change of user until the next Ready,
// Acknowledge returns ErrUserChanged.
func (s *Subscription) Acknowledge(ctx context.Context, position string) error {
	if s.fault != nil {
		return s.fault
	}
	body, err := json.Marshal(wire.Ack{Position: position})
	if err != nil {
		return fmt.Errorf("link: %w", err)
	}
	s.mu.Lock()
	settings, void := s.mu.owner, s.mu.void
	s.mu.Unlock()
	if void && !settings.session.hasEnded() {
		return nil
	}
	r := &request{method: http.MethodPost, path: "/v1/subscriptions/" + url.PathEscape(s.request.Name) + "/ack", body: body}
	return s.client.again(ctx, settings, r, func(ctx context.Context) error { return s.client.call(ctx, settings, *r, new(wire.Ack)) })
}

// Close ends the subscription. A loop that reads it ends without an error. Close is idempotent.
func (s *Subscription) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.closed = true
	if s.mu.stop != nil {
		s.mu.stop(errClosed)
	}
}

// Events returns an iterator over the events of the live query: first the matching rows, then every
// change, once and in order. After a lost connection it connects again and resumes after the last
// event that the loop has seen. A slow loop does not delay others. The loop ends with an error if
// the server refuses the query (*Error) or the context of Subscribe ends, and without an error
// after Close.
//
// Leaving the loop frees the resources of the query on the server. Another loop over Events resumes
// where the last one stopped.
func (s *Subscription) Events() iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		if err := s.read(false, yield); isFault(err) {
			yield(nil, err)
		}
	}
}

// isFault reports whether err has ended a loop that was neither left nor closed.
func isFault(err error) bool {
	return err != nil && !errors.Is(err, errClosed) && !errors.Is(err, errLeft)
}

// read delivers events, with plain as Messages wants them.
func (s *Subscription) read(plain bool, yield func(Event, error) bool) error {
	ctx, end, err := s.begin()
	if err != nil {
		return err
	}
	defer end()
	if len(s.due) > 0 && s.plain != plain {
		return errMixed
	}
	s.plain = plain
	for {
		if err := s.followUser(yield); err != nil {
			return err
		}
		if err := s.run(ctx, yield); errors.Is(err, errLeft) || !s.settings.session.hasEnded() {
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

// followUser moves on to the client's current user, if that has changed. The former user's rows are
// void even if the server refuses the query for the next one, and even if none was delivered: the
// program may have stored some.
func (s *Subscription) followUser(yield func(Event, error) bool) error {
	if !s.settings.session.hasEnded() {
		return nil
	}
	settings, err := s.client.settingsFor(forSubscribe, s.options)
	if err != nil {
		return err
	}
	s.settings, s.due = settings, nil
	return (&dispatcher{subscription: s, yield: yield}).reset("the user has changed")
}

// begin makes the caller the only loop that reads s.
func (s *Subscription) begin() (ctx context.Context, end func(), err error) {
	if s.fault != nil {
		return nil, nil, s.fault
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mu.closed:
		return nil, nil, errClosed
	case s.mu.stop != nil:
		return nil, nil, errInUse
	}
	ctx, stop := context.WithCancelCause(s.ctx)
	s.mu.stop = stop
	return ctx, func() {
		stop(nil)
		s.mu.Lock()
		s.mu.stop = nil
		s.mu.Unlock()
	}, nil
}

// run delivers events over as many connections as it takes, until the user changes.
func (s *Subscription) run(ctx context.Context, yield func(Event, error) bool) error {
	ctx, release := s.settings.session.bind(ctx)
	defer release()
	if err := s.deliver(yield); err != nil {
		return err
	}
	var refused time.Time // since when the source of tokens has had no valid one
	for failures := 0; ; failures++ {
		began := now()
		delivered, err := s.follow(ctx, yield)
		s.client.seen.forgetIfLost(err)
		if delivered {
			refused = time.Time{}
		}
		// A server under load may accept a connection and end it soon afterward.
		if delivered && time.Since(began) >= s.settings.backoff.longest {
			failures = 0
		}
		switch {
		case errors.Is(err, errLeft):
			return err
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case s.hasExpired(err):
			continue
		case errors.Is(err, errMisfit) && delivered:
			continue // the table was altered: the server sends the new columns after a reconnect
		case s.settings.tokens.areLate(err):
			if refused = cmp.Or(refused, now()); time.Since(refused) >= s.settings.backoff.patience {
				return err
			}
		case errors.Is(err, errMisfit), !mayPass(err) && !isProxyFailure(err):
			return err
		}
		if s.settings.onRetry != nil {
			s.settings.onRetry(err)
		}
		if err := wait(ctx, s.settings.backoff.after(err, failures)); err != nil {
			return err
		}
	}
}

// follow delivers the events of one connection until it ends, and reports whether there were any.
func (s *Subscription) follow(ctx context.Context, yield func(Event, error) bool) (delivered bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := newWatchdog(s.settings.silence, func() {
		s.settings.client.CloseIdleConnections() // they are probably dead too
		cancel(errSilent)
	})
	defer whenOnline(func() { cancel(errNetwork) })()
	defer silence.stop()
	silence.start()
	response, err := s.connect(ctx)
	if err != nil {
		return false, causeOf(ctx, err)
	}
	defer response.Body.Close()
	if _, ok := response.Body.(watched); ok {
		silence.leave()
	}
	d := &dispatcher{subscription: s, yield: yield, expiring: func() { s.renew(ctx) }}
	in := newFrames(response.Body)
	for {
		silence.start()
		err := in.fill()
		silence.stop()
		if err != nil {
			return d.delivered, causeOf(ctx, err)
		}
		for f, ok := in.next(); ok && err == nil; f, ok = in.next() {
			err = d.take(f)
		}
		if err == nil {
			err = d.flush()
		}
		if err != nil {
			return d.delivered, err
		}
	}
}

// causeOf returns the cause of ctx if it has ended, else err.
func causeOf(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// voidPosition is a position of no query, which the server answers with a reset and the current
// rows. Without a position a query with a name would resume at the stored one, and get no rows.
const voidPosition = "0.0.100000000000000000"

// connect sends the request for the live query, from the position that the loop has reached.
func (s *Subscription) connect(ctx context.Context) (*http.Response, error) {
	q := s.request
	q.From = s.Position()
	if s.fresh {
		q.Snapshot = nil
		if q.Name != "" {
			q.From = voidPosition
		}
	}
	body, err := marshal(q)
	if err != nil {
		return nil, fmt.Errorf("link: %w", err)
	}
	return s.client.send(ctx, s.settings, request{method: http.MethodPost, path: "/v1/subscribe", accept: mediaEvents, body: body})
}
