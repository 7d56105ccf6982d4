package log

import (
	"context"
	"slices"
	"sync"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// views are those that Raft has made a snapshot of, until their transfer begins. The state machine
// is not told which follower a snapshot is for; only the transport is.
type views struct {
	mu      sync.Mutex
	waiting []*snapshotView
}

func (w *views) add(v *snapshotView) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting = append(w.waiting, v)
}

// take removes and returns a view at an index, nil if there is none.
func (w *views) take(index Index) *snapshotView {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.IndexFunc(w.waiting, func(v *snapshotView) bool { return v.index == index })
	if i < 0 {
		return nil
	}
	v := w.waiting[i]
	w.waiting = slices.Delete(w.waiting, i, i+1)
	return v
}

// releaseView lets go of the view, the segments and the Raft log that were kept for a transfer.
func (g *group) releaseView(v *snapshotView) {
	g.followers.sent()
	if err := g.replica.releaseSnapshot(v); err != nil {
		g.log.options.Logger.Warn("the view of a replica cannot be closed", "group", g.id, "error", err)
	}
}

// replicaTransport is a transport whose snapshot connections are replicaLinks.
type replicaTransport struct {
	raftio.ITransport
	groups []*group
}

// GetSnapshotConnection implements raftio.ITransport.
func (t replicaTransport) GetSnapshotConnection(ctx context.Context, target string) (raftio.ISnapshotConnection, error) {
	return &replicaLink{open: func(first raftpb.Chunk) (raftio.ISnapshotConnection, error) {
		g := t.groups[first.ShardID-1]
		if err := g.sendReplica(ctx, target, ReplicaID(first.ReplicaID), Index(first.OnDiskIndex)); err != nil {
			return nil, err
		}
		return t.ITransport.GetSnapshotConnection(ctx, target)
	}}, nil
}

// replicaLink holds Raft's snapshot back until the follower has the files that it refers to. A
// follower that has accepted a snapshot can therefore install it without any other node.
type replicaLink struct {
	open func(first raftpb.Chunk) (raftio.ISnapshotConnection, error)
	conn raftio.ISnapshotConnection // nil before the first chunk
}

// SendChunk implements raftio.ISnapshotConnection.
func (l *replicaLink) SendChunk(c raftpb.Chunk) error {
	if l.conn == nil {
		conn, err := l.open(c)
		if err != nil {
			return err
		}
		l.conn = conn
	}
	return l.conn.SendChunk(c)
}

// Close implements raftio.ISnapshotConnection.
func (l *replicaLink) Close() {
	if l.conn != nil {
		l.conn.Close()
	}
}
