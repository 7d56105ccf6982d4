package policy

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Admission is a write between its last check of privileges and its end. Apply does not check
// privileges, so a statement that revokes them waits for all admissions, except those that are waiting
// for locks and will be checked again. It is not safe for concurrent use.
type Admission struct {
	engine        *Engine
	caller, actor *identity.Caller
	permits       []*Permit
	catalog       *catalog.Catalog // at Begin
	leave         func()           // nil unless AwaitWrites waits for the write
}

// Begin precedes the last check of a write, which is Permit.Outdated or Admission.Check. actor may be nil.
// Write with materializer.WithAdmission, and call End afterwards. The error is that of log.Log.RenewLease.
func (e *Engine) Begin(ctx context.Context, caller, actor *identity.Caller, permits ...*Permit) (*Admission, error) {
	a := &Admission{engine: e, caller: caller, actor: actor}
	for _, p := range permits {
		if p != nil {
			a.permits = append(a.permits, p)
		}
	}
	err := a.enter(ctx)
	a.catalog = e.state.Catalog()
	return a, err
}

// Admit is Begin with the last check, for a write that cannot be planned again.
func (e *Engine) Admit(ctx context.Context, caller *identity.Caller, permit *Permit) (*Admission, error) {
	a, err := e.Begin(ctx, caller, nil, permit)
	if err == nil {
		err = a.Check()
	}
	if err != nil {
		a.End()
	}
	return a, err
}

// adminLeaseTimeout bounds how long the write of an administrator waits for the newest catalog.
const adminLeaseTimeout = 2 * time.Second

// TryRenewLease catches up with the cluster's catalog for a write that needs no grants.
func (e *Engine) TryRenewLease(ctx context.Context) {
	if !e.log.HasLease() {
		ctx, cancel := context.WithTimeout(ctx, adminLeaseTimeout)
		defer cancel()
		_ = e.log.RenewLease(ctx) // the proposal reports a cluster that does not answer
	}
}

func (a *Admission) enter(ctx context.Context) error {
	if len(a.permits) == 0 {
		if a.caller.Name != identity.Root.Name || a.caller.Login.Token != "" { // root cannot be demoted
			a.engine.TryRenewLease(ctx)
		}
		return nil
	}
	err := a.engine.log.RenewLease(ctx)
	if err == nil {
		a.leave = a.engine.writes.begin()
	}
	return err
}

// End implements materializer.Admission.
func (a *Admission) End() {
	if a.leave != nil {
		a.leave()
		a.leave = nil
	}
}

// Renew implements materializer.Admission.
func (a *Admission) Renew(ctx context.Context) error {
	if err := a.enter(ctx); err != nil {
		return err
	}
	if err := a.Check(); err != nil {
		return err
	}
	if slices.ContainsFunc(a.permits, a.hasOtherPolicies) {
		return problem.New(problem.Overloaded, "row policies were changed before the write got its locks").
			WithHint("try again").Because(materializer.ErrRedefined)
	}
	return nil
}

// Check returns an error if a user of the write has been signed out, or has lost a privilege.
func (a *Admission) Check() error {
	err := a.engine.Confirm(a.caller, a.actor)
	for _, p := range a.permits {
		err = cmp.Or(err, a.engine.Confirm(&p.caller), p.Check())
	}
	return err
}

// hasOtherPolicies reports whether the policies that apply to the caller of p have changed since Begin.
func (a *Admission) hasOtherPolicies(p *Permit) bool {
	c := a.engine.state.Catalog()
	const all = identity.Select | identity.Insert | identity.Update | identity.Delete
	before, wasLimited := authorize.For(a.catalog, p.caller).PoliciesFor(p.table, all)
	now, limited := authorize.For(c, p.caller).PoliciesFor(p.table, all)
	return limited && (!wasLimited || !slices.Equal(before, now) || !slices.Equal(a.catalog.Rights().RolesOf(&p.caller), c.Rights().RolesOf(&p.caller)))
}

// Confirm returns an error if one of the callers that are not nil has been signed out or demoted.
func (e *Engine) Confirm(callers ...*identity.Caller) (err error) {
	for _, c := range callers {
		if c != nil && err == nil {
			err = e.state.Catalog().Rights().Confirm(c, clock.Micros(e.clock))
		}
	}
	return err
}

// AwaitWrites returns when the current admissions have ended, or when ctx ends.
func (e *Engine) AwaitWrites(ctx context.Context) {
	for _, done := range e.writes.all() {
		select {
		case <-done:
		case <-ctx.Done():
			return
		}
	}
}

// inFlight has a channel for each write between its last check and its end.
type inFlight struct {
	mu   sync.Mutex
	done map[chan struct{}]bool
}

func (f *inFlight) begin() (end func()) {
	done := make(chan struct{})
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.done == nil {
		f.done = map[chan struct{}]bool{}
	}
	f.done[done] = true
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.done, done)
		close(done)
	}
}

func (f *inFlight) all() []chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Keys(f.done))
}
