package subscribe

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/livequery"
)

// follower is a Subscription that is notified of changes to its caller.
type follower Subscription

// CallerChanged implements callers.Follower. It ends the subscription if its caller is no longer
// authorized.
func (f *follower) CallerChanged(ended *problem.Error) {
	s := (*Subscription)(f)
	if ended != nil {
		s.endWithNotice(ended)
		return
	}
	c := s.registry.options.Materializer.Catalog()
	t := c.TableByID(s.currentTable())
	if t == nil {
		return // followCatalog ends it
	}
	caller, err := s.caller.Latest() // at least as new as c
	if err == nil {
		err = authorize.For(c, caller).Require(identity.Subscribe, t)
	}
	switch {
	case err != nil:
		s.endWithNotice(problem.As(err))
	case s.visibilityDiffers(c, caller, t):
		s.invalidateVisibility()
	default:
		s.authorizedBy.Store(c.Rights())
	}
}

// followCaller registers s for changes to the caller in ctx. Unless ctx has a shared caller, the
// caller is watched for this subscription only.
func (s *Subscription) followCaller(ctx context.Context) {
	if s.caller = callers.FromContext(ctx); s.caller == nil {
		caller, _ := identity.FromContext(ctx) // Subscribe has checked that it exists
		s.caller, s.callerIsOwn = s.registry.callers.Watch(caller), true
	}
	s.caller.Follow((*follower)(s))
}

func (s *Subscription) leaveCaller() {
	if s.caller == nil {
		return
	}
	s.caller.Unfollow((*follower)(s))
	if s.callerIsOwn {
		s.caller.Close()
	}
}

// Renew replaces the credentials of the subscription with the given ID with those in ctx. They must
// belong to the same user.
func (r *Registry) Renew(ctx context.Context, id string) error {
	caller, ok := identity.FromContext(ctx)
	if !ok {
		return problem.New(problem.Forbidden, "the request has no caller")
	}
	s := cmp.Or(r.find(livequery.Key(caller.Name, id)), r.find(id))
	if s == nil || s.owner != caller.Name {
		return problem.New(problem.UnknownLiveQuery, "no live query %q is open", id).WithHint("subscribe again, after the last event's id")
	}
	return s.caller.Renew(caller)
}
