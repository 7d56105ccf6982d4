package admission

import (
	"context"
	"sync/atomic"
	"time"
)

// Request follows the writes of one request through the Windows and Throttles. It is safe for
// concurrent use.
type Request struct {
	// Patience limits each wait until a write of the request has been admitted. Later writes wait for
	// as long as their context allows, because a refusal would leave the request half done. 0: no limit.
	Patience time.Duration
	// Stall is how long a Raft group may apply nothing while an admitted write waits beyond its deadline. It is
	// for a client that repeats a write whose outcome is unknown. 0: the log's default.
	Stall time.Duration

	admitted atomic.Bool
	longest  atomic.Int64
}

type requestKey struct{}

// WithRequest returns a context whose writes belong to r.
func WithRequest(ctx context.Context, r *Request) context.Context {
	return context.WithValue(ctx, requestKey{}, r)
}

// Delay returns the longest wait of the request so far.
func (r *Request) Delay() time.Duration { return time.Duration(r.longest.Load()) }

// StallOf returns Stall of the request in ctx, or 0 if there is none.
func StallOf(ctx context.Context) time.Duration {
	if r, ok := ctx.Value(requestKey{}).(*Request); ok {
		return r.Stall
	}
	return 0
}

// markAdmitted records that the request in ctx, if any, is about to have an effect.
func markAdmitted(ctx context.Context) {
	if r, ok := ctx.Value(requestKey{}).(*Request); ok {
		r.admitted.Store(true)
	}
}

// waitPatiently calls wait within the patience of the request in ctx, if any.
func waitPatiently(ctx context.Context, wait func(context.Context) error) error {
	r, ok := ctx.Value(requestKey{}).(*Request)
	if !ok {
		return wait(ctx)
	}
	if r.Patience > 0 && !r.admitted.Load() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.Patience)
		defer cancel()
	}
	start := now()
	err := wait(ctx)
	r.longest.Store(max(r.longest.Load(), int64(now().Sub(start))))
	return err
}
