package leader

import (
	"context"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// Loop describes work that is repeated while this node leads. Only Step is required. All functions
// are called from one goroutine, and must return when their context ends. They log their own
// errors.
type Loop struct {
	// Await blocks until there is work. It is called at the start of each iteration, before Leads,
	// so an idle node does not poll and a new leader reacts to new work immediately. If Await is
	// nil, there is always work.
	Await func(ctx context.Context)
	// Leads reports whether this node leads. If Leads is nil, the work runs on every node.
	Leads func() bool
	// Recover is called instead of Step each time this node becomes the leader, until it succeeds.
	Recover func(ctx context.Context) (ok bool)
	// Step performs one unit of work and reports whether it succeeded.
	Step func(ctx context.Context) (ok bool)

	// Interval is the pause after Recover or Step has succeeded. Zero means no pause. If Interval
	// is negative, the loop does nothing more after its first success.
	Interval time.Duration
	// RetryInterval is the pause after Recover or Step has failed, and after Leads has returned
	// false. The default is one second.
	RetryInterval time.Duration
}

// Run runs the loop. It returns only after ctx has ended.
func (l Loop) Run(ctx context.Context) {
	if l.RetryInterval <= 0 {
		l.RetryInterval = time.Second
	}
	recovered := false
	for ctx.Err() == nil {
		if l.Await != nil {
			if l.Await(ctx); ctx.Err() != nil {
				return
			}
		}
		ok := false
		switch {
		case l.Leads != nil && !l.Leads():
			recovered = false
		case l.Recover != nil && !recovered:
			recovered = l.Recover(ctx)
			ok = recovered
		default:
			ok = l.Step(ctx)
		}
		switch {
		case !ok:
			clock.Sleep(ctx, l.RetryInterval)
		case l.Interval > 0:
			clock.Sleep(ctx, l.Interval)
		case l.Interval < 0:
			<-ctx.Done()
		}
	}
}

// Start runs the loop in a new goroutine. The returned function cancels the loop and waits for the
// goroutine to exit. It may be called more than once.
func (l Loop) Start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { l.Run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// Receive returns a function for [Loop.Await] that waits for one value from c, which is typically
// a wake-up channel or the channel of a ticker.
func Receive[T any](c <-chan T) func(context.Context) {
	return func(ctx context.Context) {
		select {
		case <-c:
		case <-ctx.Done():
		}
	}
}
