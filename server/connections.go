package server

import (
	"cmp"
	"context"
	"net"

	"kalamlog.dev/kalam/internal/system/descriptors"
)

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
