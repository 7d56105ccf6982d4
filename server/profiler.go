package server

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"
)

const profiles = "/debug/pprof/"

// openProfiler prepares the pprof server, which has its own listener on loopback. It returns an
// error unless the program imports net/http/pprof. This package does not import it, because the
// import registers the profiles with http.DefaultServeMux, which an embedding program may expose
// publicly.
func (s *Server) openProfiler(ctx context.Context) error {
	if s.listeners.pprof == nil {
		return nil
	}
	probe := (&http.Request{Method: http.MethodGet, URL: &url.URL{Path: profiles}}).WithContext(ctx)
	if _, pattern := http.DefaultServeMux.Handler(probe); pattern == "" {
		return errors.New("server.pprof: the program has no profiler: it must import net/http/pprof")
	}
	mux := http.NewServeMux()
	mux.Handle(profiles, http.DefaultServeMux)
	s.profiler = &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	s.profiler.SetKeepAlivesEnabled(false) // the listener allows only a few connections
	return nil
}
