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
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/system/descriptors"
)

// listeners holds the server's listeners. A field is nil if its listener is not configured. The
// listeners are opened before the other components, so that a port conflict is reported
// immediately.
type listeners struct {
	http, kafka, postgres, raft, pprof net.Listener

	// These return how many connections the protocols may serve now.
	httpCapacity, postgresCapacity func() int
}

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

// The memory that limits.memory must have for each connection, and the number that is always allowed.
const (
	kafkaConnectionBytes    = 32 << 10
	postgresConnectionBytes = 128 << 10
	leastConnections        = 4096
)

// limit makes the listeners share a pool. memory is limits.memory.
func (l *listeners) limit(pool *connectionPool, memory size.Bytes) {
	add := func(setting string, to *net.Listener, share connectionShare) (served func() int) {
		if *to == nil {
			return nil
		}
		limited := pool.add(setting, *to, share)
		*to = limited
		return limited.served
	}
	fitting := func(each size.Bytes) int {
		if memory == 0 {
			return 0
		}
		return max(int(memory/each), leastConnections)
	}
	reserved := min(pool.size/16, leastConnections)
	spare := min(reserved/2, 512)
	l.httpCapacity = add("server.http", &l.http, connectionShare{reserved: reserved, spare: spare})
	l.postgresCapacity = add("server.postgres", &l.postgres, connectionShare{reserved: reserved, spare: spare, most: fitting(postgresConnectionBytes)})
	add("server.kafka", &l.kafka, connectionShare{reserved: reserved, most: fitting(kafkaConnectionBytes)})
	add("cluster.raft", &l.raft, connectionShare{reserved: min(pool.size/4, 1024)})
	add("server.pprof", &l.pprof, connectionShare{reserved: min(pool.size/32, 64)})
}

// limitConnections prevents connections from using up the file descriptors that storage needs.
func (s *Server) limitConnections(context.Context) error {
	s.listeners.limit(newConnectionPool(descriptors.OfProcess().Clients(), s.logger, s.metrics), s.config.Limits.Memory)
	if allowed := s.listeners.httpCapacity(); s.config.Limits.Connections > allowed {
		s.logger.Warn("limits.connections is more than the limit of open files (ulimit -n) allows",
			"connections", allowed)
	}
	return nil
}

// postgresConnections returns how many PostgreSQL sessions there may be now.
func (s *Server) postgresConnections() int {
	allowed := s.listeners.postgresCapacity()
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
	s.profiler.SetKeepAlivesEnabled(false) // only a few connections are reserved for it
	return nil
}
