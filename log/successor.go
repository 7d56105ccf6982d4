package log

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/internal/system/clock"
)

// promptTicks is the time in which a follower must save a new entry to count as keeping up. A slower
// one could not be elected before the leader abandons the transfer.
const promptTicks = electionTicks / 2

// Prefer tells the log which nodes it should choose when it has to transfer a group. The others are
// chosen only if no preferred node keeps up. By default, all nodes are preferred.
func (s *Membership) Prefer(preferred func(NodeID) bool) { s.preferred.Store(&preferred) }

func (s *Membership) prefers(r ReplicaID) bool {
	preferred := s.preferred.Load()
	return preferred == nil || (*preferred)(r.Node())
}

// probePauseTicks is the pause between two probes. A node that stalls repeatedly passes a probe at the end of
// a stall, so the next one must not follow at once.
const probePauseTicks = electionTicks / 5

// HandOver transfers a group that this node leads to the voter r, if r passes a number of probes.
// Otherwise it returns an error without interrupting any write. It makes only one attempt.
func (s *Membership) HandOver(ctx context.Context, id GroupID, r ReplicaID, probes int) error {
	g := s.log.groups()[id-1]
	r = g.replicaOf(r)
	for i := range probes {
		if i > 0 {
			clock.Sleep(ctx, probePauseTicks*s.log.options.RTT)
		}
		if len(g.probe(ctx, []ReplicaID{r}, []ReplicaID{r})) == 0 {
			return fmt.Errorf("node %d has not saved a new entry within %s", r.Node(), promptTicks*s.log.options.RTT)
		}
	}
	g.forwarded.hold()
	defer g.forwarded.release()
	return g.transferOnce(ctx, r)
}

// transferOnce is TransferLeader for the time after which Raft abandons a transfer.
func (g *group) transferOnce(ctx context.Context, r ReplicaID) error {
	ctx, cancel := context.WithTimeout(ctx, electionTicks*g.log.options.RTT)
	defer cancel()
	return g.log.membership.TransferLeader(ctx, g.id, r)
}

// successors returns the responsive voters other than except, with the best next leader first: those
// that keep up precede the others, and then those that are preferred. The one that was asked last
// does not count as preferred.
func (g *group) successors(ctx context.Context, except ReplicaID) ([]ReplicaID, error) {
	// This read needs responses from a majority, so it also shows which followers are running.
	members, err := readAgain(ctx, g, g.readMembers)
	if err != nil {
		return nil, membersError(err)
	}
	voters := membershipOf(g, members).votersExcept(g.self)
	voters = g.followers.rank(slices.DeleteFunc(voters, func(r ReplicaID) bool { return r == except }))
	if len(voters) < 2 {
		return voters, nil
	}
	preferred := slices.DeleteFunc(slices.Clone(voters), func(r ReplicaID) bool {
		return r == ReplicaID(g.lastAsked.Load()) || !g.log.membership.prefers(r)
	})
	if len(preferred) == 0 {
		preferred = slices.Clone(voters)
	}
	prompt := g.probe(ctx, voters, preferred)
	slices.SortStableFunc(voters, func(a, b ReplicaID) int {
		return cmp.Or(membersFirst(prompt, a, b), membersFirst(preferred, a, b))
	})
	return voters, nil
}

// membersFirst orders the members of set before the others.
func membersFirst[T comparable](set []T, a, b T) int {
	switch hasA, hasB := slices.Contains(set, a), slices.Contains(set, b); {
	case hasA == hasB:
		return 0
	case hasA:
		return -1
	}
	return 1
}

// probe appends an empty entry to the Raft log, and returns those of asked that have saved it, as
// soon as one of awaited has or promptTicks have passed. This tests a follower's link, backlog and
// disk together, even in an idle group. The entry is like the one with which a term begins: it is not
// applied, and does not change the position.
func (g *group) probe(ctx context.Context, asked, awaited []ReplicaID) []ReplicaID {
	o := &g.log.options
	ctx, cancel := context.WithTimeout(ctx, promptTicks*o.RTT)
	defer cancel()
	self, index := uint64(g.self), g.saved.end.next()
	g.log.inbox.deliver(raftpb.Message{
		Type: raftpb.Propose, ShardID: uint64(g.id), From: self, To: self,
		Entries: []raftpb.Entry{{Type: raftpb.ApplicationEntry}},
	})
	for len(g.followers.having(awaited, index)) == 0 {
		if !clock.Sleep(ctx, o.RTT/20) {
			break
		}
	}
	return g.followers.having(asked, index)
}

// having returns those of replicas that have acknowledged the entry at index.
func (f *followers) having(replicas []ReplicaID, index Index) []ReplicaID {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(replicas), func(r ReplicaID) bool { return f.known[r].matchIndex < index })
}

// rank reduces voters to the responsive ones, and orders them by how soon they can lead.
func (f *followers) rank(voters []ReplicaID) []ReplicaID {
	voters = slices.DeleteFunc(voters, func(r ReplicaID) bool { return !f.isResponsive(r) })
	f.mu.Lock()
	defer f.mu.Unlock()
	slices.SortFunc(voters, func(a, b ReplicaID) int {
		x, y := f.known[a], f.known[b]
		return cmp.Or(cmp.Compare(y.matchIndex, x.matchIndex), y.lastContact.Compare(x.lastContact))
	})
	return voters
}
