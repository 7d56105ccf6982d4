package log

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/datadir"
)

// Member is a replica of the cluster's groups.
type Member struct {
	Replica ReplicaID
	Target  string

	// false: it receives everything and does not count towards a majority, yet, in one of the
	// groups at least
	Voter bool

	Partly bool // it is in some of the groups only: a change was cut off, and has to be repeated

	Leaving bool // the interrupted change is its removal
}

// Members are the replicas at one time, ascending. A change of them goes over the groups one after
// the other, and passes over those that have it already: one that was cut off is finished by
// repeating it.
type Members struct {
	List    []Member
	removed []ReplicaID
	groups  []membership // from the first group on
}

// membership is the replicas of one group.
type membership struct {
	group   *group
	voters  map[ReplicaID]bool // false: a learner
	version uint64             // what a change must name
	placed  bool               // voters then has the owners of its replicas, and changes omit the group
}

// Of returns the newest replica of node, or false.
func (m Members) Of(node NodeID) (Member, bool) {
	for _, one := range slices.Backward(m.List) {
		if one.Replica.Node() == node {
			return one, true
		}
	}
	return Member{}, false
}

// Voters returns the replicas that vote in each group. The groups differ only if they are
// placed, or after a change was cut off.
func (m Members) Voters() [][]ReplicaID {
	all := make([][]ReplicaID, len(m.groups))
	for i, g := range m.groups {
		for _, one := range m.List {
			if g.voters[one.Replica] {
				all[i] = append(all[i], one.Replica)
			}
		}
	}
	return all
}

// In returns the members that have an active replica of a group. Voter tells whether it votes there.
func (m Members) In(id GroupID) (all []Member) {
	if int(id) > len(m.groups) || !m.groups[id-1].placed {
		return slices.Clone(m.List)
	}
	for _, one := range m.List {
		if votes, in := m.groups[id-1].voters[one.Replica]; in {
			one.Voter = votes
			all = append(all, one)
		}
	}
	return all
}

// NextReplica returns an unused ReplicaID for the next incarnation of node.
func (m Members) NextReplica(node NodeID) ReplicaID {
	next := ReplicaID(node)
	for _, used := range m.used() {
		if used.Node() == node && used >= next {
			next = used.Next()
		}
	}
	return next
}

func (m Members) used() []ReplicaID {
	used := slices.Clone(m.removed)
	for _, one := range m.List {
		used = append(used, one.Replica)
	}
	return used
}

// memberTimeout bounds one question or change if the context does not.
const memberTimeout = 10 * time.Second

// Members returns the replicas as a majority knows them.
func (l *Log) Members(ctx context.Context) (Members, error) {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	var m Members
	members := make(map[ReplicaID]*Member)
	for i := 0; i < l.Groups(); i++ { // reading the first group may reveal others
		g := l.groups()[i]
		if a, placed := l.placement.Assignment(g.id); placed {
			m.groups = append(m.groups, assignedMembership(g, a))
			continue
		}
		s, err := readAgain(ctx, g, g.readMembers)
		if err != nil {
			return Members{}, fmt.Errorf("read members of group %d: %w", g.id, membersError(err))
		}
		m.add(g, s, members)
	}
	for _, one := range members {
		for _, g := range m.groups {
			voter, in := g.voters[one.Replica]
			one.Voter = one.Voter && (voter || g.placed)
			one.Partly = one.Partly || !in && !g.placed
		}
		one.Leaving = slices.Contains(m.removed, one.Replica)
		m.List = append(m.List, *one)
	}
	slices.SortFunc(m.List, func(a, b Member) int { return cmp.Compare(a.Replica, b.Replica) })
	return m, nil
}

func (g *group) readMembers(ctx context.Context) (*dragonboat.Membership, error) {
	return g.log.host.SyncGetShardMembership(ctx, uint64(g.id))
}

// add takes in what dragonboat says of g.
func (m *Members) add(g *group, s *dragonboat.Membership, members map[ReplicaID]*Member) {
	for _, targets := range []map[uint64]string{s.Nodes, s.NonVotings} {
		for r, target := range targets {
			members[ReplicaID(r)] = &Member{Replica: ReplicaID(r), Target: target, Voter: true}
		}
	}
	for r := range s.Removed {
		m.removed = append(m.removed, ReplicaID(r))
	}
	m.groups = append(m.groups, membershipOf(g, s))
}

func membershipOf(g *group, s *dragonboat.Membership) membership {
	m := membership{group: g, voters: make(map[ReplicaID]bool), version: s.ConfigChangeID}
	for r := range s.Nodes {
		m.voters[ReplicaID(r)] = true
	}
	for r := range s.NonVotings {
		m.voters[ReplicaID(r)] = false
	}
	return m
}

func assignedMembership(g *group, a Assignment) membership {
	m := membership{group: g, voters: make(map[ReplicaID]bool), placed: true}
	for _, r := range a.Replicas {
		if r.State == Active {
			m.voters[r.Owner] = r.Votes()
		}
	}
	return m
}

// membersError explains what dragonboat says of a group that does not answer.
func membersError(err error) error {
	switch {
	case errors.Is(err, dragonboat.ErrRejected):
		return problem.New(problem.VersionConflict, "the members were changed at the same time").WithHint("look at the cluster's status and repeat the command").Because(err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, dragonboat.ErrTimeout), dragonboat.IsTempError(err):
		return problem.New(problem.Timeout, "the cluster did not answer in time").WithHint("a majority of its nodes must be up and reachable").Because(err)
	}
	return err
}

