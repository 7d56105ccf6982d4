package log

import (
	"context"
	"sync"

	"github.com/lni/dragonboat/v4/raftpb"
)

// reign is a term of a group, as the messages of its leader show it.
type reign struct {
	term uint64
	own  bool // this node is the leader

	commit    Index // the highest index that this node has announced as committed
	confirmed bool  // a barrier has passed, so the entries of earlier terms are applied
	passed    Index // commit when the last such barrier began
}

// reigns follows the newest reign of a group. It sees each message before its recipient does, whereas
// dragonboat reports a new leader asynchronously. It is safe for concurrent use.
type reigns struct {
	mu     sync.Mutex
	newest reign
}

// isFromLeader reports whether m can announce a commit or complete a barrier.
func isFromLeader(m *raftpb.Message) bool {
	return m.Type == raftpb.Replicate || m.Type == raftpb.Heartbeat || m.Type == raftpb.ReadIndexResp
}

// observe records a message that this node is about to send, or has received.
func (r *reigns) observe(m *raftpb.Message, outgoing bool) {
	if !isFromLeader(m) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.Term > r.newest.term {
		r.newest = reign{term: m.Term, own: outgoing}
	}
	if !outgoing || m.Term < r.newest.term {
		return
	}
	r.newest.commit = max(r.newest.commit, Index(m.Commit))
	if m.Type == raftpb.ReadIndexResp {
		r.newest.commit = max(r.newest.commit, Index(m.LogIndex))
	}
}

func (r *reigns) now() reign {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.newest
}

// confirm records a barrier that has passed. began is the result of now at its start.
func (r *reigns) confirm(began reign) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if began.own && began.term == r.newest.term {
		r.newest.confirmed, r.newest.passed = true, max(r.newest.passed, began.commit)
	}
}

// confirmReign is barrier, and lets awaitAnnounced rely on it.
func (g *group) confirmReign(ctx context.Context) (Position, error) {
	began := g.reigns.now()
	at, err := g.barrier(ctx)
	if err == nil {
		g.reigns.confirm(began)
	}
	return at, err
}

// awaitAnnounced returns when this node has applied all that any node can know to be committed, provided
// that it still leads g in the returned term. ok is false if it is not known to lead, or if ctx has ended.
// ctx needs a deadline, because Raft's own entries are never applied here.
func (g *group) awaitAnnounced(ctx context.Context) (term uint64, ok bool) {
	r := g.reigns.now()
	if !r.confirmed || !g.leads() {
		return 0, false
	}
	return r.term, r.commit <= r.passed || g.store.Wait(ctx, r.commit) == nil
}
