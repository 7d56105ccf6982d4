package log

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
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
	g.log.metrics.Unsent.Inc()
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

// handOver asks another node to lead g, because this node could not send a replica. The next attempt
// prefers a different node, because this one may have corrupt data too.
func (g *group) handOver(ctx context.Context, u failedSend) {
	logger := g.log.options.Logger.With("group", g.id, "to", u.to.Node(), "error", u.err)
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	able, err := g.successors(ctx, u.to)
	switch {
	case err != nil:
		logger.Error("a replica cannot be sent to another node, and the members are not known", "members", err)
		return
	case len(able) == 0:
		logger.Error("a replica cannot be sent to another node, and no other node can lead: restore a backup")
		return
	}
	next := able[0]
	g.lastAsked.Store(uint64(next))
	logger.Error("a replica cannot be sent to another node: another one is asked to lead and to send it; replace this node", "leader", next.Node())
	if err := g.log.membership.TransferLeader(ctx, g.id, next); err != nil {
		logger.Warn("the other node does not lead", "leader", next.Node(), "transfer", err)
	}
}

// yield asks the best successor to lead g. If that fails, the next attempt prefers another one.
func (g *group) yield(ctx context.Context, level slog.Level, reason string) {
	ctx, cancel := context.WithTimeout(ctx, yieldPause)
	defer cancel()
	able, err := g.successors(ctx, 0)
	if err != nil || len(able) == 0 {
		return
	}
	g.log.options.Logger.Log(ctx, level, "another node is asked to lead", "reason", reason, "group", g.id, "leader", able[0].Node())
	g.lastAsked.Store(uint64(able[0]))
	if g.log.membership.TransferLeader(ctx, g.id, able[0]) == nil {
		g.lastAsked.Store(0)
	}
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
		m.done.Go(func() { g.handOver(ctx, u) })
	default:
	}
}

// Resign transfers every group that this node leads to another voter, so that closing the log does
// not cost an election timeout. It skips groups without another responsive voter, and gives up
// after three election timeouts. The log remains usable.
func (s *Membership) Resign(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*electionTicks*s.log.options.RTT)
	defer cancel()
	groups := s.log.groups()
	errs := make([]error, len(groups))
	var resigning sync.WaitGroup
	for i, g := range groups {
		if !g.hasPeers() || !g.leads() {
			continue
		}
		resigning.Go(func() {
			if err := g.resign(ctx); err != nil {
				errs[i] = fmt.Errorf("transfer group %d: %w", g.id, err)
			}
		})
	}
	resigning.Wait()
	return errors.Join(errs...)
}

func (g *group) resign(ctx context.Context) error {
	choosing, cancel := context.WithTimeout(ctx, (electionTicks+promptTicks)*g.log.options.RTT)
	defer cancel()
	able, err := g.successors(choosing, 0)
	if err != nil {
		return err
	}
	g.forwarded.hold()
	defer g.forwarded.release()
	for _, next := range able {
		if !g.leads() || ctx.Err() != nil {
			break
		}
		err = g.transferOnce(ctx, next)
	}
	return err
}

// forwardedProposals delays the proposals of other nodes while this node transfers a group. dragonboat
// would drop them without a response, and their writers would get an unknown outcome. After the
// transfer, it forwards them to the new leader. Each node has at most Options.Senders entries in flight.
type forwardedProposals struct {
	mu      sync.Mutex
	holding bool
	held    []func()
}

func (f *forwardedProposals) hold() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.holding = true
}

// delay reports whether it has kept the proposal m of batch b, which release then passes to handle.
func (f *forwardedProposals) delay(b *raftpb.MessageBatch, m *raftpb.Message, handle raftio.MessageHandler) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.holding {
		single := *b
		single.Requests = []raftpb.Message{*m}
		f.held = append(f.held, func() { handle(single) })
	}
	return f.holding
}

func (f *forwardedProposals) release() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, deliver := range f.held {
		deliver()
	}
	f.holding, f.held = false, nil
}
