// Package backpressure slows the users whose writes are expensive to apply.
package backpressure

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
)

const (
	// A batch is expensive if its expressions take more than ordinarySteps for each mutation and for
	// ordinaryRows more. Applying a row takes about that long anyway.
	ordinarySteps = 1024
	ordinaryRows  = 32

	applyShare = 20               // a step of about a nanosecond costs a pause of so many
	maxDebt    = 10 * time.Second // the longest pause
	debtMemory = time.Second      // how long an account is kept after its pause
	pacerPoll  = 5 * time.Millisecond
)

// Pacer keeps the expensive writes of one user from occupying the apply goroutine. Their cost is
// known only at apply, so each is followed by a pause before the user's next proposal. Every node
// applies every batch, so the pause holds on all of them. It affects no result of apply. The zero
// value is ready to use, and is safe for concurrent use.
type Pacer struct {
	active atomic.Bool // there are accounts

	mu       sync.Mutex
	accounts map[string]*account // of the users who have made expensive writes lately
	swept    time.Time
}

// account spaces the writes of a user.
type account struct {
	paid  time.Time     // end of the pauses for the batches that were applied
	pause time.Duration // of the last expensive batch
	// The cost of the batch in progress is not known yet. Until it is applied, or until this time,
	// it is taken to be expensive too, so that waiting writes do not all start together.
	pending time.Time
}

// IsActive reports whether any user may have to wait.
func (p *Pacer) IsActive() bool { return p.active.Load() }

// Charge records that a batch of user was applied. worked is the steps of its mutations, and
// proposed is the time of its entry in microseconds.
func (p *Pacer) Charge(user []byte, worked int64, mutations int, proposed int64) {
	steps := worked - ordinarySteps*int64(mutations+ordinaryRows)
	if steps <= 0 && !p.IsActive() {
		return
	}
	now := clock.System{}.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.swept) > debtMemory {
		maps.DeleteFunc(p.accounts, func(_ string, a *account) bool { return now.Sub(a.paid) > debtMemory })
		p.swept = now
	}
	a := p.accounts[string(user)]
	if steps > 0 && now.Sub(time.UnixMicro(proposed)) < maxDebt { // older entries are being replayed
		if p.accounts == nil {
			p.accounts = map[string]*account{}
		}
		if a == nil {
			a = &account{paid: now}
			p.accounts[string(user)] = a
		}
		a.pause = applyShare * min(time.Duration(steps), maxDebt/applyShare)
		a.paid = now.Add(min(max(a.paid.Sub(now), 0)+a.pause, maxDebt))
	}
	if a != nil {
		a.pending = now
	}
	p.active.Store(len(p.accounts) > 0)
}

// Wait returns when user may propose a batch. The error is RateLimited if ctx ends before that.
func (p *Pacer) Wait(ctx context.Context, user string) error {
	for {
		debt, ok := p.enter(user, clock.System{}.Now())
		if ok {
			return nil
		}
		if deadline, limited := ctx.Deadline(); !limited || time.Until(deadline) > debt {
			select {
			case <-time.After(max(debt, pacerPoll)):
				continue
			case <-ctx.Done():
			}
		}
		return problem.New(problem.RateLimited, "the expressions of your recent writes have used your share of time").
			WithHint("send expensive writes less often").RetryIn(max(debt, pacerPoll))
	}
}

// enter reports whether user may propose a batch now. If not, debt is the rest of the pause.
func (p *Pacer) enter(user string, now time.Time) (debt time.Duration, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := p.accounts[user]
	if a == nil {
		return 0, true
	}
	if now.Before(a.paid) || now.Before(a.pending) {
		return a.paid.Sub(now), false
	}
	a.pending = now.Add(min(max(a.pause, 10*pacerPoll), debtMemory))
	return 0, true
}
