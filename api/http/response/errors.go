package response

import (
	"encoding/json"
	"errors"
	"log/slog"
	"math"
	"net/http"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/call/errorclass"
)

// Problem is errorclass.Problem with the errors of HTTP.
func Problem(err error) *problem.Error {
	var tooLarge *http.MaxBytesError
	var fromEcho *echo.HTTPError
	switch {
	case problem.As(err) != nil:
	case errors.As(err, &tooLarge):
		return problem.New(problem.BodyTooLarge, "the body is larger than %d bytes", tooLarge.Limit)
	case errors.As(err, &fromEcho):
		return problemOfRouter(fromEcho)
	}
	return errorclass.Problem(err)
}

// problemOfRouter translates the errors of the HTTP router.
func problemOfRouter(err *echo.HTTPError) *problem.Error {
	switch err.Code {
	case http.StatusNotFound:
		return problem.New(problem.NotFound, "no such path").WithHint("/openapi.json lists the paths")
	case http.StatusMethodNotAllowed:
		return problem.New(problem.MethodNotAllowed, "the path does not take this method").WithHint("the Allow header lists those it takes")
	case http.StatusRequestEntityTooLarge:
		return problem.New(problem.BodyTooLarge, "the body is too large")
	}
	if err.Code < http.StatusInternalServerError {
		return problem.New(problem.BadRequest, "the request is malformed").Because(err)
	}
	return problem.New(problem.Internal, "the server failed").Because(err)
}

// WireError converts p to its wire format.
func WireError(p *problem.Error) wire.Error {
	w := wire.Error{
		Code: string(p.Code), Message: p.Message, Hint: p.Hint, SQLState: errorclass.SQLState(p),
		Schema: p.Schema, Table: p.Table, Column: p.Column, Constraint: p.Constraint, Detail: p.Detail, Context: p.Context,
		Position: p.Position, Statement: p.Statement, RowsKept: p.Kept, RetryAfter: math.Ceil(p.Retry.Seconds()*1000) / 1000,
	}
	if c := p.Conflict; c != nil {
		w.Conflict = &wire.Conflict{Key: json.RawMessage(c.Key), Row: c.Row}
		if c.Version != problem.NoVersion {
			w.Conflict.CurrentVersion = &c.Version
		}
	}
	return w
}

// Describe converts err to its wire format and HTTP status, and logs it if it is a server fault.
func Describe(r *http.Request, err error) (wire.Error, int) {
	p := Problem(err)
	w := WireError(p)
	status := errorclass.Status(p)
	if status == http.StatusInternalServerError {
		ctx := request.ContextOf(r.Context())
		logged := []slog.Attr{slog.String("request_id", ctx.ID), slog.String("method", r.Method), slog.String("path", r.URL.Path), slog.Any("error", err)}
		if p.Err != nil && p.Err.Error() != err.Error() {
			logged = append(logged, slog.Any("cause", p.Err))
		}
		ctx.Logger.LogAttrs(r.Context(), slog.LevelError, "request failed", logged...)
		if p.Code != problem.Internal || p.Hint == "" {
			w.Hint = "the server's log has the cause under request id " + ctx.ID
		}
	}
	return w, status
}

// Refusal returns the wire.SocketAnswer for the error of a request that arrived in outer.
func Refusal(outer *http.Request, id string, err error) []byte {
	w, status := Describe(outer, err)
	return Encode(wire.SocketAnswer{ID: id, Status: status, Body: Encode(wire.ErrorReply{Error: w})})
}