// change runs one change of the members that of knows in every group that needs it.
func change(ctx context.Context, of Members, needs func(membership) bool, f func(context.Context, membership) error) error {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	for _, m := range of.groups {
		if m.placed || !needs(m) {
			continue
		}
		if err := changeGroup(ctx, m, needs, f); err != nil {
			return fmt.Errorf("change members of group %d: %w", m.group.id, membersError(err))
		}
	}
	return nil
}

// changeGroup runs f in the group of m. A leader drops a change while it has yet to apply the one
// before, and nobody is told if another node has asked for it, so f is repeated until it is
// answered. Its rejection may then mean that an earlier attempt got through after all.
func changeGroup(ctx context.Context, m membership, needs func(membership) bool, f func(context.Context, membership) error) error {
	repeated := false
	_, err := askAgain(ctx, m.group, func(ctx context.Context) (struct{}, error) {
		err := f(ctx, m)
		if repeated && errors.Is(err, dragonboat.ErrRejected) {
			now, unread := m.group.readMembers(ctx)
			if unread != nil {
				return struct{}{}, unread
			}
			if !needs(membershipOf(m.group, now)) {
				return struct{}{}, nil
			}
		}
		repeated = true
		return struct{}{}, err
	})
	return err
}

// Membership changes which replicas the groups have, and which of them lead. It is safe for concurrent use.
type Membership struct {
	log       *Log
	isLeaving atomic.Bool
	leaving   chan struct{}                     // see Leaving
	preferred atomic.Pointer[func(NodeID) bool] // see Prefer
}

// Membership returns the Membership of this node.
func (l *Log) Membership() *Membership { return &l.membership }

// AddMember adds a replica that does not vote, as of.NextReplica names it. It gets everything once
// its node runs; Promote makes it a voter when it has caught up, so that a majority never waits for
// a node that is empty.
func (s *Membership) AddMember(ctx context.Context, of Members, r ReplicaID) error {
	absent := func(m membership) bool { _, in := m.voters[r]; return !in }
	return change(ctx, of, absent, func(ctx context.Context, m membership) error {
		return s.log.host.SyncRequestAddNonVoting(ctx, uint64(m.group.id), uint64(r), datadir.TargetOf(r.Node()), m.version)
	})
}

// Promote makes a replica that was added a voter.
func (s *Membership) Promote(ctx context.Context, of Members, r ReplicaID) error {
	learner := func(m membership) bool { return !m.voters[r] }
	return change(ctx, of, learner, func(ctx context.Context, m membership) error {
		return s.log.host.SyncRequestAddReplica(ctx, uint64(m.group.id), uint64(r), datadir.TargetOf(r.Node()), m.version)
	})
}

// TransferLeader asks the leader of a group to hand over to r. On return r leads, or ctx has ended.
// Writes to the group stand still meanwhile.
//
// The leader rejects proposals until r is elected or an election timeout has passed. r starts an
// election once it has applied all committed entries (see timeoutNowRepeater). The request is
// repeated, because it can be lost, and because the leader ignores it during another transfer.
func (s *Membership) TransferLeader(ctx context.Context, id GroupID, r ReplicaID) error {
	g := s.log.groups()[id-1]
	r = g.replicaOf(r)
	for {
		elected := g.leader.another() // before looking, or an election in between is missed
		if g.leader.now().Replica == r {
			return nil
		}
		if err := s.log.host.RequestLeaderTransfer(uint64(id), uint64(r)); isReplicaClosed(err) && g.isStarted() {
			return g.stopped(err)
		} else if err != nil && !dragonboat.IsTempError(err) && !isReplicaClosed(err) {
			return fmt.Errorf("transfer leadership: %w", err)
		}
		select {
		case <-elected:
		case <-time.After(retransferTicks * s.log.options.RTT):
		case <-ctx.Done():
			return problem.New(problem.Timeout, "node %d does not lead yet", r.Node()).
				WithHint("check that it and the current leader are running, and repeat the command").Because(context.Cause(ctx))
		}
	}
}

// ErrRemoved reports that all groups have removed this replica. The replica cannot rejoin; the node
// must be added again.
var ErrRemoved = errors.New("log: this node was removed from its cluster")

// RemoveMember permanently removes a replica. The last voter cannot be removed.
func (s *Membership) RemoveMember(ctx context.Context, of Members, r ReplicaID) error {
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
			if err := s.TransferLeader(ctx, m.group.id, rest[0]); err != nil {
				return err
			}
		}
		return s.log.host.SyncRequestDeleteReplica(ctx, uint64(m.group.id), uint64(r), m.version)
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
	unplaced := l.groups().in(^l.placement.Placed())
	switch {
	case l.placement.Placed().Has(g.id):
		l.placement.withdraw(g)
	case !slices.ContainsFunc(unplaced, func(g *group) bool { return !g.removed.Load() }):
		l.failure.Fail(ErrRemoved)
	default:
		l.membership.MarkLeaving()
	}
}

// MarkLeaving records that some groups have removed this replica. Raft does not always notify a
// removed replica, so the caller may learn of it first.
func (s *Membership) MarkLeaving() {
	if s.isLeaving.Swap(true) {
		return
	}
	const reason = `this node is being removed, and serves no clients; keep it running, and repeat "kalam cluster remove" on another node if it was interrupted`
	s.log.options.NotReady.Set("removal", reason)
	s.log.options.Logger.Warn(reason)
	close(s.leaving)
}

// Leaving returns a channel that is closed when some groups have removed this replica. The log must
// stay open, but clients must not read it: stale rows could grant access to current ones.
func (s *Membership) Leaving() <-chan struct{} { return s.leaving }
