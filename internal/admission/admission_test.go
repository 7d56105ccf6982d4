package admission

import (
	"context"
	"sync"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
)

// connect returns the context of a new connection of a user.
func connect(ctx context.Context, name string) context.Context {
	return identity.NewContext(NewConnection(ctx), identity.Caller{Name: name})
}

// crowd runs clients in a synctest bubble, each repeating a request until the crowd stops.
type crowd struct {
	ctx    context.Context
	cancel context.CancelFunc
	done   sync.WaitGroup
}

func newCrowd() *crowd {
	c := &crowd{}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// tally has the completed requests of some clients.
type tally struct {
	mu       sync.Mutex
	requests int
	slowest  time.Duration
}

// reset returns the figures since the last call.
func (t *tally) reset() (requests int, slowest time.Duration) {
	synctest.Wait()
	t.mu.Lock()
	defer t.mu.Unlock()
	requests, slowest = t.requests, t.slowest
	t.requests, t.slowest = 0, 0
	return requests, slowest
}

// add starts connections of a user, which pause between their requests.
func (c *crowd) add(name string, connections int, pause time.Duration, request func(context.Context) error) *tally {
	t := &tally{}
	for range connections {
		ctx := connect(c.ctx, name)
		c.done.Go(func() {
			for ctx.Err() == nil {
				start := time.Now()
				if request(ctx) != nil {
					return
				}
				t.mu.Lock()
				t.requests, t.slowest = t.requests+1, max(t.slowest, time.Since(start))
				t.mu.Unlock()
				time.Sleep(pause)
			}
		})
	}
	return t
}

func (c *crowd) stop() {
	c.cancel()
	c.done.Wait()
}
