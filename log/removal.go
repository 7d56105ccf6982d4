package log

import (
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
)

// ErrRemoved reports that all groups have removed this replica. The replica cannot rejoin; the node
// must be added again.
var ErrRemoved = errors.New("log: this node was removed from its cluster")

// RemoveMember permanently removes a replica. The last voter cannot be removed.
func (l *Log) RemoveMember(ctx context.Context, of Members, r ReplicaID) error {
	for _, m := range of.groups {
		if len(m.votersExcept(r)) == 0 {
			return problem.New(problem.Unsupported, "node %d is the last one that votes: without it the cluster would be gone", r.Node())
		}
	}
	// The first group is last, because recovery from the removed node requires a catalog that is at
	// least as new as the other groups.
	of.groups = slices.Concat(of.groups[1:], of.groups[:1])
	present := func(m membership) bool { _, in := m.voters[r]; return in }
	return change(ctx, of, present, func(ctx context.Context, m membership) error {
		// If the leader of two voters removed itself, the other might never learn of the commit,
		// and could not be elected.
		if rest := m.votersExcept(r); len(rest) == 1 && m.group.leader.now().Replica != rest[0] {
			if err := l.TransferLeader(ctx, m.group.id, rest[0]); err != nil {
				return err
			}
		}
		return l.host.SyncRequestDeleteReplica(ctx, uint64(m.group.id), uint64(r), m.version)
	})
}

func (m membership) votersExcept(r ReplicaID) (rest []ReplicaID) {
	for other, votes := range m.voters {
		if votes && other != r {
			rest = append(rest, other)
		}
	}
	return rest
}

// markRemoved records that g has removed this replica. The log runs until all groups have done so,
// because a group of two voters needs this replica to commit its removal.
func (g *group) markRemoved() {
	l := g.log
	g.removed.Store(true)
	g.leader.set(Leader{})
	if slices.ContainsFunc(l.groups, func(g *group) bool { return !g.removed.Load() }) {
		l.MarkLeaving()
	} else {
		l.failure.fail(ErrRemoved)
	}
}

// MarkLeaving records that some groups have removed this replica. Raft does not always notify a
// removed replica, so the caller may learn of it first.
func (l *Log) MarkLeaving() {
	if l.isLeaving.Swap(true) {
		return
	}
	const reason = `this node is being removed, and serves no clients; keep it running, and repeat "kalam cluster remove" on another node if it was interrupted`
	l.options.NotReady.Set("removal", reason)
	l.options.Logger.Warn(reason)
	close(l.leaving)
}

// Leaving returns a channel that is closed when some groups have removed this replica. The log must
// stay open, but clients must not read it: stale rows could grant access to current ones.
func (l *Log) Leaving() <-chan struct{} { return l.leaving }

// yieldIfLeaving transfers the groups that a partly removed node leads, because Kafka clients
// connect to the leader.
func (l *Log) yieldIfLeaving(ctx context.Context) {
	for _, g := range l.groups {
		if l.isLeaving.Load() && g.leads() {
			g.yield(ctx, "this node is being removed")
		}
	}
}
