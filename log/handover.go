package log

import (
	"context"
	"slices"
	"time"

	"github.com/lni/dragonboat/v4"
)

// unsent is a replica that this node, which leads, could not send to another one because it cannot
// read all of its own. Only the leader of a group sends replicas, so another one has to lead.
type unsent struct {
	to  ReplicaID
	why error
}

// handOverPause is the least time between two attempts of a group to have another node lead. The
// other nodes may have damage too.
const handOverPause = 30 * time.Second

// cannotSend notes why a replica was not sent. dragonboat tells soon after to whom.
func (g *group) cannotSend(why error) {
	g.log.metrics.unsent.Inc()
	g.whyUnsent.Store(&why)
}

// aborted is told that sending a replica has ended without success.
func (g *group) aborted(to ReplicaID) {
	why := g.whyUnsent.Swap(nil)
	if why == nil {
		return // the other node or the network is to blame
	}
	select {
	case g.unsent <- unsent{to: to, why: *why}:
	default: // one is waiting already
	}
}

// handOver asks another node to lead g, because this one could not send a replica. last is the node
// that was asked before; handOver returns the one it asked.
func (g *group) handOver(ctx context.Context, u unsent, last ReplicaID) ReplicaID {
	logger := g.log.options.Logger.With("group", g.id, "to", u.to.Node(), "error", u.why)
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

// nextVoter returns the voter that follows last, neither this one nor the one that lacks a replica;
// 0 if there is none.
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

// handOverIfUnable starts handOver in the background if a replica could not be sent and the last
// attempt is long enough ago.
func (m *maintenance) handOverIfUnable(ctx context.Context, g *group) {
	if g.sinceHandOver += maintenanceTick; g.sinceHandOver < handOverPause {
		return
	}
	select {
	case u := <-g.unsent:
		g.sinceHandOver = 0
		m.done.Go(func() { g.lastAsked.Store(uint64(g.handOver(ctx, u, ReplicaID(g.lastAsked.Load())))) })
	default:
	}
}
