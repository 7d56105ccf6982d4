package link

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"time"
)

// backoff says how long to wait before a retry.
type backoff struct {
	first, longest time.Duration
	patience       time.Duration // for how long requests are repeated after the first failure
}

var defaultBackoff = backoff{first: 100 * time.Millisecond, longest: 10 * time.Second, patience: 30 * time.Second}

// pause returns how long to wait after the n-th failure in a row, from 0. It is random, so that the
// clients of a server that restarts do not all come back at the same moment.
func (b backoff) pause(n int) time.Duration {
	most := b.longest
	if b.first <= b.longest>>n {
		most = b.first << n
	}
	return rand.N(most) + 1
}

// after returns how long to wait after the n-th failure in a row, which was err: not less than the
// server asks for. The random part grows from that time, or the clients that were refused together
// would return together.
func (b backoff) after(err error, n int) time.Duration {
	asked := retryAfter(err)
	b.first = max(b.first, min(asked, b.longest))
	return asked + b.pause(n)
}

// wait waits for d, or until a browser is online again. If ctx ends first it returns the cause.
func wait(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	defer whenOnline(func() { timer.Reset(0) })()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return context.Cause(ctx) // also if both were ready
}

// finalError makes again return its error at once.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

// again makes attempts of r until one succeeds, fails with an error that will not pass, or patience
// has ended. Without an idempotency key it makes one.
func (c *Client) again(ctx context.Context, s *settings, r *request, do func(context.Context) error) (err error) {
	ctx, release := s.session.bind(ctx)
	defer release()
	if r.writes && !s.unordered {
		r.turn = s.session.writes.enter(s.header.Get(authorization))
		defer func() { r.turn.leave(err == nil || !mayPass(err)) }()
	}
	failed, err := r.turn.wait(ctx, s.backoff.patience) // the time of the first failure
	for n, periods := 0, 1; err == nil; n++ {
		if s.session.hasEnded() {
			return ErrUserChanged
		}
		err = c.try(ctx, s, r, periods, do)
		c.seen.forgetIfLost(err)
		if final, ok := errors.AsType[finalError](err); ok {
			return final.error
		}
		canceled := ctx.Err() != nil && !s.session.hasEnded() // beforeRetry reports a change of the user
		if err == nil || canceled || s.key == "" || r.tx.hasFailed() || !mayPass(err) && !s.tokens.areLate(err) {
			return err
		}
		if errors.Is(err, errUnanswered) || errors.Is(err, errSilent) {
			periods *= 2
		}
		if failed.IsZero() || errors.Is(err, errUnanswered) {
			failed = now()
		}
		err = beforeRetry(ctx, s, r.turn, err, n, failed)
	}
	return err
}

// beforeRetry waits until a request may be sent again after its n-th failure, which was err. If it
// may not, it returns the error of the request.
func beforeRetry(ctx context.Context, s *settings, t *turn, err error, n int, failed time.Time) error {
	patience, cancel := context.WithDeadline(ctx, failed.Add(s.backoff.patience))
	defer cancel()
	t.postpone(retryAfter(err))
	if patience.Err() == nil {
		t.failed(err)
	}
	if s.onRetry != nil {
		s.onRetry(err)
	}
	stopped := cmp.Or(patience.Err(), wait(patience, s.backoff.after(err, n)))
	if stopped == nil {
		_, stopped = t.wait(ctx, s.backoff.patience)
	}
	switch {
	case stopped == nil:
		return nil
	case s.session.hasEnded():
		return ErrUserChanged
	}
	return err
}
