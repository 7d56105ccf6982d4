package http

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"

	"kalamlog.dev/kalam/api/http/forward"
	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/problem"
)

// originGuard prevents pages of other sites from using a visitor's browser to reach a server that
// trusts every client that can connect. Other programs send no Origin header and are not affected.
type originGuard struct {
	crossOrigin *http.CrossOriginProtection
	// loopbackOnly reports whether the server listens on loopback and treats every client as root.
	loopbackOnly func() bool
}

// newOriginGuard allows the server's own pages and those of the given sites.
func newOriginGuard(loopbackOnly func() bool, sites []string) (*originGuard, error) {
	g := &originGuard{crossOrigin: http.NewCrossOriginProtection(), loopbackOnly: loopbackOnly}
	for _, site := range sites {
		if err := g.crossOrigin.AddTrustedOrigin(site); err != nil {
			return nil, fmt.Errorf("api: Options.CORSOrigins: %w", err)
		}
	}
	return g, nil
}

// crossOriginHeaders sets the CORS headers that let pages of the given sites send requests and read
// responses, including their headers.
func crossOriginHeaders(sites []string) echo.MiddlewareFunc {
	return middleware.CORSWithConfig(middleware.CORSConfig{
		AllowOriginFunc:  func(origin string) (bool, error) { return slices.Contains(sites, origin), nil },
		AllowMethods:     []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodDelete},
		AllowCredentials: true,
		ExposeHeaders: []string{
			"Kalam-Position", "ETag", "Idempotency-Replayed", "Idempotency-Since", echo.HeaderRetryAfter, echo.HeaderXRequestID,
			wire.SessionHeader, wire.TransactionHeader, wire.WarningsHeader,
		},
		MaxAge: int(time.Hour.Seconds()), // how long a browser caches a preflight response
	})
}

// explainOrigin handles the query parameter origin. If the page's site is not allowed, it returns
// an error that the page is permitted to read. A page cannot distinguish any other rejection from a
// proxy's error page.
func explainOrigin(c echo.Context) error {
	origin, header := c.Request().Header.Get(echo.HeaderOrigin), c.Response().Header()
	if origin == "" || !c.QueryParams().Has("origin") || header.Get(echo.HeaderAccessControlAllowOrigin) != "" {
		return nil
	}
	header.Set(echo.HeaderAccessControlAllowOrigin, "*")
	return problem.New(problem.Forbidden, "the server does not allow pages of %s", origin).
		WithHint("start it with server.cors_origins = [%q]", origin)
}

// check rejects cross-site requests that make changes. On a server that trusts all local clients,
// it also rejects requests for a host name other than this machine's. A page could otherwise point
// its own name at this machine (DNS rebinding) and count as the same site.
func (g *originGuard) check(r *http.Request) error {
	if err := g.crossOrigin.Check(withOriginalHost(r)); err != nil {
		return problem.New(problem.Forbidden, "the request comes from a web page of another site").
			WithHint("name the site in server.cors_origins to let its pages in").Because(err)
	}
	if !request.IsLoopback(r.Host) && g.loopbackOnly() {
		return problem.New(problem.Forbidden, "this server answers to localhost alone, not to %q", jsontext.Shortened([]byte(r.Host))).
			WithHint("use http://127.0.0.1 or http://localhost; from another machine, an SSH tunnel leads here")
	}
	return nil
}

// withOriginalHost returns r with the host that the browser requested, which a proxy may have
// replaced.
func withOriginalHost(r *http.Request) *http.Request {
	host := remote.Host(r)
	if host == r.Host {
		return r
	}
	r = r.WithContext(r.Context())
	r.Host = host
	return r
}

// opening checks a GET that opens a WebSocket or a live query as if it were a POST. Any page may
// send a GET, but these can lead to changes.
func (g *originGuard) opening(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if c.Get(forward.HostedKey) != nil { // the node of the client has checked it
			return next(c)
		}
		as := *c.Request()
		as.Method = http.MethodPost
		if err := g.check(&as); err != nil {
			return err
		}
		return next(c)
	}
}
