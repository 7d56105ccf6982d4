package simraft

import (
	"bytes"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log/datadir"
)

// snapshot stands in a Raft log for the entries up to an index.
type snapshot struct {
	index   uint64
	updated uint64 // the last command among them
	data    []byte // nil if the replica has taken the snapshot itself
}

// capture calls f between two updates, and returns the snapshot of that moment.
func (in *instance) capture(f func() error) (snapshot, error) {
	select {
	case in.applying <- struct{}{}:
		defer func() { <-in.applying }()
	case <-in.life.Done():
		return snapshot{}, dragonboat.ErrShardClosed
	}
	return snapshot{index: in.applied, updated: in.updated}, f()
}

// takeSnapshot records a snapshot, and removes the entries up to compactTo. Half of the time it
// removes all that the snapshot covers, so that followers need snapshots even in a short run.
func (in *instance) takeSnapshot(compactTo uint64) (uint64, error) {
	s, err := in.capture(in.machine.Sync)
	c := in.group.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case in.running != in:
		return 0, dragonboat.ErrShardClosed
	case err != nil || s.index <= in.snapshot.index:
		return 0, dragonboat.ErrRejected
	case in.group.rng.IntN(2) == 0:
		compactTo = s.index
	}
	in.snapshot, in.compacted = s, max(in.compacted, min(compactTo, s.index))
	in.process.groups[in.group.id-1].Compacted(in.compacted)
	return s.index, nil
}

// send transfers the leader's replica to a follower, which then accepts the snapshot.
func (in *instance) send(to *replica) {
	g := in.group
	s, err := in.stream(to)
	if err != nil {
		in.process.config.SystemEventListener.SendSnapshotAborted(raftio.SnapshotInfo{ShardID: g.id, ReplicaID: to.id})
		clock.Sleep(in.life, heartbeatInterval)
	}
	g.cluster.mu.Lock()
	defer g.cluster.mu.Unlock()
	to.receiving = false
	if err == nil && in.running == in && g.connected(in.replica, to) && s.index > to.saved {
		to.snapshot, to.compacted, to.saved = s, s.index, s.index
	}
	g.notify()
}

func (in *instance) stream(to *replica) (snapshot, error) {
	var view any
	s, err := in.capture(func() (err error) {
		view, err = in.machine.PrepareSnapshot()
		return err
	})
	if err != nil {
		return s, err
	}
	var data bytes.Buffer
	if err := in.machine.SaveSnapshot(view, &data, in.life.Done()); err != nil {
		return s, err
	}
	s.data = data.Bytes()
	link, err := in.process.transport.GetSnapshotConnection(in.life, datadir.TargetOf(to.node()))
	if err != nil {
		return s, err
	}
	defer link.Close()
	return s, link.SendChunk(raftpb.Chunk{
		ShardID: in.group.id, From: in.id, ReplicaID: to.id, Index: s.index, OnDiskIndex: s.updated, Data: s.data,
	})
}

// install brings the state machine up to the replica's snapshot.
func (in *instance) install() error {
	c := in.group.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	s := in.snapshot
	if s.updated > in.updated && in.running == in {
		c.mu.Unlock()
		err := in.machine.RecoverFromSnapshot(bytes.NewReader(s.data), in.life.Done())
		if err == nil {
			err = in.machine.Sync()
		}
		c.mu.Lock()
		if err != nil {
			return err
		}
		in.updated = s.updated
		c.counts.Installed++
	}
	if in.running != in {
		return dragonboat.ErrShardClosed
	}
	if s.index > in.applied {
		in.applied = s.index
		in.group.notify()
	}
	return nil
}
