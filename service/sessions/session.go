package sessions

import (
	"context"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/parse"
)

// Session is a registered query.Session. It is safe for concurrent use.
type Session struct {
	registry *Registry
	id       string
	owner    *owner
	opened   opening
	sql      *query.Session
	alive    context.Context //nolint:containedctx // ends when Close is called
	end      context.CancelFunc

	turn         chan struct{} // held during a request; guards the following
	expiry       *time.Timer
	unwatch      func() bool // nil without a connection
	unwatchLogin func()
	history      history
	missed       *string // the idempotency key that the next request must have, or nil
}

// signOutGrace lets a request that has revoked its own token return its result.
const signOutGrace = 500 * time.Millisecond

// watch arranges for s to be closed when it expires, when its owner is signed out, or with its
// connection if it has one.
func (s *Session) watch(ctx, connection context.Context) {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	s.alive, s.end = context.WithCancel(ctx)
	s.expiry = time.AfterFunc(s.registry.limits.Idle, func() { s.expire(ctx) })
	if connection != nil {
		s.unwatch = context.AfterFunc(connection, func() { s.Close(ctx) })
	}
	s.unwatchLogin = s.registry.callers.AfterSignOut(s.owner.Caller, func(error) {
		time.AfterFunc(signOutGrace, s.end)
		go s.closeAfterRequest(ctx)
	})
}

func (s *Session) expire(ctx context.Context) {
	select {
	case s.turn <- struct{}{}:
		defer s.leave()
		if s.unwatch == nil && s.Status() != query.InTransaction {
			s.closeLocked(ctx)
		}
	default: // the running request restarts the timer
	}
}

func (s *Session) enter(ctx context.Context) error {
	ctx, done := lock.Waiting(ctx) // the running request may be waiting for a lock
	defer done()
	select {
	case s.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s *Session) leave() {
	if s.alive.Err() == nil {
		s.expiry.Reset(s.registry.limits.Idle)
	}
	<-s.turn
}

// Status returns the status after the last request.
func (s *Session) Status() query.Status { return s.sql.Status() }

// HoldsLocks reports whether others may have to wait for the session after its last request.
func (s *Session) HoldsLocks() bool { return s.sql.HoldsLocks() }

// Close cancels a running request and rolls back an open transaction. It is idempotent.
func (s *Session) Close(ctx context.Context) {
	s.end()
	s.closeAfterRequest(ctx)
}

func (s *Session) closeAfterRequest(ctx context.Context) {
	s.turn <- struct{}{}
	defer s.leave()
	s.closeLocked(ctx)
}

func (s *Session) closeLocked(ctx context.Context) {
	s.end()
	if s.expiry.Stop(); s.unwatch != nil {
		s.unwatch()
	}
	s.unwatchLogin()
	s.sql.Close(ctx)
	s.registry.remove(s)
}

// Missed records a request that was rejected before Run. Its transaction fails unless the next request
// repeats it, so that a pipelined COMMIT cannot apply the other statements.
func (s *Session) Missed(ctx context.Context, key, sql string) {
	if s.enter(ctx) != nil {
		return
	}
	defer s.leave()
	s.miss(ctx, key, sql)
}

func (s *Session) miss(ctx context.Context, key, sql string) {
	pieces, _ := parse.Split(sql) // with an error, none of them would have run
	begins := func(p parse.Piece) bool { return parse.TransactionWord(p) == parse.BeginWord }
	if s.expectRetry(ctx, key); s.Status() != query.Idle || slices.ContainsFunc(pieces, begins) {
		s.missed = &key
	}
}

func (s *Session) expectRetry(ctx context.Context, key string) {
	if s.missed != nil && (key == "" || key != *s.missed) {
		s.sql.Abort(ctx, s.owner.Name)
	}
	s.missed = nil
}

// Run runs a request, unless the session has already run one with the same idempotency key.
func (s *Session) Run(ctx context.Context, r query.Request, out query.Sink) error {
	if err := s.enter(ctx); err != nil {
		return err
	}
	defer s.leave()
	if s.alive.Err() != nil {
		return s.registry.engine.Settle(ctx, r, out, errUnknown)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.alive, cancel)()
	s.expectRetry(ctx, r.IdempotencyKey)
	switch {
	case r.IdempotencyKey == "":
		s.history.last = nil
		return s.sql.Run(ctx, r, out)
	case s.history.digestOf(r.IdempotencyKey) != 0:
		return s.repeat(ctx, r, out)
	}
	wasIdle, a := s.Status() == query.Idle, &answer{key: r.IdempotencyKey, request: digest(&r)}
	a.err = s.sql.Run(ctx, r, recorder{a, out})
	// Outside a transaction, the log itself detects the repeated writes of a request that runs again.
	if s.history.last = nil; !wasIdle || s.Status() != query.Idle || !isTransient(a.err) {
		s.history.add(a)
	}
	return a.err
}

var (
	errNotKept     = problem.New(problem.AlreadyApplied, "the session has already run the request with this idempotency key, but its results are not kept")
	errInterrupted = problem.New(problem.FailedTransaction, "the first attempt of this request was interrupted, so its transaction has failed").
			WithHint("roll back, and run the transaction again")
)

// repeat answers a request that has run before.
func (s *Session) repeat(ctx context.Context, r query.Request, out query.Sink) error {
	a := s.history.last
	switch {
	case s.history.digestOf(r.IdempotencyKey) != digest(&r):
		s.miss(ctx, "", r.SQL)
		return problem.New(problem.IdempotencyMismatch, "the idempotency key was used for another request of this session")
	case a == nil || a.key != r.IdempotencyKey:
		return s.registry.engine.Settle(ctx, r, out, errNotKept)
	case isTransient(a.err):
		return s.registry.engine.Settle(ctx, r, out, errInterrupted)
	case a.isKept():
		if r.OnReplay != nil {
			r.OnReplay()
		}
		return a.send(out)
	case a.err != nil:
		return a.err
	case query.ReadsOnly(r.SQL):
		return s.sql.Run(ctx, r, out)
	}
	return errNotKept
}

// isTransient reports whether clients retry a request that has failed with err.
func isTransient(err error) bool {
	p := problem.As(err)
	if p == nil {
		return err != nil
	}
	switch p.Code {
	case problem.Timeout, problem.Cancelled, problem.Overloaded, problem.RateLimited, problem.NotReady, problem.ShuttingDown:
		return true
	default:
		return false
	}
}
