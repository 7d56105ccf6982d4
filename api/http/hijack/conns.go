// Package hijack keeps event streams and WebSockets alive, and closes them at shutdown. net/http
// does not track connections that were taken over from it.
package hijack

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/problem"
)

const (
	// HeartbeatInterval is the maximum idle time of a connection. Proxies and clients treat a
	// connection that is idle for longer as dead.
	HeartbeatInterval = 15 * time.Second
	// KeepAliveInterval is how often connections are checked for a due heartbeat.
	KeepAliveInterval = 5 * time.Second
)

// Conn is a connection that was taken over from net/http: a WebSocket or an event stream.
type Conn interface {
	Abort() // closes the connection immediately
	// KeepAlive prevents proxies from treating the connection as dead. It is called every
	// KeepAliveInterval and does not block.
	KeepAlive()
}

// Dismisser is a Conn that must be told to close. Event streams end with their subscriptions instead.
type Dismisser interface {
	Dismiss(why *problem.Error) // closes the connection after pending requests are answered
}

// Conns is the set of open connections. The zero value is ready for concurrent use.
type Conns struct {
	running sync.WaitGroup
	count   atomic.Int64 // len(mu.open)

	mu struct {
		sync.Mutex
		closed bool
		open   map[Conn]struct{}
		empty  chan struct{} // closed when the last connection is removed
	}
}

// Add registers a connection. It returns false if the server is shutting down.
func (s *Conns) Add(k Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return false
	}
	if s.mu.open == nil {
		s.mu.open = make(map[Conn]struct{})
	}
	if len(s.mu.open) == 0 {
		empty := make(chan struct{})
		s.mu.empty = empty
		s.running.Go(func() { s.keepAliveLoop(empty) })
	}
	s.mu.open[k] = struct{}{}
	s.running.Add(1)
	s.count.Add(1)
	return true
}

// Len returns the number of open connections.
func (s *Conns) Len() int { return int(s.count.Load()) }

// Go runs f, which belongs to an open connection, in a goroutine that Wait waits for.
func (s *Conns) Go(f func()) { s.running.Go(f) }

// Remove unregisters a connection.
func (s *Conns) Remove(k Conn) {
	s.mu.Lock()
	delete(s.mu.open, k)
	if len(s.mu.open) == 0 {
		close(s.mu.empty)
	}
	s.mu.Unlock()
	s.count.Add(-1)
	s.running.Done()
}

// keepAliveLoop calls KeepAlive on all connections until none is open. They share one goroutine and
// one timer.
func (s *Conns) keepAliveLoop(empty <-chan struct{}) {
	ticker := time.NewTicker(KeepAliveInterval)
	defer ticker.Stop()
	for {
		select {
		case <-empty:
			return
		case <-ticker.C:
		}
		s.mu.Lock()
		open := slices.Collect(maps.Keys(s.mu.open))
		s.mu.Unlock()
		for _, k := range open {
			k.KeepAlive()
		}
	}
}

// Shutdown rejects new connections and dismisses the open ones.
func (s *Conns) Shutdown() {
	s.mu.Lock()
	repeated := s.mu.closed
	s.mu.closed = true
	s.mu.Unlock()
	if !repeated {
		s.Dismiss(ErrShutdown())
	}
}

// ErrShutdown returns the reason with which connections are dismissed at shutdown.
func ErrShutdown() *problem.Error {
	return problem.New(problem.ShuttingDown, "the server is shutting down").WithHint("reconnect, and resume live queries after their last positions")
}

// Dismiss dismisses every open Dismisser. It does not wait.
func (s *Conns) Dismiss(why *problem.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for conn := range s.mu.open {
		if k, ok := conn.(Dismisser); ok {
			s.running.Go(func() { k.Dismiss(why) })
		}
	}
}

// Wait returns when all connections have closed. If ctx is done first, it aborts them.
func (s *Conns) Wait(ctx context.Context) error {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.running.Wait()
	}()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		s.Abort()
		return fmt.Errorf("shut down websockets: %w", ctx.Err())
	}
}

// Abort closes all connections immediately and rejects new ones.
func (s *Conns) Abort() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.closed = true
	for k := range s.mu.open {
		k.Abort()
	}
}

// CloseNow closes a connection immediately. Closing a TLS connection normally would block on
// sending the close_notify alert.
func CloseNow(c io.Closer) {
	if encrypted, ok := c.(*tls.Conn); ok {
		c = encrypted.NetConn()
	}
	_ = c.Close()
}
