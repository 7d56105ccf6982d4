package server

import (
	"context"
	"errors"
	"fmt"
	"net"
)

// listeners has the server's listeners, nil for those that are not configured. They are opened
// before all other parts, so that a port that is in use is reported at once.
type listeners struct{ http, kafka, raft, pprof net.Listener }

// listen opens the listeners that are configured, except those that Options has provided.
func (s *Server) listen(ctx context.Context) error {
	var config net.ListenConfig
	for _, l := range []struct {
		setting, address string
		to               *net.Listener
	}{
		{"server.http", s.config.Server.HTTP, &s.listeners.http},
		{"server.kafka", s.config.Server.Kafka, &s.listeners.kafka},
		{"cluster.raft", s.config.Cluster.Listen(), &s.listeners.raft},
		{"server.pprof", s.config.Server.Pprof, &s.listeners.pprof},
	} {
		if l.address == "" || *l.to != nil {
			continue
		}
		bound, err := config.Listen(ctx, "tcp", l.address)
		if err != nil {
			return fmt.Errorf("%s: %w", l.setting, err)
		}
		*l.to = bound
	}
	return nil
}

func (l *listeners) close() error {
	var errs []error
	for _, one := range []net.Listener{l.http, l.kafka, l.raft, l.pprof} {
		if one == nil {
			continue
		}
		if err := one.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
