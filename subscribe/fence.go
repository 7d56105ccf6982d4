package subscribe

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
)

// isFenced reports whether the rows read so far may follow a change of privileges that the
// subscription has not taken into account, on this node or in a Raft group that lags here.
func (s *Subscription) isFenced() bool {
	o := &s.registry.options
	if o.Materializer.Catalog().Rights() != s.authorizedBy.Load() {
		return true
	}
	needs, ok := o.Materializer.AccessFence(&s.visibility.Load().caller)
	return ok && (!o.Log.Covers(needs) || o.Materializer.Catalog().Version() != s.authorizedAt)
}

// passFence waits until this node has applied such changes, and then authorizes the caller again.
// CallerChanged does that too, but may come after the rows that were held back have been sent.
func (s *Subscription) passFence(ctx context.Context) error {
	o := &s.registry.options
	for s.isFenced() {
		err := o.Materializer.AwaitAccess(ctx, o.Log, &s.visibility.Load().caller)
		if problem.Is(err, problem.Overloaded) {
			continue // an open subscription waits, as it does when its own group lags
		}
		if err != nil {
			return err
		}
		c := o.Materializer.Catalog()
		caller, err := s.caller.Latest()
		if t := c.TableByID(s.table); err == nil && t != nil {
			err = authorize.For(c, caller).Require(identity.Subscribe, t)
		}
		if err != nil {
			return err
		}
		s.authorizedAt = c.Version()
		s.authorizedBy.Store(c.Rights())
	}
	return nil
}
