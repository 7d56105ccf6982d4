package request

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

// Context is the context of a request. Middleware adds values to it in place, which avoids
// copying the request for each value.
type Context struct {
	context.Context //nolint:containedctx // this type is a context
	ID              string
	Logger          *slog.Logger
}

type contextKey struct{}

// Value implements context.Context.
func (c *Context) Value(key any) any {
	if _, ok := key.(contextKey); ok {
		return c
	}
	return c.Context.Value(key)
}

// ContextOf returns the Context from which ctx is derived. The server gives one to every request.
func ContextOf(ctx context.Context) *Context {
	if c, ok := ctx.Value(contextKey{}).(*Context); ok {
		return c
	}
	return &Context{Context: ctx, Logger: slog.New(slog.DiscardHandler)}
}

// SetCaller stores the caller in the context of r and returns r. If that is not a Context,
// it returns a copy.
func SetCaller(r *http.Request, caller identity.Caller) *http.Request {
	if ctx, ok := r.Context().(*Context); ok {
		ctx.Context = identity.NewContext(ctx.Context, caller)
		return r
	}
	return r.WithContext(identity.NewContext(r.Context(), caller))
}

// Caller returns the caller of a request.
func Caller(ctx context.Context) (identity.Caller, error) {
	caller, ok := identity.FromContext(ctx)
	if !ok {
		return caller, problem.New(problem.Forbidden, "the request has no caller")
	}
	return caller, nil
}

// Requires rejects requests whose caller lacks the access.
func Requires(a identity.Access, next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if err := identity.Require(c.Request().Context(), a); err != nil {
			return err
		}
		return next(c)
	}
}
