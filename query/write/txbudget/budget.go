// Package txbudget limits the memory of the open transactions of a node and of each user.
//
// A transaction that does not fit moves to disk or fails. It does not wait, because it may hold locks
// that the others need in order to end.
package txbudget

import (
	"sync"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

const (
	// unit is the granularity of an Account, so that most rows need no synchronization.
	unit = 32 << 10
	// small is the size up to which a transaction can use the reserve of a pool.
	small = 1 << 20
)

// pool is the memory of a set of transactions.
type pool struct{ small, large, disk size.Bytes }

// add counts an account if sign is 1, and removes it if sign is -1.
func (p *pool) add(a *Account, sign size.Bytes) {
	if n := a.bytes; a.onDisk {
		p.disk += sign * n
	} else if n <= small {
		p.small += sign * n
	} else {
		p.large += sign * n
	}
}

func (p pool) total() size.Bytes { return p.small + p.large + p.disk }

// admits reports whether p, which includes an account, is within a limit. A single large
// transaction may exceed it, since it could otherwise never run. Small ones then have a reserve. The
// buffers of transactions on disk have the limit for themselves, so that there is room to move there.
func (p pool) admits(a *Account, limit size.Bytes) bool {
	n := a.bytes
	if a.onDisk {
		return limit == 0 || p.disk <= limit || p.disk == n
	}
	return limit == 0 || p.total() <= limit || p.small <= limit/4 && (n <= small || p.large == n)
}

// Budget is the memory of a node's transactions. It is safe for concurrent use.
type Budget struct {
	limit size.Bytes

	mu    sync.Mutex
	node  pool
	users map[string]pool
}

// New returns a budget, of which a user other than an administrator gets half. A limit of 0 is none.
func New(limit size.Bytes) *Budget { return &Budget{limit: limit, users: map[string]pool{}} }

// Used returns the memory of all transactions.
func (b *Budget) Used() size.Bytes {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.node.total()
}

// Account is the memory of one transaction. It is not safe for concurrent use.
type Account struct {
	// UserLimit is a strict limit for all transactions of the user, or 0.
	UserLimit size.Bytes
	// Exempt marks the transaction of a single statement, which is counted but never refused.
	Exempt bool

	budget *Budget
	user   string
	admin  bool
	onDisk bool
	held   size.Bytes // as of Set
	bytes  size.Bytes // including the reservation
}

// Open returns an empty account. The caller must end with Set(0).
func (b *Budget) Open(c *identity.Caller) *Account {
	return &Account{budget: b, user: c.Name, admin: c.Admin}
}

// Set records that the transaction occupies n bytes, whatever the limits, and ends its reservation.
func (a *Account) Set(n int) {
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	a.held = size.Bytes(n)
	a.resizeLocked(a.held)
}

// MoveToDisk records whether the transaction is on disk. A change empties the account.
func (a *Account) MoveToDisk(onDisk bool) {
	if a.onDisk != onDisk {
		a.Set(0)
		a.onDisk = onDisk
	}
}

// Held returns the argument of the last Set.
func (a *Account) Held() int { return int(a.held) }

// Reserve makes room for a total of n bytes. If it fails with problem.OutOfMemory, it ends the
// reservation at once, so that transactions that grow together do not all fail.
func (a *Account) Reserve(n int) error {
	if size.Bytes(n) <= a.bytes {
		return nil
	}
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	a.resizeLocked(size.Bytes(n))
	err := a.checkLocked()
	if err != nil {
		a.resizeLocked(a.held)
	}
	return err
}

func (a *Account) resizeLocked(n size.Bytes) {
	n = (n + unit - 1) / unit * unit
	b := a.budget
	user := b.users[a.user]
	b.node.add(a, -1)
	user.add(a, -1)
	a.bytes = n
	b.node.add(a, 1)
	user.add(a, 1)
	b.users[a.user] = user
	if user.total() == 0 {
		delete(b.users, a.user)
	}
}

func (a *Account) checkLocked() error {
	const (
		ofUser = "the open transactions of user %q need more than %s of memory"
		hint   = "write fewer rows in a transaction, retry when others have ended, or raise %s"
	)
	b := a.budget
	switch user := b.users[a.user]; {
	case a.Exempt:
	case a.UserLimit > 0 && user.total() > a.UserLimit:
		return problem.New(problem.OutOfMemory, ofUser, a.user, a.UserLimit).WithHint(hint, "query_memory of the user or token")
	case !a.admin && !user.admits(a, b.limit/2):
		return problem.New(problem.OutOfMemory, ofUser, a.user, b.limit/2).WithHint(hint, "limits.memory")
	case !b.node.admits(a, b.limit):
		return problem.New(problem.OutOfMemory, "the open transactions of this node need more than %s of memory", b.limit).WithHint(hint, "limits.memory")
	}
	return nil
}
