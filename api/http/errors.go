package http

import (
	"cmp"
	"encoding/json"
	"errors"
	"log/slog"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/iceberg"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/service/errorclass"
)

// problemOf is errorclass.Problem with the errors of HTTP.
func problemOf(err error) *problem.Error {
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

// wireError converts p to its wire format.
func wireError(p *problem.Error) wire.Error {
	w := wire.Error{
		Code: string(p.Code), Message: p.Message, Hint: p.Hint, SQLState: errorclass.SQLState(p),
		Schema: p.Schema, Table: p.Table, Column: p.Column, Constraint: p.Constraint,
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

// describe converts err to its wire format and HTTP status, and logs it if it is a server fault.
func (s *Server) describe(r *http.Request, err error) (wire.Error, int) {
	p := problemOf(err)
	w := wireError(p)
	status := errorclass.Of(p.Code).Status
	if status == http.StatusInternalServerError {
		id := requestID(r.Context())
		logged := []slog.Attr{slog.String("request_id", id), slog.String("method", r.Method), slog.String("path", r.URL.Path), slog.Any("error", err)}
		if p.Err != nil && p.Err.Error() != err.Error() {
			logged = append(logged, slog.Any("cause", p.Err))
		}
		s.logger.LogAttrs(r.Context(), slog.LevelError, "request failed", logged...)
		if p.Code != problem.Internal || p.Hint == "" {
			w.Hint = "the server's log has the cause under request id " + id
		}
	}
	return w, status
}

// fail responds to c with err. If the response has already started, it is aborted and the client
// sees a truncated body.
func (s *Server) fail(c echo.Context, err error) {
	w, status := s.describe(c.Request(), err)
	if c.Response().Committed {
		panic(http.ErrAbortHandler)
	}
	if status == http.StatusUnauthorized {
		challenge(c)
		w.Hint = cmp.Or(s.setupHint(c.Request()), w.Hint)
	}
	if retry := problemOf(err).Retry; retry > 0 {
		c.Response().Header().Set(echo.HeaderRetryAfter, strconv.Itoa(int(math.Ceil(retry.Seconds()))))
	}
	if strings.HasPrefix(c.Request().URL.Path, schemaregistry.Prefix+"/") {
		s.refuseSchemas(c, schemaregistry.NewError(status, w.Message, w.Hint))
		return
	}
	if iceberg.Serves(c.Request().URL.Path) {
		_ = iceberg.Refuse(c, status, &w) // a write error means that the client has disconnected
		return
	}
	s.reply(c, status, wire.ErrorReply{Error: w})
}

// challenge sets the WWW-Authenticate headers. It does not offer Basic authentication to the script
// of a page, because the browser would prompt the visitor for a password.
func challenge(c echo.Context) {
	h := c.Response().Header()
	h.Add(echo.HeaderWWWAuthenticate, `Bearer realm="kalam"`)
	if mode := c.Request().Header.Get("Sec-Fetch-Mode"); mode == "" || mode == "navigate" {
		h.Add(echo.HeaderWWWAuthenticate, `Basic realm="kalam", charset="UTF-8"`)
	}
}

// errorHandler is the echo handler for errors that route handlers return.
func (s *Server) errorHandler(err error, c echo.Context) {
	if ofSchemas, ok := errors.AsType[*schemaregistry.Error](err); ok {
		s.refuseSchemas(c, ofSchemas)
		return
	}
	s.fail(c, err)
}

// refuseSchemas sends an error in the format of the schema registry.
func (s *Server) refuseSchemas(c echo.Context, e *schemaregistry.Error) {
	if err := e.Reply(c); err != nil {
		s.logger.Debug("write reply", "error", err)
	}
}
