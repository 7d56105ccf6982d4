package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"time"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/system/descriptors"
)

// listeners holds the server's listeners. A field is nil if its listener is not configured. The
// listeners are opened before the other components, so that a port conflict is reported
// immediately.
type listeners struct{ http, kafka, postgres, raft, pprof net.Listener }

// listen opens the configured listeners, except those that were passed in Options.
func (s *Server) listen(ctx context.Context) error {
	return s.listeners.open(ctx, &s.config, config.Default().Server.Postgres, s.logger)
}

// open omits the PostgreSQL listener if it has the default address and that is not available.
func (l *listeners) open(ctx context.Context, c *config.Config, defaultPostgres string, logger *slog.Logger) error {
	for _, x := range []struct {
		setting, address string
		to               *net.Listener
	}{
		{"server.http", c.Server.HTTP, &l.http},
		{"server.kafka", c.Server.Kafka, &l.kafka},
		{"cluster.raft", c.Cluster.Listen(), &l.raft},
		{"server.pprof", c.Server.Pprof, &l.pprof},
		{"server.postgres", c.Server.Postgres, &l.postgres},
	} {
		if x.address == "" || *x.to != nil {
			continue
		}
		bound, err := new(net.ListenConfig).Listen(ctx, "tcp", x.address)
		if err != nil && x.to == &l.postgres && x.address == defaultPostgres {
			logger.Warn("running without a PostgreSQL listener: set server.postgres to a free address", "error", err)
			continue
		}
		if err != nil {
			return fmt.Errorf("%s: %w", x.setting, err)
		}
		*x.to = bound
	}
	return nil
}

func (l *listeners) close() error {
	var errs []error
	for _, one := range []net.Listener{l.http, l.kafka, l.postgres, l.raft, l.pprof} {
		if one == nil {
			continue
		}
		if err := one.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// connectionLimits holds the maximum number of connections for each listener, or 0 if the listener
// is not configured. The sum fits within the open file limit.
type connectionLimits struct{ http, kafka, postgres, raft, pprof int }

func (l *listeners) limits() (limits connectionLimits) {
	left := descriptors.OfProcess().Clients()
	take := func(from net.Listener, n int) int {
		if from == nil {
			return 0
		}
		left -= n
		return max(n, 1)
	}
	limits.pprof = take(l.pprof, min(left/32, 64))
	limits.raft = take(l.raft, min(left/4, 4096))
	limits.kafka = take(l.kafka, min(left/2, 4096))
	limits.postgres = take(l.postgres, min(left/8, 4096))
	limits.http = take(l.http, left)
	return limits
}

// limitConnections prevents connections from using up the file descriptors that storage needs.
func (s *Server) limitConnections(context.Context) error {
	limit := func(setting string, l *net.Listener, n int) {
		if *l != nil {
			*l = newLimitedListener(*l, n, s.logger.With("listener", setting))
		}
	}
	limits := s.listeners.limits()
	limit("server.http", &s.listeners.http, limits.http)
	limit("server.kafka", &s.listeners.kafka, limits.kafka)
	limit("server.postgres", &s.listeners.postgres, limits.postgres)
	limit("cluster.raft", &s.listeners.raft, limits.raft)
	limit("server.pprof", &s.listeners.pprof, limits.pprof)
	if wanted, allowed := s.config.Limits.Connections, s.httpConnections(); wanted > allowed {
		s.logger.Warn("limits.connections is more than the limit of open files (ulimit -n) allows",
			"connections", allowed)
	}
	return nil
}

// httpConnections returns the number of HTTP connections above which API requests are rejected. The
// listener accepts additional connections to send these rejections and to serve health checks.
func (s *Server) httpConnections() int { return s.allowedOf(s.listeners.limits().http) }

// allowedOf returns how many of the connections that a listener accepts are served.
func (s *Server) allowedOf(accepted int) int {
	allowed := accepted - min(accepted/8, 1024)
	return min(cmp.Or(s.config.Limits.Connections, allowed), allowed)
}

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
