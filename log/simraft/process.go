package simraft

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/raftstore"
)

// Process is the Raft of one node from its start to its end.
type Process struct {
	cluster   *Cluster
	config    config.NodeHostConfig
	transport raftio.ITransport
	receive   raftio.MessageHandler // nil without peers
	owned     sync.WaitGroup

	// Cluster.mu guards the rest.
	groups    []raftstore.Group
	instances map[uint64]*instance
	killed    bool
}

// NewProcess returns the Raft for one call of log.Open.
func (c *Cluster) NewProcess() *Process {
	return &Process{cluster: c, instances: map[uint64]*instance{}}
}

// Open is log.Options.OpenRaft.
func (p *Process) Open(o raftstore.Options, _ *slog.Logger) (log.RaftStore, error) {
	p.groups = o.Groups
	return store{p}, nil
}

// Kill takes the process out of its cluster at once. Its log must still be closed.
func (p *Process) Kill() {
	p.cluster.mu.Lock()
	defer p.cluster.mu.Unlock()
	p.killed = true
	for _, in := range p.instances {
		in.stop()
	}
}

// deliver shows a message to the node's log, which tracks leaders and followers by them.
func (p *Process) deliver(m raftpb.Message) {
	if p.receive != nil {
		p.receive(raftpb.MessageBatch{Requests: []raftpb.Message{m}})
	}
}

// store implements log.RaftStore.
type store struct{ *Process }

// NewHost implements log.RaftStore.
func (s store) NewHost(c config.NodeHostConfig) (log.Host, error) {
	s.config = c
	s.transport = c.Expert.TransportFactory.Create(c, func(raftpb.MessageBatch) {}, nil)
	return host(s), nil
}

// SetGroup implements log.RaftStore.
func (s store) SetGroup(group uint64, g raftstore.Group, _ raftstore.Replica) {
	s.cluster.mu.Lock()
	defer s.cluster.mu.Unlock()
	s.groups = slices.Concat(s.groups[:group-1], []raftstore.Group{g}, s.groups[min(int(group), len(s.groups)):])
}

// RemoveLog implements log.RaftStore. The sequencer has the only log.
func (s store) RemoveLog(group, replica uint64) error {
	s.cluster.mu.Lock()
	defer s.cluster.mu.Unlock()
	if in := s.instances[group]; in != nil && in.id == replica {
		delete(s.instances, group)
	}
	return nil
}

// StartsNonVoting implements log.RaftStore. The sequencer knows who votes.
func (store) StartsNonVoting(uint64) (bool, error) { return false, nil }

// PanicError implements log.RaftStore.
func (store) PanicError(recovered any) error { return fmt.Errorf("panic: %v", recovered) }

// FinishStartup implements log.RaftStore.
func (store) FinishStartup() map[uint64]raftstore.LogSize { return nil }

// Commands implements log.RaftStore. Only the archiver calls it, which is not simulated.
func (store) Commands(_, _, _ uint64) ([]log.Entry, uint64, error) {
	return nil, 0, errors.ErrUnsupported
}

// Rotate implements log.RaftStore.
func (s store) Rotate() (log.Rotation, error) {
	s.cluster.mu.Lock()
	defer s.cluster.mu.Unlock()
	r := rotation{s.Process, map[uint64]uint64{}}
	for id, in := range s.instances {
		r.last[id] = in.saved
	}
	return r, nil
}

// rotation implements log.Rotation.
type rotation struct {
	process *Process
	last    map[uint64]uint64
}

// Next implements log.Rotation.
func (r rotation) Next(group uint64) uint64 { return r.last[group] + 1 }

// Passed implements log.Rotation.
func (r rotation) Passed(group uint64) bool {
	r.process.cluster.mu.Lock()
	defer r.process.cluster.mu.Unlock()
	in := r.process.instances[group]
	return in != nil && in.compacted >= r.Next(group)
}

// Erase implements log.Rotation. There are no files.
func (rotation) Erase() error { return nil }

// Network returns n with a Raft transport that reaches the sequencers. Replicas are still
// transferred over n.
func (p *Process) Network(n log.Network) log.Network { return network{n, p} }

type network struct {
	log.Network
	process *Process
}

// Transport implements log.Network.
func (n network) Transport(func(string) bool) config.TransportFactory {
	return transport{process: n.process}
}

// transport is the part of a Raft transport that the log wraps. It carries nothing.
type transport struct {
	raftio.ITransport
	process *Process
}

// Create implements config.TransportFactory.
func (t transport) Create(_ config.NodeHostConfig, receive raftio.MessageHandler, _ raftio.ChunkHandler) raftio.ITransport {
	t.process.receive = receive
	return t
}

// Validate implements config.TransportFactory.
func (transport) Validate(string) bool { return true }

// GetSnapshotConnection implements raftio.ITransport.
func (transport) GetSnapshotConnection(context.Context, string) (raftio.ISnapshotConnection, error) {
	return discardedChunks{}, nil
}

type discardedChunks struct{}

// SendChunk implements raftio.ISnapshotConnection.
func (discardedChunks) SendChunk(raftpb.Chunk) error { return nil }

// Close implements raftio.ISnapshotConnection.
func (discardedChunks) Close() {}
