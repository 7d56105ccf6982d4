// Package forward passes HTTP requests to another node if this one lacks their Raft groups. The routes
// are the same on both nodes. See "Groups on other nodes" in the design of api/http.
package forward

import (
	"cmp"
	"crypto/tls"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"strconv"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/proxy"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Forwarder is the middleware of both nodes. It is safe for concurrent use.
type Forwarder struct {
	Proxy         *proxy.Proxy
	Log           *log.Log
	Materializer  *materializer.Materializer
	Reader        *request.Reader
	ClientTimeout time.Duration
}

// HostedKey is set in the echo.Context of a request from another node.
const HostedKey = "hosted"

// clientHeader has a client.
const clientHeader = "Kalam-Proxy-Client"

// client is what the front knows about the origin of a request.
type client struct{ Address, Scheme, Host, RequestID string }

// Front runs a handler on this node, unless the table in the path is elsewhere. If it is, or if the handler
// returns the error of log.Elsewhere, another node handles the request. repeatable reports that the handler
// may run twice even without an idempotency key.
func (f *Forwarder) Front(repeatable bool, next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		placement := f.Log.Placement()
		if placement.Placed() == 0 {
			return next(c)
		}
		r, groups := c.Request(), f.groupOfPath(c)
		original := r.Body
		body := &replay{in: original}
		err := placement.Require(groups)
		if err == nil {
			err = f.Log.Wait(r.Context(), groups.Of(f.Proxy.Seen()))
		}
		if err == nil {
			r.Body = body.local()
			err = next(c)
			r.Body, c.Request().Body = original, original // the handler may have copied the request
		}
		missing, elsewhere := log.GroupsElsewhere(err)
		if !elsewhere || c.Response().Committed || body.hasOverflowed() {
			return err
		}
		return f.forward(c, body, proxy.Request{Groups: groups | missing, Repeatable: repeatable || r.Header.Get("Idempotency-Key") != ""})
	}
}

// groupOfPath returns the group of the table that the path names, if any.
func (f *Forwarder) groupOfPath(c echo.Context) log.GroupSet {
	in := f.Materializer.Catalog()
	var t *catalog.Table
	if name := c.Param("table"); name != "" {
		t, _ = in.Table(c.Param("namespace"), name) // the handler reports the error
	} else if id, err := strconv.ParseUint(c.Param("id"), 10, 32); err == nil {
		t = in.TableByID(log.TableID(id))
	}
	if t == nil {
		return 0
	}
	return log.GroupSet(0).With(in.GroupOf(log.Partition{Table: t.ID}))
}

// hopHeaders concern only one connection.
var hopHeaders = []string{"Connection", "Expect", "Keep-Alive", "Proxy-Connection", "Te", "Trailer", "Transfer-Encoding", "Upgrade"}

func (f *Forwarder) forward(c echo.Context, body *replay, q proxy.Request) error {
	r := c.Request()
	header := r.Header.Clone()
	for _, name := range hopHeaders {
		header.Del(name)
	}
	header.Set(clientHeader, proxy.Encode(client{remote.Address(r), remote.Scheme(r), remote.Host(r), request.ContextOf(r.Context()).ID}))
	source := f.Reader.RawBody(c)
	q.New = func() (*http.Request, error) {
		out := &http.Request{Method: r.Method, URL: new(*r.URL), Header: header.Clone(), ContentLength: r.ContentLength}
		if r.ContentLength == 0 {
			return out, nil
		}
		var err error
		out.Body, err = body.restart(source)
		return out, err
	}
	reply, err := f.Proxy.Do(r.Context(), &q)
	failure := body.stop()
	if err != nil {
		return cmp.Or(failure, err)
	}
	defer reply.Body.Close()
	return f.copyResponse(c, reply)
}

func (f *Forwarder) copyResponse(c echo.Context, reply *http.Response) error {
	reply.Header.Del("Date")
	maps.Copy(c.Response().Header(), reply.Header)
	c.Response().WriteHeader(reply.StatusCode)
	buffer := response.TakeBuffer()
	defer response.ReleaseBuffer(buffer)
	if _, err := io.CopyBuffer(response.WithTimeout(c, f.ClientTimeout), reply.Body, (*buffer)[:cap(*buffer)]); err != nil {
		panic(http.ErrAbortHandler) // the client sees a truncated body
	}
	return nil
}

// Host prepares a request from Front for its route, and sends refusals.
func (f *Forwarder) Host(logger *slog.Logger) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			r := c.Request()
			var from client
			if err := proxy.Decode(r.Header.Get(clientHeader), &from); err != nil {
				return err
			}
			r = r.WithContext(&request.Context{Context: r.Context(), ID: from.RequestID, Logger: logger})
			r.RemoteAddr, r.Host, r.TLS = from.Address, from.Host, nil
			if from.Scheme == "https" {
				r.TLS = new(tls.ConnectionState)
			}
			c.SetRequest(r)
			c.Set(HostedKey, true)
			c.Response().Before(func() { f.Proxy.Stamp(c.Response().Header()) })
			err := f.Log.Placement().Require(f.groupOfPath(c))
			if err == nil {
				err = next(c)
			}
			if err == nil || c.Response().Committed || !proxy.IsRefusal(err) {
				return err
			}
			proxy.Fail(c.Response(), err)
			return nil
		}
	}
}
