package server

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"
)

const profiles = "/debug/pprof/"

// openProfiler prepares a server for Go's profiles, with a listener of its own that is always on
// loopback. It returns an error unless the program has imported net/http/pprof. This package does
// not import it, because the import adds the profiles to http.DefaultServeMux, which a program may
// serve to everybody.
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
	s.profiler.SetKeepAlivesEnabled(false) // it has few connections
	return nil
}
