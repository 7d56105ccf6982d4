package http

import (
	"context"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/identity"
)

// byNewestRights wraps the handler of a change that does not go through the query engine. In a
// cluster, it waits until this node has applied every acknowledged withdrawal of rights, and then
// checks the caller again.
func (s *Server) byNewestRights(a identity.Access, next echo.HandlerFunc) echo.HandlerFunc {
	next = requires(a, next)
	return func(c echo.Context) error {
		r := c.Request()
		if !s.log.NewCatchUp().Needed() {
			return next(c)
		}
		if err := s.log.RenewLease(r.Context()); err != nil {
			return err
		}
		// The caller of a program that embeds the server has not signed in.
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

// checkCallerAgain returns an error if the credentials of the caller of ctx have ended, or if the
// caller was demoted, since the request arrived.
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
