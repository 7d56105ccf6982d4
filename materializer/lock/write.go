package lock

import (
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Pass admits one write. The zero value holds nothing.
type Pass struct {
	first  *slot
	others []*slot
	owner  *Owner
}

// Done must be called when the write has ended.
func (p Pass) Done(ctx context.Context) {
	if p.first != nil {
		p.first.writes.Add(-1)
	}
	for _, s := range p.others {
		s.writes.Add(-1)
	}
	if p.owner != nil {
		p.owner.Release(ctx)
	}
}

func (p *Pass) enter(s *slot) bool {
	switch {
	case s == p.first || slices.Contains(p.others, s):
	case !s.enter():
		return false
	case p.first == nil:
		p.first = s
	default:
		p.others = append(p.others, s)
	}
	return true
}

// Admit waits for the transactions that conflict with some batches. It calls claims only if their
// tables are guarded, and again after each wait. It fails only if ctx ends or the wait times out.
// The tables of the claims in also count as tables of the batches.
func (m *Manager) Admit(ctx context.Context, batches []*mutation.Batch, claims func() []Claim, also ...Claim) (Pass, error) {
	p, open := m.enter(batches)
	for _, c := range also {
		open = open && m.receivesGuards(c) && p.enter(m.gate.slot(c.Partition.Table, false))
	}
	r, retried := ctx.Value(scopeKey{}).(*Retries)
	if open && (r == nil || !r.eager) {
		return p, nil
	}
	p.Done(ctx)
	if retried {
		return Pass{}, r.Lock(ctx, m, batches[0].Caller, claims)
	}
	p = Pass{owner: m.NewOwner(batches[0].Caller, Write)}
	if err := p.owner.insist(ctx, claims); err != nil {
		p.Done(ctx)
		return Pass{}, err
	}
	return p, nil
}

// enter counts a write in the slots of its tables, and reports whether all of them are open.
func (m *Manager) enter(batches []*mutation.Batch) (p Pass, open bool) {
	o, last := m.options.Load(), log.TableID(0)
	for _, b := range batches {
		for i := 0; o != nil && i < len(b.Mutations); i++ {
			if t := b.Mutations[i].Partition.Table; t != last && t >= catalog.FirstUserTable && b.Mutations[i].Op.IsRowOp() {
				if last = t; !p.enter(m.gate.slot(t, false)) || !p.enter(m.gate.slot(t, o.Related(t))) {
					return p, false
				}
			}
		}
	}
	return p, true
}

// maxRounds bounds how often a write follows claims that other writes keep changing.
const maxRounds = 8

// insist acquires claims until it holds all of them or the leader fails.
func (o *Owner) insist(ctx context.Context, claims func() []Claim) error {
	for round := 0; round < maxRounds; round++ {
		missing := o.Missing(claims())
		if len(missing) == 0 {
			break
		}
		switch err := o.Acquire(ctx, missing...); {
		case problem.Is(err, problem.Deadlock):
			o.Release(ctx)
			round = 0
		case problem.Is(err, problem.LockNotAvailable), errors.As(err, new(interruptedError)):
			return err
		case err != nil:
			return context.Cause(ctx)
		}
	}
	return nil
}

type scopeKey struct{}

// Exempt returns a context whose writes take no locks, because its transaction holds them.
func Exempt(ctx context.Context) context.Context {
	return context.WithValue(ctx, scopeKey{}, (*Retries)(nil))
}

// Retries keeps the locks of a write between its attempts. Otherwise it would lose each time to the
// transaction for which it has waited.
type Retries struct {
	owner      *Owner
	outer      *Retries // holds the locks instead, if it is not nil
	beforeWait func()
	eager      bool
}

// MakeEager lets the writes of the Retries in ctx, if any, lock their rows even if nobody else holds locks.
func MakeEager(ctx context.Context) {
	if r, _ := ctx.Value(scopeKey{}).(*Retries); r != nil {
		r.eager = true
	}
}

// LeaveRetries releases what the Retries in ctx hold, if any. It precedes the waits of a write that
// continues as a transaction, and would otherwise wait for itself.
func LeaveRetries(ctx context.Context) {
	for r, _ := ctx.Value(scopeKey{}).(*Retries); r != nil; r = r.outer {
		r.beforeWait()
		r.Release(ctx)
	}
}

// NewRetries returns a context whose writes add their locks to the Retries. beforeWait is called before
// locks are requested. The caller must call Release.
func NewRetries(ctx context.Context, beforeWait func()) (context.Context, *Retries) {
	r := &Retries{beforeWait: beforeWait}
	r.outer, _ = ctx.Value(scopeKey{}).(*Retries)
	return context.WithValue(ctx, scopeKey{}, r), r
}

// Lock adds locks, if the cluster can grant them. It fails only if ctx ends or the wait times out.
func (r *Retries) Lock(ctx context.Context, m *Manager, user string, claims func() []Claim) error {
	if o := m.options.Load(); r == nil || o == nil || !o.Enabled() {
		return nil
	}
	if r.beforeWait(); r.outer != nil {
		return r.outer.Lock(ctx, m, user, claims)
	}
	if r.owner == nil {
		r.owner = m.NewOwner(user, Retry)
	}
	return r.owner.insist(ctx, claims)
}

// Release releases the locks.
func (r *Retries) Release(ctx context.Context) { Pass{owner: r.owner}.Done(ctx) }
