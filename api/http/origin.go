package http

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"

	"kalamlog.dev/kalam/internal/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/remote"
)

// originGuard keeps web pages of other sites from using a visitor's browser to reach a server that
// trusts whoever can reach it. Programs other than browsers send no Origin and are not concerned.
type originGuard struct {
	crossOrigin *http.CrossOriginProtection
	// the server listens on loopback, and whoever reaches it is root
	loopbackOnly func() bool
}

// newOriginGuard lets in the pages of the server itself and of the given sites.
func newOriginGuard(loopbackOnly func() bool, sites []string) (*originGuard, error) {
	g := &originGuard{crossOrigin: http.NewCrossOriginProtection(), loopbackOnly: loopbackOnly}
	for _, site := range sites {
		if err := g.crossOrigin.AddTrustedOrigin(site); err != nil {
			return nil, fmt.Errorf("api: Options.CORSOrigins: %w", err)
		}
	}
	return g, nil
}

// crossOriginHeaders tells browsers that pages of the given sites may read replies and their
// headers, and what they may send.
func crossOriginHeaders(sites []string) echo.MiddlewareFunc {
	return middleware.CORSWithConfig(middleware.CORSConfig{
		AllowOriginFunc:  func(origin string) (bool, error) { return slices.Contains(sites, origin), nil },
		AllowMethods:     []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodDelete},
		AllowCredentials: true,
		ExposeHeaders: []string{
			"Kalam-Position", "ETag", "Idempotency-Replayed", "Idempotency-Since", echo.HeaderRetryAfter, echo.HeaderXRequestID,
		},
		MaxAge: int(time.Hour.Seconds()), // of what a browser remembers of a preflight request
	})
}

// explainOrigin answers the query parameter origin for a page of a site that is not let in, with a
// refusal that the page may read. To a page all other refusals look like a proxy's error page.
func explainOrigin(c echo.Context) error {
	origin, header := c.Request().Header.Get(echo.HeaderOrigin), c.Response().Header()
	if origin == "" || !c.QueryParams().Has("origin") || header.Get(echo.HeaderAccessControlAllowOrigin) != "" {
		return nil
	}
	header.Set(echo.HeaderAccessControlAllowOrigin, "*")
	return problem.New(problem.Forbidden, "the server does not allow pages of %s", origin).
		WithHint("start it with server.cors_origins = [%q]", origin)
}

// check refuses requests that change something and come from a page of another site, and, on a
// server that trusts whoever is on this machine, requests by any name that is not this machine's: a
// page can have its own name point here (DNS rebinding), and would then count as the same site.
func (g *originGuard) check(r *http.Request) error {
	if err := g.crossOrigin.Check(asSent(r)); err != nil {
		return problem.New(problem.Forbidden, "the request comes from a web page of another site").
			WithHint("name the site in server.cors_origins to let its pages in").Because(err)
	}
	if !loopbackHost(r.Host) && g.loopbackOnly() {
		return problem.New(problem.Forbidden, "this server answers to localhost alone, not to %q", jsontext.Shortened([]byte(r.Host))).
			WithHint("use http://127.0.0.1 or http://localhost; from another machine, an SSH tunnel leads here")
	}
	return nil
}

// asSent returns r with the host to which the browser has sent it: a proxy may have put in another.
func asSent(r *http.Request) *http.Request {
	host := remote.Host(r)
	if host == r.Host {
		return r
	}
	r = r.WithContext(r.Context())
	r.Host = host
	return r
}

// checkOpening judges a GET that opens a WebSocket or a live query. Any page may send a GET, but
// what follows can change something.
func (g *originGuard) checkOpening(r *http.Request) error {
	as := r.WithContext(r.Context())
	as.Method = http.MethodPost
	return g.check(as)
}

func loopbackHost(hostport string) bool {
	host := hostport
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		host = h
	}
	host = strings.TrimSuffix(strings.ToLower(strings.Trim(host, "[]")), ".")
	if host == "localhost" || strings.HasSuffix(host, ".localhost") {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}
