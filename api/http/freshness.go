package http

import (
	"context"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/security/identity"
)

// withLatestRights wraps a handler that makes changes outside the query engine. In a cluster, it
// waits until this node has applied every acknowledged revocation, and then checks the caller
// again.
func (s *Server) withLatestRights(a identity.Access, next echo.HandlerFunc) echo.HandlerFunc {
	next = requires(a, next)
	return func(c echo.Context) error {
		r := c.Request()
		if !s.log.NewCatchUp().Needed() {
			return next(c)
		}
		if err := s.log.RenewLease(r.Context()); err != nil {
			return err
		}
		// A caller supplied by an embedding program has no login.
		if caller, _ := identity.FromContext(r.Context()); caller.Login != (identity.Login{}) {
			caller, err := s.auth.Renew(caller)
			if err != nil {
				return err
			}
			c.SetRequest(setCaller(r, caller))
		}
		return next(c)
	}
}

// checkCallerAgain returns an error if the credentials of the caller in ctx have become invalid, or
// the caller has been demoted, since the request arrived.
func (s *Server) checkCallerAgain(ctx context.Context) error {
	caller, _ := identity.FromContext(ctx)
	if caller.Login == (identity.Login{}) {
		return nil
	}
	later, err := s.auth.Renew(caller)
	if err == nil && caller.Outranks(later) {
		return identity.ErrDemoted()
	}
	return err
}
