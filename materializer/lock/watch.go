package lock

import (
	"context"
	"maps"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

const (
	renewInterval = time.Second
	guardTimeout  = 2 * time.Second  // of a call to a node
	guardIdle     = 5 * time.Second  // after which an unused table is no longer renewed
	guardLease    = 10 * time.Second // for which a node obeys one call
	nodeTimeout   = 10 * time.Second // after which the owners of a silent node lose their locks
)

// now returns the time for leases and waits, which a test's clock must not stop.
func now() time.Time { return clock.System{}.Now() }

// watch renews the guarded tables and releases abandoned locks, until the leadership ends.
func (s *server) watch(ctx context.Context) {
	defer s.table.close()
	defer s.stop()
	var confirmed map[Identity]time.Time
	for clock.Sleep(ctx, renewInterval) && s.manager.leader(s.group) == s.leader {
		owners, tables := s.inUse()
		if len(owners)+len(tables) > 0 {
			confirmed = s.expire(ctx, owners, s.guard(ctx, tables, owners), confirmed)
		}
		if ids := s.table.obstacles(); ids != nil {
			s.revoke(ctx, ids)
		}
	}
}

// inUse returns the owners, and the tables that remain guarded.
func (s *server) inUse() (owners []Identity, _ []log.TableID) {
	s.table.each(func(h *holder) {
		if owners = append(owners, h.Identity); h.Kind != Write {
			for t := range h.tables {
				s.use(t)
			}
		}
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.guarded, func(_ log.TableID, t *guardedTable) bool { return time.Since(t.used) > guardIdle })
	return owners, slices.Collect(maps.Keys(s.guarded))
}

// guard makes the writers of tables take locks. It also calls the nodes of some owners, and returns all
// owners of the nodes that answer.
func (s *server) guard(ctx context.Context, tables []log.TableID, owners []Identity) map[log.NodeID][]int64 {
	ctx, cancel := context.WithTimeout(ctx, guardTimeout)
	defer cancel()
	requests := map[log.NodeID]Request{}
	for _, o := range owners {
		requests[o.Node] = Request{Op: opGuard}
	}
	if len(tables) > 0 {
		nodes := []log.NodeID{s.Log.Node()}
		if s.Peers != nil {
			nodes = append(nodes, s.Peers.Others()...)
		}
		for _, node := range nodes {
			if s.Serves(node, s.group) {
				requests[node] = Request{Op: opGuard, Tables: tables, Related: slices.ContainsFunc(tables, s.Related)}
			}
		}
	}
	live := map[log.NodeID][]int64{}
	concurrently(slices.Sorted(maps.Keys(requests)), func(_ int, node log.NodeID) {
		if reply, err := s.manager.call(ctx, node, requests[node]); err == nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			live[node], s.position = reply.Owners, s.position.Max(reply.At.Position)
		}
	})
	return live
}

// releaseEnded releases those of some owners whose nodes no longer have them. Owner.Release does not wait
// for other nodes, so this precedes an answer that would reveal a release that is still on its way.
func (s *server) releaseEnded(ctx context.Context, owners []Identity) {
	owners = slices.DeleteFunc(owners, func(o Identity) bool { return o.Node == s.Log.Node() })
	if len(owners) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, guardTimeout/2)
	defer cancel()
	live := s.guard(ctx, nil, owners)
	for _, o := range owners {
		if ids, answered := live[o.Node]; answered && !slices.Contains(ids, o.ID) {
			s.table.release(o.ID, 0)
		}
	}
}

// expire releases the owners that their nodes no longer have, or have not confirmed for nodeTimeout.
// It returns the times at which the others were last confirmed.
func (s *server) expire(ctx context.Context, owners []Identity, live map[log.NodeID][]int64, before map[Identity]time.Time) map[Identity]time.Time {
	confirmed, silent := map[Identity]time.Time{}, []int64(nil)
	for _, o := range owners {
		switch ids, answered := live[o.Node]; {
		case answered && !slices.Contains(ids, o.ID):
			s.table.release(o.ID, 0)
		case answered || before[o].IsZero():
			confirmed[o] = now()
		case time.Since(before[o]) < nodeTimeout:
			confirmed[o] = before[o]
		default:
			silent = append(silent, o.ID)
		}
	}
	if silent != nil {
		s.revoke(ctx, silent)
	}
	return confirmed
}

// revoke releases owners that may still try to commit.
func (s *server) revoke(ctx context.Context, owners []int64) {
	s.epochMu.Lock()
	defer s.epochMu.Unlock()
	if s.newEpoch(ctx) != nil {
		s.stop()
		return
	}
	for _, id := range owners {
		s.table.release(id, 0)
	}
}
