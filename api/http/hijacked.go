package http

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// hijackedConn is a connection that was taken over from net/http: a WebSocket or an event stream.
type hijackedConn interface {
	shutdown() // closes the connection after pending requests are answered
	abort()    // closes the connection immediately
	// keepAlive prevents proxies from treating the connection as dead. It is called every
	// keepAliveInterval and does not block.
	keepAlive()
}

// hijackedConns tracks the open hijacked connections. net/http neither waits for them nor closes
// them at shutdown.
type hijackedConns struct {
	running sync.WaitGroup
	count   atomic.Int64 // len(mu.open)

	mu struct {
		sync.Mutex
		closed bool
		open   map[hijackedConn]struct{}
		empty  chan struct{} // closed when the last connection is removed
	}
}

// add registers a connection. It returns false if the server is shutting down.
func (s *hijackedConns) add(k hijackedConn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return false
	}
	if s.mu.open == nil {
		s.mu.open = make(map[hijackedConn]struct{})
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

func (s *hijackedConns) remove(k hijackedConn) {
	s.mu.Lock()
	if delete(s.mu.open, k); len(s.mu.open) == 0 {
		close(s.mu.empty)
	}
	s.mu.Unlock()
	s.count.Add(-1)
	s.running.Done()
}

// keepAliveLoop calls keepAlive on all connections until none is open. They share one goroutine and
// one timer.
func (s *hijackedConns) keepAliveLoop(empty <-chan struct{}) {
	ticker := time.NewTicker(keepAliveInterval)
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
			k.keepAlive()
		}
	}
}

// shutdown rejects new connections and makes each open one close after its requests are answered.
// It does not wait.
func (s *hijackedConns) shutdown() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return
	}
	s.mu.closed = true
	for k := range s.mu.open {
		s.running.Go(k.shutdown)
	}
}

// wait returns when all connections have closed. If ctx is done first, it aborts them.
func (s *hijackedConns) wait(ctx context.Context) error {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.running.Wait()
	}()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		s.abort()
		return fmt.Errorf("shut down websockets: %w", ctx.Err())
	}
}

// abort closes all connections immediately and rejects new ones.
func (s *hijackedConns) abort() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.closed = true
	for k := range s.mu.open {
		k.abort()
	}
}
