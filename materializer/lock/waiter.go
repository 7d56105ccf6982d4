package lock

import (
	"context"
	"sync/atomic"
	"time"
)

// Waiter is a request that holds resources which the holder of a lock may need to finish.
type Waiter interface {
	// Suspend frees the resources until resume is called. It may end the wait with interrupt.
	Suspend(interrupt context.CancelCauseFunc) (resume func())
}

type waiterKey struct{}

// WithWaiter returns a context whose waits for locks suspend w.
func WithWaiter(ctx context.Context, w Waiter) context.Context {
	return context.WithValue(ctx, waiterKey{}, w)
}

type counterKey struct{}

// WithCounter returns a context that counts in n its waits that are suspended.
func WithCounter(ctx context.Context, n *atomic.Int32) context.Context {
	return context.WithValue(ctx, counterKey{}, n)
}

func count(ctx context.Context, change int32) {
	if n, ok := ctx.Value(counterKey{}).(*atomic.Int32); ok {
		n.Add(change)
	}
}

// suspendAfter is longer than the usual time to grant a free lock.
const suspendAfter = 20 * time.Millisecond

// interruptedError is the cause with which a Waiter has ended its wait.
type interruptedError struct{ error }

func (e interruptedError) Unwrap() error { return e.error }

// Waiting returns the context of a wait, which suspends the Waiter of ctx unless done is called soon.
func Waiting(ctx context.Context) (_ context.Context, done func()) {
	w, ok := ctx.Value(waiterKey{}).(Waiter)
	if !ok {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	resume := make(chan func(), 1)
	timer := time.AfterFunc(suspendAfter, func() {
		count(ctx, 1)
		resume <- w.Suspend(func(cause error) { cancel(interruptedError{cause}) })
	})
	return ctx, func() {
		if cancel(nil); !timer.Stop() {
			(<-resume)()
			count(ctx, -1)
		}
	}
}
