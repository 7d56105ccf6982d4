package http

import (
	"errors"
	"io/fs"
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/iceberg"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/link/js"
	"kalamlog.dev/kalam/service/console"
	"kalamlog.dev/kalam/service/static"
)

// withPages serves the console, the JavaScript client and the public directory, if there is one. It
// runs before authentication and rate limits, because the files are the same for all callers and one
// page loads dozens of them.
func (s *Server) withPages(public string, check func() error) echo.MiddlewareFunc {
	sites := map[string]static.Site{
		console.Path:   console.New(),
		"/kalam-link/": &static.Embedded{Files: js.Modules, Caching: static.Revalidate},
	}
	routed := map[string]bool{"/v1": true, schemaregistry.Prefix: true}
	for _, r := range s.routes() {
		routed[r.path] = r.path != "/"
	}
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			r := c.Request()
			path := r.URL.Path
			if strings.HasPrefix(path, "/v1/") || strings.HasPrefix(path, schemaregistry.Prefix+"/") || routed[path] || iceberg.Serves(path) ||
				r.Method != http.MethodGet && r.Method != http.MethodHead {
				return next(c)
			}
			for prefix, site := range sites {
				if strings.HasPrefix(path, prefix) {
					return s.serveSite(c, prefix, site)
				}
			}
			if path+"/" == console.Path || path == "/" && public == "" {
				c.SetPath("/")
				return s.home(c)
			}
			if public == "" {
				return next(c)
			}
			if err := check(); err != nil && !errors.Is(err, fs.ErrNotExist) { // a link may have changed since the start
				return err
			}
			return s.serveSite(c, "/", static.Directory(public))
		}
	}
}

// home redirects to the console, or to the setup page while root needs its first password. The
// browser keeps the URL's fragment, which holds the setup token.
func (s *Server) home(c echo.Context) error {
	to := console.Path
	if s.options.Auth.SetupToken() != "" {
		to = console.SetupPath
	}
	static.Redirect(c.Response(), c.Request(), strings.TrimPrefix(to, "/"))
	return nil
}

func (s *Server) serveSite(c echo.Context, prefix string, site static.Site) error {
	c.SetPath(prefix + "*") // the metrics label
	w := response.WithTimeout(c, s.options.Limits.ClientTimeout)
	err := site.Serve(w, c.Request(), strings.TrimPrefix(c.Request().URL.Path, prefix))
	if errors.Is(err, fs.ErrNotExist) {
		return echo.ErrNotFound
	}
	return err
}
