package log

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// Resign transfers every group that this node leads to another voter, so that closing the log does
// not cost an election timeout. It skips groups without another responsive voter, and gives up
// after three election timeouts. The log remains usable.
func (l *Log) Resign(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*electionTicks*l.options.RTT)
	defer cancel()
	errs := make([]error, len(l.groups))
	var resigning sync.WaitGroup
	for i, g := range l.groups {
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
	timeout := electionTicks * g.log.options.RTT
	reading, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	// This read needs responses from a majority, so it also shows which followers are running.
	members, err := readAgain(reading, g, func(ctx context.Context) (*dragonboat.Membership, error) {
		return g.log.host.SyncGetShardMembership(ctx, uint64(g.id))
	})
	if err != nil {
		return membersError(err)
	}
	g.forwarded.hold()
	defer g.forwarded.release()
	for _, next := range g.followers.rank(membershipOf(g, members).votersExcept(g.log.options.Identity.Replica)) {
		if !g.leads() || ctx.Err() != nil {
			break
		}
		attempt, cancel := context.WithTimeout(ctx, timeout) // Raft abandons a transfer after this time
		err = g.log.TransferLeader(attempt, g.id, next)
		cancel()
	}
	return err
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

// forwardedProposals delays the proposals of other nodes while this node resigns. dragonboat would
// drop them without a response, and their writers would get an unknown outcome. After the transfer,
// it forwards them to the new leader. Each node has at most Options.Senders entries in flight.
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
