package lock

import (
	"context"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
)

// MaxAdvisory bounds the advisory locks of a session.
const MaxAdvisory = 4096

// ErrAdvisoryLost reports that a session no longer has any of its advisory locks.
var ErrAdvisoryLost = problem.New(problem.Serialization, "the session has lost its advisory locks, because the leader changed or could not be reached").
	WithHint("another session may hold them now; take them again")

// Advisory holds the advisory locks of a session and of its transaction. It is not safe for concurrent
// use. A nil *Advisory holds nothing, and cannot lock.
type Advisory struct {
	owner       *Owner
	held        map[Claim]advisoryUse
	transaction []Claim // in the order of their first use
	lost        bool    // Confirm has yet to report it
}

type advisoryUse struct {
	session     int // number of unlocks that release it
	transaction bool
}

// AdvisoryOptions selects a variant of Advisory.Lock.
type AdvisoryOptions struct {
	Try         bool // do not wait
	Transaction bool // ReleaseFrom releases the lock, and Unlock does not
}

// NewAdvisory returns an Advisory without locks. The caller must end with UnlockAll and ReleaseFrom.
func (m *Manager) NewAdvisory(user string) *Advisory {
	return &Advisory{owner: m.NewOwner(user, Transaction), held: map[Claim]advisoryUse{}}
}

// Active reports whether the session believes that it holds a lock.
func (a *Advisory) Active() bool { return a != nil && len(a.held) > 0 }

// Lasting reports whether a lock would outlast the transaction.
func (a *Advisory) Lasting() bool { return a.SessionUses() > 0 }

// SessionUses returns the number of unlocks that release all such locks.
func (a *Advisory) SessionUses() (n int) {
	if a == nil {
		return 0
	}
	for _, use := range a.held {
		n += use.session
	}
	return n
}

// ID returns the argument for WithPartner.
func (a *Advisory) ID() int64 { return a.owner.ID() }

// Claims returns the locks in no particular order.
func (a *Advisory) Claims() []Claim {
	if a == nil {
		return nil
	}
	return slices.Collect(maps.Keys(a.held))
}

// Lock takes a claim from OnKey, and reports whether it has.
func (a *Advisory) Lock(ctx context.Context, c Claim, o AdvisoryOptions) (bool, error) {
	use, held := a.held[c]
	if !held {
		if granted, err := a.acquire(ctx, c, o.Try); !granted {
			return false, err
		}
	}
	if !o.Transaction {
		use.session++
	} else if !use.transaction {
		use.transaction, a.transaction = true, append(a.transaction, c)
	}
	a.held[c] = use
	return true, nil
}

func (a *Advisory) acquire(ctx context.Context, c Claim, try bool) (bool, error) {
	if len(a.held) >= MaxAdvisory {
		return false, problem.New(problem.TooExpensive, "a session can hold at most %d advisory locks", MaxAdvisory).WithState("53200")
	}
	r := Request{Op: opAcquire, Claims: []Claim{c}}
	if try {
		r.Op = opTry
	}
	reply, err := a.owner.send(ctx, &r)
	granted := err == nil && len(reply.Busy) == 0
	if !granted {
		a.release(ctx, r.Claims) // the leader may have granted a request that was cancelled
	}
	return granted, err
}

// Unlock undoes one Lock of the session, and reports whether there was one.
func (a *Advisory) Unlock(ctx context.Context, c Claim) bool {
	if a == nil || a.held[c].session == 0 {
		return false
	}
	a.reduce(ctx, []Claim{c}, func(u *advisoryUse) { u.session-- })
	return true
}

// UnlockAll releases all locks except those of the transaction.
func (a *Advisory) UnlockAll(ctx context.Context) {
	a.reduce(ctx, a.Claims(), func(u *advisoryUse) { u.session = 0 })
}

// Mark returns the argument with which ReleaseFrom releases only later locks.
func (a *Advisory) Mark() int {
	if a == nil {
		return 0
	}
	return len(a.transaction)
}

// ReleaseFrom releases the locks that the transaction took after Mark returned mark.
func (a *Advisory) ReleaseFrom(ctx context.Context, mark int) {
	if mark < a.Mark() {
		later := a.transaction[mark:]
		a.transaction = a.transaction[:mark]
		a.reduce(ctx, later, func(u *advisoryUse) { u.transaction = false })
	}
}

// reduce changes the uses of claims, and releases those that have none left.
func (a *Advisory) reduce(ctx context.Context, claims []Claim, change func(*advisoryUse)) {
	var unused []Claim
	for _, c := range claims {
		use := a.held[c]
		change(&use)
		if a.held[c] = use; use == (advisoryUse{}) {
			delete(a.held, c)
			unused = append(unused, c)
		}
	}
	if unused != nil {
		a.release(ctx, unused)
	}
}

func (a *Advisory) release(ctx context.Context, claims []Claim) {
	o := a.owner
	if len(a.held) == 0 {
		o.Release(ctx)
		a.lost = false
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaderWait)
	defer cancel()
	at := Position{o.manager.options.Load().Log.Position()}
	if _, err := o.manager.ask(ctx, Request{Op: opUnlock, Owner: o.identity, Known: true, Claims: claims, Mark: o.requests, At: at}); err != nil {
		a.lost = true
	}
}

// Confirm is like Owner.Confirm. After ErrAdvisoryLost, the session holds nothing and can lock again.
func (a *Advisory) Confirm(ctx context.Context) (epoch string, err error) {
	if !a.Active() {
		return "", nil
	}
	if !a.lost {
		if epoch, err = a.owner.Confirm(ctx); err == nil || ctx.Err() != nil {
			return epoch, err
		}
	}
	clear(a.held)
	a.transaction, a.lost = nil, false
	a.owner.Release(ctx)
	return "", ErrAdvisoryLost
}
