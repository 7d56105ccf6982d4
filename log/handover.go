package log

import (
	"context"
	"slices"
	"time"

	"github.com/lni/dragonboat/v4"
)

// failedSend describes a replica that this node, as the leader, could not send because it cannot
// read all of its own data. Only leaders send replicas, so another node must take over.
type failedSend struct {
	to  ReplicaID
	err error
}

// handOverPause is the minimum interval between a group's attempts to transfer leadership, because
// the other nodes may have corrupt data too.
const handOverPause = 30 * time.Second

// cannotSend records why a replica was not sent. dragonboat reports the recipient shortly
// afterward, through aborted.
func (g *group) cannotSend(why error) {
	g.log.metrics.unsent.Inc()
	g.sendError.Store(&why)
}

// aborted is called when the transfer of a replica has failed.
func (g *group) aborted(to ReplicaID) {
	why := g.sendError.Swap(nil)
	if why == nil {
		return // the recipient or the network caused the failure
	}
	select {
	case g.failedSends <- failedSend{to: to, err: *why}:
	default: // another failure is already queued
	}
}

// handOver asks another node to lead g, because this node could not send a replica. last is the
// replica that was asked previously. It returns the replica that was asked most recently.
func (g *group) handOver(ctx context.Context, u failedSend, last ReplicaID) ReplicaID {
	logger := g.log.options.Logger.With("group", g.id, "to", u.to.Node(), "error", u.err)
	next, err := g.nextVoter(ctx, u.to, last)
	switch {
	case err != nil:
		logger.Error("a replica cannot be sent to another node, and the members are not known", "members", err)
		return last
	case next == 0:
		logger.Error("a replica cannot be sent to another node, and no other node can lead: restore a backup")
		return last
	}
	logger.Error("a replica cannot be sent to another node: another one is asked to lead and to send it; replace this node", "leader", next.Node())
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	if err := g.log.TransferLeader(ctx, g.id, next); err != nil {
		logger.Warn("the other node does not lead", "leader", next.Node(), "transfer", err)
	}
	return next
}

// yield asks the next voter to lead g, if that voter is responsive.
func (g *group) yield(ctx context.Context, reason string) {
	ctx, cancel := context.WithTimeout(ctx, yieldPause)
	defer cancel()
	next, err := g.nextVoter(ctx, 0, ReplicaID(g.lastAsked.Load()))
	if err != nil || next == 0 {
		return
	}
	g.lastAsked.Store(uint64(next))
	if !g.followers.isResponsive(next) {
		return
	}
	g.log.options.Logger.Warn("another node is asked to lead", "reason", reason, "group", g.id, "leader", next.Node())
	_ = g.log.TransferLeader(ctx, g.id, next) // the next attempt asks the next node
}

// nextVoter returns the voter after last in round-robin order, skipping this replica and lacking.
// It returns 0 if there is none.
func (g *group) nextVoter(ctx context.Context, lacking, last ReplicaID) (ReplicaID, error) {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	s, err := readAgain(ctx, g, func(ctx context.Context) (*dragonboat.Membership, error) {
		return g.log.host.SyncGetShardMembership(ctx, uint64(g.id))
	})
	if err != nil {
		return 0, membersError(err)
	}
	var able []ReplicaID
	for r := range s.Nodes {
		if r := ReplicaID(r); r != g.log.options.Identity.Replica && r != lacking {
			able = append(able, r)
		}
	}
	slices.Sort(able)
	for _, r := range able {
		if r > last {
			return r, nil
		}
	}
	return append(able, 0)[0], nil
}

// handOverIfUnable starts handOver in the background if a replica could not be sent and
// handOverPause has passed since the last attempt.
func (m *maintenance) handOverIfUnable(ctx context.Context, g *group) {
	if g.sinceHandOver += maintenanceTick; g.sinceHandOver < handOverPause {
		return
	}
	select {
	case u := <-g.failedSends:
		g.sinceHandOver = 0
		m.done.Go(func() { g.lastAsked.Store(uint64(g.handOver(ctx, u, ReplicaID(g.lastAsked.Load())))) })
	default:
	}
}
