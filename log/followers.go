package log

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/internal/clock"
)

// followers knows how far the other replicas of a group have its Raft log, by what they answer to
// this node while it leads. What they lack stays in the log. A large replica takes long to send and
// to install: without what was written meanwhile, the follower would need the next one then.
type followers struct {
	clock clock.Clock

	mu       sync.Mutex
	known    map[ReplicaID]follower
	last     Index // up to where the replicas go that were sent last; 0: all followers have that
	underWay int   // replicas that are being sent

	givenUp   atomic.Uint64 // up to where the log is cut for a follower that wants a replica instead
	requested atomic.Bool   // the log is to be cut now
}

type follower struct {
	has   Index // the last entry that it has acknowledged
	heard time.Time
}

// silence is how long a follower may be silent before the log is kept for it no more.
const silence = 5 * time.Second

// hear notes what a follower says.
func (f *followers) hear(m *raftpb.Message) {
	if m.Type != raftpb.HeartbeatResp && m.Type != raftpb.ReplicateResp {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.known == nil {
		f.known = make(map[ReplicaID]follower)
	}
	one := f.known[ReplicaID(m.From)]
	if m.Type == raftpb.ReplicateResp && !m.Reject {
		one.has = Index(m.LogIndex)
	}
	one.heard = f.clock.Now()
	f.known[ReplicaID(m.From)] = one
}

// answers reports whether a follower was heard lately.
func (f *followers) answers(r ReplicaID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	one, known := f.known[r]
	return known && f.clock.Now().Sub(one.heard) < silence
}

// giveUp asks for the log to be cut up to an index, whoever lacks that.
func (f *followers) giveUp(index Index) {
	f.givenUp.Store(uint64(index))
	f.requested.Store(true)
}

// sending notes that a replica is being sent that ends at index, until sent is called.
func (f *followers) sending(index Index) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.underWay == 0 || index < f.last {
		f.last = index
	}
	f.underWay++
}

func (f *followers) sent() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.underWay--
}

// least returns the last entry that all followers have, or will have with the replica that is on its
// way. Silent ones do not count.
func (f *followers) least() Index {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.underWay > 0 { // even if its follower is silent: the transfer resumes
		return f.last
	}
	least, now := Index(math.MaxUint64), f.clock.Now()
	for _, one := range f.known {
		if now.Sub(one.heard) < silence {
			least = min(least, one.has)
		}
	}
	if least >= f.last {
		f.last = 0
	}
	return max(least, f.last)
}

// compactTo returns the index up to which the Raft log may forget its entries if it is to keep some
// at least. What a follower lacks stays too, unless it would take more than a quarter of the free
// space.
func (g *group) compactTo(keep uint64) Index {
	applied := g.store.applied.Load()
	to := Index(applied - min(keep, applied))
	least := min(g.followers.least(), to)
	free := g.log.space.free.Load()
	if free >= 0 && int64((applied-uint64(least))*g.averageEntry()) > free/4 {
		least = to
	}
	return max(least, Index(g.followers.givenUp.Load()))
}

// compaction tells dragonboat to compact the Raft log up to an index.
func compaction(to Index) dragonboat.SnapshotOption {
	o := dragonboat.SnapshotOption{OverrideCompactionOverhead: true, CompactionIndex: uint64(to)}
	if to == 0 { // which dragonboat takes for everything
		o.CompactionOverhead = math.MaxUint64
	}
	return o
}

// intake bounds what a node takes of Raft's log while it installs a replica. dragonboat keeps that
// in memory, and has the leader refuse all writes when it is too much. So the node leaves the rest
// to the leader, which sends it again when the replica is installed.
type intake struct {
	limit      int64 // bytes
	installing atomic.Bool
	taken      atomic.Int64 // since the installation began
}

func (i *intake) begin() {
	i.taken.Store(0)
	i.installing.Store(true)
}

func (i *intake) end() { i.installing.Store(false) }

// takes reports whether a message may go on to dragonboat.
func (i *intake) takes(m *raftpb.Message) bool {
	if m.Type != raftpb.Replicate || !i.installing.Load() {
		return true
	}
	size := int64(0)
	for _, e := range m.Entries {
		size += int64(len(e.Cmd)) + entryOverhead
	}
	return i.taken.Load() <= i.limit && i.taken.Add(size) <= i.limit
}

// entryOverhead is about what an entry takes in memory beside its data.
const entryOverhead = 128

// listening is a transport on which the groups hear their followers and their leader.
type listening struct {
	config.TransportFactory
	groups []*group
}

// Create implements config.TransportFactory.
func (l listening) Create(c config.NodeHostConfig, handle raftio.MessageHandler, chunks raftio.ChunkHandler) raftio.ITransport {
	transport := l.TransportFactory.Create(c, func(b raftpb.MessageBatch) {
		n := 0
		for i := range b.Requests {
			takes, before := l.hear(&b.Requests[i])
			if before != nil {
				first := b
				first.Requests = []raftpb.Message{*before}
				handle(first)
			}
			if !takes {
				continue
			}
			if n < i {
				b.Requests[n] = b.Requests[i]
			}
			n++
		}
		b.Requests = b.Requests[:n]
		handle(b)
	}, chunks)
	return replicaTransport{ITransport: transport, groups: l.groups}
}

// hear reports whether a message may go on to dragonboat, and returns another one if that is to come
// before it.
func (l listening) hear(m *raftpb.Message) (takes bool, before *raftpb.Message) {
	if m.ShardID == 0 || m.ShardID > uint64(len(l.groups)) {
		return true, nil
	}
	g := l.groups[m.ShardID-1]
	if !g.admits(m) {
		return false, nil
	}
	g.followers.hear(m)
	return g.intake.takes(m), g.summons.hear(m)
}
