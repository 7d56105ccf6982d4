package lock

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
)

const (
	maxPause   = 10 * time.Second
	pauseLease = time.Second // for which a node obeys one call
)

// withinPause limits a wait to maxPause, and to half of the time that ctx has left.
func (m *Manager) withinPause(ctx context.Context) (context.Context, context.CancelFunc) {
	m.pauses.mu.RLock()
	limit := max(maxPause, m.pauses.stall)
	m.pauses.mu.RUnlock()
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	return context.WithTimeout(ctx, limit)
}

// Pause asks all nodes to delay new writes to some tables until the returned context ends: by resume,
// after maxPause, or halfway to the deadline of ctx. It returns at once, and some writes may still pass.
// Each node obeys only within the allowance of the tables.
func (m *Manager) Pause(ctx context.Context, tables []log.TableID) (_ context.Context, resume context.CancelFunc) {
	ctx, resume = m.withinPause(ctx)
	o := m.options.Load()
	if o == nil {
		return ctx, resume
	}
	nodes := []log.NodeID{o.Log.Node()}
	if o.Peers != nil && o.Enabled() {
		nodes = append(nodes, o.Peers.Others()...)
	}
	for _, node := range nodes {
		m.background(func() { m.keepPaused(ctx, node, tables) })
	}
	return ctx, resume
}

// keepPaused renews a pause on one node until ctx ends.
func (m *Manager) keepPaused(ctx context.Context, node log.NodeID, tables []log.TableID) {
	owner := Identity{ID: rand.Int64()}
	send := func(lease time.Duration) {
		calling, cancel := context.WithTimeout(context.WithoutCancel(ctx), pauseLease)
		defer cancel()
		_, _ = m.call(calling, node, Request{Op: opPause, Owner: owner, Tables: tables, Timeout: lease}) // that node then keeps writing
	}
	for ctx.Err() == nil {
		send(pauseLease)
		clock.Sleep(ctx, pauseLease/4)
	}
	send(0)
}

// SetMaxStall replaces maxStall on this node, for tests whose results must not depend on their speed.
// It also raises maxPause to d.
func (m *Manager) SetMaxStall(d time.Duration) {
	m.pauses.mu.Lock()
	defer m.pauses.mu.Unlock()
	m.pauses.stall = d
}

// IsPaused reports whether this node should delay the changes of a table.
func (m *Manager) IsPaused(t log.TableID) bool {
	return m.pauses.find(func(paused log.TableID) bool { return paused == t }) != nil
}

type unpausedKey struct{}

// Unpaused returns a context whose writes ignore all pauses.
func Unpaused(ctx context.Context) context.Context {
	return context.WithValue(ctx, unpausedKey{}, true)
}

// AwaitResume waits while a table of the batches is paused, with the time limits of Pause. It reports
// whether it has waited without the locks of a transaction. The monitor may be nil.
func (m *Manager) AwaitResume(ctx context.Context, monitor *admission.Monitor, batches []*mutation.Batch) bool {
	writes := func(t log.TableID) bool {
		return slices.ContainsFunc(batches, func(b *mutation.Batch) bool { return writesRows(b, t) })
	}
	p := m.pauses.find(writes)
	if p == nil || ctx.Value(unpausedKey{}) != nil {
		return false
	}
	defer monitor.Begin(ctx, admission.Cause{Resource: admission.View, Subject: "paused for its readers"}).End()
	ctx, cancel := m.withinPause(ctx)
	defer cancel()
	for ; p != nil && ctx.Err() == nil; p = m.pauses.find(writes) {
		select {
		case <-p.ended:
		case <-ctx.Done():
		}
	}
	r, scoped := ctx.Value(scopeKey{}).(*Retries)
	return !scoped || r != nil
}

func writesRows(b *mutation.Batch, t log.TableID) bool {
	for i := range b.Mutations {
		if m := &b.Mutations[i]; m.Partition.Table == t && (m.Op.IsRowOp() && m.Op != mutation.Check || m.Op == mutation.Publish) {
			return true
		}
	}
	return false
}

// pauses are those that a node obeys. It is safe for concurrent use.
type pauses struct {
	count atomic.Int64 // of byOwner, so that writers usually take no lock

	mu      sync.RWMutex
	byOwner map[int64]*pause
	byTable map[log.TableID]*allowance
	stall   time.Duration // 0: maxStall
}

type pause struct {
	tables []log.TableID
	lease  *time.Timer
	ended  chan struct{}
}

// set starts a pause or changes its remaining time.
func (s *pauses) set(owner int64, tables []log.TableID, lease time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byOwner == nil {
		s.byOwner, s.byTable = map[int64]*pause{}, map[log.TableID]*allowance{}
	}
	lease = min(lease, s.account(tables, 0))
	if p := s.byOwner[owner]; p != nil {
		p.lease.Reset(lease)
		return
	}
	if lease <= 0 {
		return
	}
	s.account(tables, 1)
	s.byOwner[owner] = &pause{tables: tables, lease: time.AfterFunc(lease, func() { s.end(owner) }), ended: make(chan struct{})}
	s.count.Add(1)
}

// account adds holders to the allowances of some tables, and returns the least time that one has left.
// The caller holds mu.
func (s *pauses) account(tables []log.TableID, holders int) time.Duration {
	now, limit := clock.System{}.Now(), cmp.Or(s.stall, maxStall)
	left := limit
	for _, t := range tables {
		if s.byTable[t] == nil {
			s.byTable[t] = new(allowance)
		}
		left = min(left, s.byTable[t].update(now, limit))
		s.byTable[t].holders += holders
	}
	return left
}

func (s *pauses) end(owner int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.byOwner[owner]; p != nil {
		p.lease.Stop()
		s.account(p.tables, -1)
		close(p.ended)
		delete(s.byOwner, owner)
		s.count.Add(-1)
	}
}

// find returns a pause with a matching table, or nil.
func (s *pauses) find(matches func(log.TableID) bool) *pause {
	if s.count.Load() == 0 {
		return nil
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	var tried []log.TableID // many readers pause the same tables
	for _, p := range s.byOwner {
		for _, t := range p.tables {
			if slices.Contains(tried, t) {
				continue
			}
			if matches(t) {
				return p
			}
			tried = append(tried, t)
		}
	}
	return nil
}
