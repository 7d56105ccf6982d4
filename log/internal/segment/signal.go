package segment

import (
	"context"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/log/internal/types"
)

// signal wakes all goroutines that wait for some state to change. Broadcast costs one atomic load
// while none waits.
type signal struct {
	waiting atomic.Int32
	mu      sync.Mutex
	ch      chan struct{} // closed by the next broadcast; nil if nobody asked since the last

	calls map[*func()]struct{} // made by the next broadcast; each counts as waiting
}

// after arranges one call of f by the next broadcast, with mu held. stop cancels it.
func (s *signal) after(f func()) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.calls == nil {
		s.calls = map[*func()]struct{}{}
	}
	s.calls[&f] = struct{}{}
	s.waiting.Add(1)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if _, ok := s.calls[&f]; ok {
			delete(s.calls, &f)
			s.waiting.Add(-1)
		}
	}
}

// wait returns when ready does true, which it looks at now and after each broadcast, or with ctx's
// error. The state that ready reads must be stored atomically before broadcast.
func (s *signal) wait(ctx context.Context, ready func() bool) error {
	if ready() {
		return nil
	}
	s.waiting.Add(1)
	defer s.waiting.Add(-1)
	for {
		ch := s.next()
		if ready() {
			return nil
		}
		select {
		case <-ch:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (s *signal) next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	return s.ch
}

func (s *signal) broadcast() {
	if s.waiting.Load() == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
	for f := range s.calls {
		(*f)()
	}
	s.waiting.Add(-int32(len(s.calls)))
	clear(s.calls)
}

// WaitEnd returns when End exceeds end, or with the reason why it never will.
func (p *Partition) WaitEnd(ctx context.Context, end types.Offset) error {
	return p.store.await(ctx, &p.grown, p.table, func() bool { return p.End() > end })
}

// await waits on a signal of t until ready holds, t is dropped, or the store or ctx ends.
func (s *Store) await(ctx context.Context, grown *signal, t *table, ready func() bool) error {
	err := grown.wait(ctx, func() bool { return ready() || t.dropped.Load() || s.Err() != nil })
	switch {
	case err != nil || ready():
		return err
	case t.dropped.Load():
		return errDropped(t.id)
	default:
		return s.Err()
	}
}

// AfterEnd implements Log.AfterEnd.
func (p *Partition) AfterEnd(end types.Offset, f func()) (stop func()) {
	stop = p.grown.after(f)
	if p.End() > end {
		f()
	}
	return stop
}

// Wait returns when the entry at want is applied, or the store or ctx ends.
func (s *Store) Wait(ctx context.Context, want types.Index) error {
	err := s.moved.wait(ctx, func() bool { return s.Applied() >= want || s.Err() != nil })
	if err == nil && s.Applied() < want {
		return s.Err()
	}
	return err
}
