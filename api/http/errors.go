package http

import (
	"cmp"
	"errors"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/live"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/iceberg"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/net/remote"
)

// fail responds to c with err. If the response has already started, it is aborted and the client
// sees a truncated body.
func (s *Server) fail(c echo.Context, err error) {
	w, status := response.Describe(c.Request(), err)
	if c.Response().Committed {
		panic(http.ErrAbortHandler)
	}
	if status == http.StatusUnauthorized {
		challenge(c)
		w.Hint = cmp.Or(s.setupHint(c.Request()), w.Hint)
	}
	if retry := response.Problem(err).Retry; retry > 0 {
		c.Response().Header().Set(echo.HeaderRetryAfter, strconv.Itoa(int(math.Ceil(retry.Seconds()))))
	}
	response.LogWriteError(c, sendError(c, status, &w))
}

// sendError sends an error in the format that the clients of the request's path expect.
func sendError(c echo.Context, status int, w *wire.Error) error {
	switch path := c.Request().URL.Path; {
	case strings.HasPrefix(path, schemaregistry.Prefix+"/"):
		return schemaregistry.NewError(status, w.Message, w.Hint).Reply(c)
	case iceberg.Serves(path):
		return iceberg.Refuse(c, status, w)
	case status == http.StatusServiceUnavailable && live.IsEventSource(c.Request()):
		return live.RefuseForNow(c, w)
	}
	return response.JSON(c, status, wire.ErrorReply{Error: *w})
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
		response.LogWriteError(c, ofSchemas.Reply(c))
		return
	}
	s.fail(c, err)
}

// setupHint explains how to set up a server on which no user can sign in yet. It returns "" for any
// other server.
func (s *Server) setupHint(r *http.Request) string {
	if len(r.Header["Authorization"]) == 0 && s.options.Auth.IsOpen() && remote.FromOtherMachine(r) {
		return "a request through a proxy must sign in: give root a password, or start the server with --insecure"
	}
	if s.options.Auth.SetupToken() == "" {
		return ""
	}
	return "root has no password yet: the server has printed a link that sets it"
}
