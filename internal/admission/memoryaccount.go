package admission

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

// accountStep is the granularity of a MemoryAccount, so that most rows need no synchronization.
const accountStep = 4 << 10

// MemoryAccount is the memory of a live result. That is held for as long as a client likes, so nobody
// waits for it: a result that does not fit is refused. All accounts together get three quarters of the
// budget, and those of one user three quarters of what the others leave.
//
// A nil MemoryAccount has no limit. It is not safe for concurrent use.
type MemoryAccount struct {
	budget      *MemoryBudget
	user        user
	bytes       int64
	established bool
}

// NewAccount returns an empty account of the user in ctx, which must be closed.
func (b *MemoryBudget) NewAccount(ctx context.Context) *MemoryAccount {
	if b == nil {
		return nil
	}
	return &MemoryAccount{budget: b, user: userOf(ctx)}
}

// Establish records that the result is complete. The last eighth of each limit is kept for established
// and small results, so that new large ones are refused first.
func (a *MemoryAccount) Establish() {
	if a != nil {
		a.established = true
	}
}

// Resize sets the size of the result. If that does not fit, it changes nothing and fails with
// problem.Overloaded. A result always fits if there is no other.
func (a *MemoryAccount) Resize(bytes int) error {
	n := roundUp(int64(bytes), accountStep)
	if a == nil || a.resize(n) {
		return nil
	}
	owner := identity.NewContext(context.Background(), identity.Caller{Name: a.user.name})
	_ = a.budget.monitor.Refuse(owner, Cause{Memory, "live results"}) // its error is for requests
	return problem.New(problem.Overloaded, "the result does not fit in the memory that this node has for live queries").
		WithHint("retry later, close other live queries, or raise limits.memory").RetryIn(retryAfter)
}

// Close empties the account. It can be used again.
func (a *MemoryAccount) Close() {
	if a != nil {
		a.resize(0)
	}
}

func (a *MemoryAccount) resize(n int64) bool {
	b, growth := a.budget, n-a.bytes
	if growth == 0 {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if growth > 0 && b.results > a.bytes && b.byUser[a.user]+growth > a.userLimitLocked(n) {
		return false
	}
	a.bytes = n
	b.results += growth
	if b.byUser[a.user] += growth; b.byUser[a.user] == 0 {
		delete(b.byUser, a.user)
	}
	b.large.setLimit(b.largeLimitLocked())
	return true
}

// userLimitLocked returns what all accounts of the user may hold if this one has n bytes.
func (a *MemoryAccount) userLimitLocked(n int64) int64 {
	b := a.budget
	others := b.results - b.byUser[a.user]
	limit := (b.limit/4*3 - others) / 4 * 3
	if !a.established && n > Negligible {
		limit -= limit / 8
	}
	return limit
}

func roundUp(n, step int64) int64 { return (n + step - 1) / step * step }
