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

// hijackedConn is a connection that has left HTTP: a WebSocket or a stream of events.
type hijackedConn interface {
	leave()    // ends it when what is in progress has been answered
	breakOff() // ends it at once
	// keeps proxies from taking it for dead; called every beatInterval, and does not wait
	beat()
}

// hijackedConns are the open connections that have left HTTP: net/http forgets them, and would
// neither wait for them nor end them.
type hijackedConns struct {
	running sync.WaitGroup
	count   atomic.Int64 // of open

	mu struct {
		sync.Mutex
		closed bool
		open   map[hijackedConn]struct{}
		empty  chan struct{} // closed when nothing is open any more
	}
}

// add reports whether there may be one more.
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
		s.running.Go(func() { s.beat(empty) })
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

// beat lets the connections beat until nothing is open. One goroutine and one timer do for all.
func (s *hijackedConns) beat(empty <-chan struct{}) {
	ticker := time.NewTicker(beatInterval)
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
			k.beat()
		}
	}
}

// leave makes every connection end when its requests are answered, and lets no more begin. It does
// not wait.
func (s *hijackedConns) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return
	}
	s.mu.closed = true
	for k := range s.mu.open {
		s.running.Go(k.leave)
	}
}

// wait returns when all have ended. If ctx is done first it breaks them off.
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
		s.breakOff()
		return fmt.Errorf("shut down websockets: %w", ctx.Err())
	}
}

// breakOff ends the connections at once and lets no more begin.
func (s *hijackedConns) breakOff() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.closed = true
	for k := range s.mu.open {
		k.breakOff()
	}
}
