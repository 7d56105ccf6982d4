package rerun

import (
	"context"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// burst is the time for which the unused share of a budget is saved.
const burst = 2 * time.Second

// budget limits the processor time of executions. Their cost is known only afterwards, so the next one
// waits until it is paid. It is safe for concurrent use.
type budget struct {
	cores float64

	mu   sync.Mutex
	paid time.Time // when the executions so far are paid
}

func (b *budget) charge(now time.Time, cost time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if earliest := now.Add(-burst); b.paid.Before(earliest) {
		b.paid = earliest
	}
	b.paid = b.paid.Add(time.Duration(float64(cost) / b.cores))
}

func (b *budget) debt(now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return max(0, b.paid.Sub(now))
}

// lane admits executions within a budget.
type lane struct {
	budget
	slots semaphore
}

func newLane(cores float64) *lane {
	return &lane{budget: budget{cores: cores}, slots: make(semaphore, 2+int(cores))}
}

// user limits the executions for one user. All are charged to the main lane. While that is in debt, cheap
// ones can still use half of the limit, at the expense of the others.
type user struct {
	main, express *lane
	references    int // guarded by Queries.mu
}

// cheap is the highest cost of a query that may take the express lane.
const cheap = 10 * time.Millisecond

// laneFor chooses a lane by the cost of a query's previous execution.
func (u *user) laneFor(cost time.Duration) *lane {
	if t := now(); cost <= cheap && u.express.debt(t) < u.main.debt(t) {
		return u.express
	}
	return u.main
}

func (u *user) charge(l *lane, now time.Time, cost time.Duration) {
	u.main.charge(now, cost)
	if l != u.main {
		l.charge(now, cost)
	}
}

// semaphore admits as many holders as its capacity, in the order of their arrival.
type semaphore chan struct{}

func (s semaphore) acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s semaphore) release() { <-s }

// now returns the real time, in which costs are measured.
func now() time.Time { return clock.System{}.Now() }

func sleep(ctx context.Context, d time.Duration) error {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}
