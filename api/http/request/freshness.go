package request

import (
	"context"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/security/identity"
)

// WithLatestRights wraps a handler that makes changes outside the query engine. In a cluster, it
// waits until this node has applied every acknowledged revocation, and then checks the caller
// again.
func (s *Reader) WithLatestRights(a identity.Access, next echo.HandlerFunc) echo.HandlerFunc {
	next = Requires(a, next)
	return func(c echo.Context) error {
		r := c.Request()
		if !s.Log.NewCatchUp().Needed() {
			return next(c)
		}
		if err := s.Log.RenewLease(r.Context()); err != nil {
			return err
		}
		// A caller supplied by an embedding program has no login.
		if caller, _ := identity.FromContext(r.Context()); caller.Login != (identity.Login{}) {
			caller, err := s.Auth.Renew(caller)
			if err != nil {
				return err
			}
			c.SetRequest(SetCaller(r, caller))
		}
		return next(c)
	}
}

// CheckCallerAgain returns an error if the credentials of the caller in ctx have become invalid, or
// the caller has been demoted, since the request arrived.
func (s *Reader) CheckCallerAgain(ctx context.Context) error {
	caller, _ := identity.FromContext(ctx)
	if caller.Login == (identity.Login{}) {
		return nil
	}
	later, err := s.Auth.Renew(caller)
	if err == nil && caller.Outranks(later) {
		return identity.ErrDemoted()
	}
	return err
}
