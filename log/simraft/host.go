package simraft

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftpb"
	"github.com/lni/dragonboat/v4/statemachine"

	"kalamlog.dev/kalam/log"
)

// host implements log.Host.
type host struct{ *Process }

// StartOnDiskReplica implements log.Host.
func (h host) StartOnDiskReplica(
	members map[uint64]string, _ bool, create statemachine.CreateOnDiskStateMachineFunc, c config.Config,
) error {
	machine := create(c.ShardID, c.ReplicaID)
	updated, err := machine.Open(nil)
	if err != nil {
		return err
	}
	in := &instance{
		process: h.Process, machine: machine, updated: updated,
		applying: make(chan struct{}, 1), waiting: map[*request]bool{},
	}
	in.applying <- struct{}{}
	defer func() { <-in.applying }()
	if err := h.add(in, c.ShardID, c.ReplicaID, members); err != nil {
		return err
	}
	if err := in.install(); err != nil {
		return err
	}
	in.run(func() { in.apply(h.cluster.random(c.ReplicaID<<8 | c.ShardID)) })
	return nil
}

// add connects an instance to its group. It checks the state against the Raft log, as dragonboat
// and raftstore do.
func (h host) add(in *instance, id, replica uint64, members map[uint64]string) error {
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	if h.killed {
		return dragonboat.ErrClosed
	}
	g := h.cluster.group(id)
	r := g.replica(replica)
	if len(g.members.Nodes) == 0 && len(members) > 0 {
		// The state of a restored node begins at a later index.
		g.members.Nodes, g.base = maps.Clone(members), in.updated
		r.snapshot, r.compacted, r.saved = snapshot{index: g.base, updated: g.base}, g.base, g.base
	}
	described := h.groups[id-1]
	if described.MinIndex > r.saved {
		return fmt.Errorf("the Raft log ends at %d, but the node had applied %d", r.saved, described.MinIndex)
	}
	if r.snapshot.data == nil && r.snapshot.updated > in.updated {
		return fmt.Errorf("the state is at %d, but a snapshot says that %d is durable", in.updated, r.snapshot.updated)
	}
	described.Opened(r.saved)
	in.replica, in.group = r, g
	in.life, in.cancel = context.WithCancel(context.Background())
	r.running, h.instances[id] = in, in
	g.notify()
	return nil
}

// with calls f under Cluster.mu with the running instance of a group.
func (h host) with(group uint64, f func(*instance) error) error {
	h.cluster.mu.Lock()
	defer h.cluster.mu.Unlock()
	in := h.instances[group]
	if in == nil || in.running != in {
		return dragonboat.ErrShardNotFound
	}
	return f(in)
}

// StopReplica implements log.Host.
func (h host) StopReplica(group, _ uint64) error {
	return h.with(group, func(in *instance) error {
		in.stop()
		return nil
	})
}

// SyncRemoveData implements log.Host. It returns when the stopped replica has left its state machine.
func (h host) SyncRemoveData(_ context.Context, group, replica uint64) error {
	h.cluster.mu.Lock()
	in := h.instances[group]
	h.cluster.mu.Unlock()
	if in != nil && in.id == replica {
		in.owned.Wait()
	}
	return nil
}

// Close implements log.Host.
func (h host) Close() {
	h.Kill()
	h.owned.Wait()
}

// Submit implements log.Host.
func (h host) Submit(group log.GroupID, command []byte) (log.Pending, error) {
	r := &request{command: bytes.Clone(command)}
	return r, h.submit(uint64(group), r)
}

func (h host) submit(group uint64, r *request) error {
	return h.with(group, func(in *instance) error {
		in.submit(r)
		return nil
	})
}

// SyncRead implements log.Host.
func (h host) SyncRead(ctx context.Context, group uint64, query any) (answer any, err error) {
	err = h.with(group, func(in *instance) error {
		if err := in.read(ctx); err != nil {
			return err
		}
		answer, err = in.machine.Lookup(query)
		return err
	})
	return answer, err
}

// ReadIndex implements log.Host. The log calls it only to provoke a heartbeat.
func (host) ReadIndex(uint64, time.Duration) (*dragonboat.RequestState, error) {
	return new(dragonboat.RequestState), nil
}

// SyncRequestSnapshot implements log.Host.
func (h host) SyncRequestSnapshot(_ context.Context, group uint64, o dragonboat.SnapshotOption) (uint64, error) {
	var found *instance
	err := h.with(group, func(in *instance) error {
		found = in
		return nil
	})
	if err != nil {
		return 0, err
	}
	return found.takeSnapshot(o.CompactionIndex)
}

// SyncGetShardMembership implements log.Host.
func (h host) SyncGetShardMembership(ctx context.Context, group uint64) (*dragonboat.Membership, error) {
	var members *dragonboat.Membership
	err := h.with(group, func(in *instance) error {
		err := in.read(ctx)
		members = in.group.membership()
		return err
	})
	return members, err
}

// SyncRequestAddNonVoting implements log.Host.
func (h host) SyncRequestAddNonVoting(ctx context.Context, group, replica uint64, target string, version uint64) error {
	return h.change(ctx, group, raftpb.ConfigChange{
		Type: raftpb.AddNonVoting, ReplicaID: replica, Address: target, ConfigChangeId: version,
	})
}

// SyncRequestAddReplica implements log.Host.
func (h host) SyncRequestAddReplica(ctx context.Context, group, replica uint64, target string, version uint64) error {
	return h.change(ctx, group, raftpb.ConfigChange{
		Type: raftpb.AddNode, ReplicaID: replica, Address: target, ConfigChangeId: version,
	})
}

// SyncRequestDeleteReplica implements log.Host.
func (h host) SyncRequestDeleteReplica(ctx context.Context, group, replica, version uint64) error {
	return h.change(ctx, group, raftpb.ConfigChange{Type: raftpb.RemoveNode, ReplicaID: replica, ConfigChangeId: version})
}

func (h host) change(ctx context.Context, group uint64, c raftpb.ConfigChange) error {
	r := &request{change: &c}
	if err := h.submit(group, r); err != nil {
		return err
	}
	select {
	case <-r.ended:
		return r.err
	case <-ctx.Done():
		return dragonboat.ErrTimeout
	}
}

// RequestLeaderTransfer implements log.Host. The request is ignored unless the successor can lead now.
func (h host) RequestLeaderTransfer(group, replica uint64) error {
	return h.with(group, func(in *instance) error {
		g := in.group
		next := g.replica(replica)
		if next != g.leader && g.connected(in.replica, g.leader) && g.connected(g.leader, next) && g.canLead(next) {
			g.beginTerm(next)
		}
		return nil
	})
}

// GetNodeHostInfo implements log.Host. All nodes have their usual targets, which the log assumes.
func (host) GetNodeHostInfo(dragonboat.NodeHostInfoOption) *dragonboat.NodeHostInfo {
	return new(dragonboat.NodeHostInfo)
}
