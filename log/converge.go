package log

import (
	"context"
	"fmt"
	"slices"

	"github.com/lni/dragonboat/v4"
)

// Converge makes one step from the members of a placed group toward its assignment, on the group's leader.
// It adds new replicas as learners, and removes the leaving ones that mayRemove accepts. It returns the
// leaving replicas that are no members any more.
func (p *Placement) Converge(ctx context.Context, id GroupID, mayRemove func(Assigned) bool) (gone []ReplicaID, _ error) {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	g := p.log.groups()[id-1]
	s, err := readAgain(ctx, g, g.readMembers)
	if err != nil {
		return nil, membersError(err)
	}
	a, _ := p.Assignment(id)
	m := membershipOf(g, s)
	for _, r := range a.Replicas {
		if _, member := m.voters[r.ID]; !member && r.State == Leaving {
			gone = append(gone, r.ID)
		}
	}
	for _, r := range a.Replicas {
		if (r.State == Copying || r.State == Active) && !hasTarget(s, r.Target) {
			return gone, m.change(ctx, func(m membership) bool { _, in := m.voters[r.ID]; return !in }, func(ctx context.Context) error {
				return p.log.host.SyncRequestAddNonVoting(ctx, uint64(id), uint64(r.ID), r.Target, m.version)
			})
		}
	}
	for member := range m.voters {
		if r := a.ByID(member); member != g.self && (a.Excludes(member) || r != nil && r.State == Leaving && mayRemove(*r)) {
			return gone, m.remove(ctx, member)
		}
	}
	return gone, nil
}

// hasTarget reports whether a member has an address. Raft admits only one.
func hasTarget(s *dragonboat.Membership, target string) bool {
	for _, targets := range []map[uint64]string{s.Nodes, s.NonVotings} {
		for _, other := range targets {
			if other == target {
				return true
			}
		}
	}
	return false
}

// change calls f, which changes the members m, until needs is false of them.
func (m membership) change(ctx context.Context, needs func(membership) bool, f func(context.Context) error) error {
	return membersError(changeGroup(ctx, m, needs, func(ctx context.Context, _ membership) error { return f(ctx) }))
}

// remove removes another replica on the leader, unless the remaining voters would lack a majority.
func (m membership) remove(ctx context.Context, r ReplicaID) error {
	g, rest := m.group, m.votersExcept(r)
	able := slices.DeleteFunc(slices.Clone(rest), func(r ReplicaID) bool { return r != g.self && !g.followers.isResponsive(r) })
	if m.voters[r] && 2*len(able) <= len(rest) {
		return fmt.Errorf("without node %d, only %d of %d voters would respond", r.Node(), len(able), len(rest))
	}
	return m.change(ctx, func(m membership) bool { _, in := m.voters[r]; return in }, func(ctx context.Context) error {
		return g.log.host.SyncRequestDeleteReplica(ctx, uint64(g.id), uint64(r), m.version)
	})
}

// Promote makes this node's replica r of a placed group a voter. It does nothing if it is one.
func (p *Placement) Promote(ctx context.Context, id GroupID, r Assigned) error {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	g := p.log.groups()[id-1]
	s, err := readAgain(ctx, g, g.readMembers)
	if err != nil {
		return membersError(err)
	}
	m := membershipOf(g, s)
	votes, member := m.voters[r.ID]
	if !member || r.ID != g.self {
		return fmt.Errorf("replica %d is not a member of group %d on this node", r.ID, id)
	}
	if votes {
		return nil
	}
	return m.change(ctx, func(m membership) bool { return !m.voters[r.ID] }, func(ctx context.Context) error {
		return p.log.host.SyncRequestAddReplica(ctx, uint64(id), uint64(r.ID), r.Target, m.version)
	})
}
