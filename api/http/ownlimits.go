package http

import (
	"context"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/rights"
)

// ownLimits returns the limits of the request's caller.
func (s *Server) ownLimits(c echo.Context) rights.Limits {
	caller, _ := identity.FromContext(c.Request().Context())
	return s.quotas.Of(&caller)
}

// liveBodyLimit returns the maximum size of the caller's request for a live query.
func (s *Server) liveBodyLimit(ctx context.Context) int64 {
	caller, _ := identity.FromContext(ctx)
	return stricter(min(maxLiveBody, s.limits.Body), int64(s.quotas.Of(&caller).Body))
}

// stricter returns the smaller of two limits, where 0 means no limit.
func stricter[L ~int64](a, b L) L {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}
