// Package postgres serves version 3.0 of PostgreSQL's frontend/backend protocol. Each connection is
// one query.Session in PostgreSQL's dialect. Prepared statements, cursors and implicit transactions
// are implemented here; see DESIGN.md.
package postgres

import (
	"context"
	"crypto/subtle"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/service/auth"
	"kalamlog.dev/kalam/service/quota"
	"kalamlog.dev/kalam/subscribe"
)

// Options configures a Server. All fields are required unless stated otherwise.
type Options struct {
	Engine     *query.Engine
	Live       *subscribe.Registry
	Auth       *auth.Service
	Quotas     *quota.Quotas
	Logger     *slog.Logger
	Registerer prometheus.Registerer
	// Admit waits until the caller in ctx may run a statement. done takes the statement's error.
	Admit func(ctx context.Context) (_ context.Context, done func(error), err error)
	// Memory may be nil.
	Memory *admission.MemoryBudget
	// TLS may be nil. Otherwise, clients must use it.
	TLS *tls.Config

	MaxConnections func() int    // changes with the connections of other protocols
	MaxMessage     int           // in bytes; does not apply to CopyData
	ClientTimeout  time.Duration // for the start-up, and for each write
	SpoolDir       string        // for the rows of cursors; New empties it
	MaxSpooled     int64         // bytes in SpoolDir; 0: no limit
}

// Server serves PostgreSQL clients. It is safe for concurrent use.
type Server struct {
	Options
	metrics *metrics
	spooled atomic.Int64  // bytes in SpoolDir
	drained chan struct{} // closed by Shutdown
	running sync.WaitGroup

	mu       sync.Mutex
	listener net.Listener
	conns    map[*conn]struct{}
	sessions map[uint32]*conn // the authenticated connections, by process ID
}

// New returns a Server that does not accept connections yet.
func New(o Options) (*Server, error) {
	if err := os.RemoveAll(o.SpoolDir); err != nil {
		return nil, fmt.Errorf("remove the files of old cursors: %w", err)
	}
	s := &Server{Options: o, drained: make(chan struct{}), conns: map[*conn]struct{}{}, sessions: map[uint32]*conn{}}
	s.metrics = newMetrics(s)
	return s, nil
}

// Serve accepts connections until Shutdown, which closes l. It must be called only once.
func (s *Server) Serve(l net.Listener) error {
	defer l.Close()
	if !s.start(func() { s.listener = l }, s.watchClients) {
		return nil
	}
	for {
		socket, err := l.Accept()
		switch {
		case err == nil:
			c := newConn(s, socket)
			if !s.start(func() { s.conns[c] = struct{}{} }, c.serve) {
				_ = socket.Close()
			}
		case s.isDraining():
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		default: // such as a lack of file descriptors
			s.Logger.Warn("accept a connection", "error", err)
			<-time.After(watchInterval)
		}
	}
}

// start calls register under the lock and starts run, unless the server is shutting down.
func (s *Server) start(register, run func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isDraining() {
		return false
	}
	register()
	s.running.Go(run)
	return true
}

func (s *Server) isDraining() bool {
	select {
	case <-s.drained:
		return true
	default:
		return false
	}
}

// Shutdown closes each connection once it has answered the messages that it has read, or when ctx
// ends. Open transactions are rolled back. It must be called only once.
func (s *Server) Shutdown(ctx context.Context) {
	s.mu.Lock()
	if close(s.drained); s.listener != nil {
		s.listener.Close()
	}
	s.mu.Unlock()
	for _, c := range s.connections() {
		c.stopReading()
	}
	defer context.AfterFunc(ctx, func() {
		for _, c := range s.connections() {
			c.terminate(errShutdown)
		}
	})()
	s.running.Wait()
}

func (s *Server) connections() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.conns))
}

// register counts an authenticated connection, and lets cancel requests find it.
func (s *Server) register(c *conn) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if most := s.MaxConnections(); len(s.sessions) >= most {
		return pgError("53300", "too many clients: this node allows %d connections", most).
			WithHint("use a connection pool; limits.connections, limits.memory and the open file limit (ulimit -n) determine the number")
	}
	s.sessions[c.session.ProcessID()] = c
	return nil
}

func (s *Server) remove(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.conns, c); c.session != nil {
		delete(s.sessions, c.session.ProcessID())
	}
}

// cancel serves a cancel request.
func (s *Server) cancel(process uint32, secret []byte) {
	s.mu.Lock()
	c := s.sessions[process]
	s.mu.Unlock()
	if c != nil && subtle.ConstantTimeCompare(secret, c.secret[:]) == 1 {
		c.interrupt(nil)
	}
}
