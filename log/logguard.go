package log

import (
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/plugin/tan"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// logGuard makes tan, dragonboat's log storage, and checks once that the log it found is not
// shorter than it was. tan stops at a record whose checksum is wrong, but takes one whose header is
// damaged for the torn tail of a crash and drops what follows. The check comes before the group may
// add an entry: one that took a lost index again could never be told from the lost one.
type logGuard struct {
	dir  string
	node NodeID

	// the index that the log of each group had at least; those that were checked are taken out
	need map[GroupID]Index

	fs *raftFS // told when all are whole

	spoolers []*spooler // by group, from the first; nil: the log has no stubs

	groups []*group // whose savedLog is kept up to date

	// peers says that others may need the log: see guardedLog.SaveSnapshots.
	peers bool

	db raftio.ILogDB // tan, once it is open

	refused error // what the check said; dragonboat turns it into a panic with its text

	mu   sync.Mutex
	read map[GroupID]logRead // nil once the groups run
}

// logRead is what the start of a group tells of its log.
type logRead struct {
	length  uint64 // entries behind the snapshot that it begins with
	entries uint64 // of those that were read
	bytes   uint64
}

// Create implements config.LogDBFactory.
func (g *logGuard) Create(c config.NodeHostConfig, cb config.LogDBCallback, dirs, wals []string) (raftio.ILogDB, error) {
	db, err := tan.Factory.Create(c, cb, dirs, wals)
	if err != nil {
		return nil, err
	}
	g.db, g.read = db, make(map[GroupID]logRead)
	guarded := newGuardedLog(db, g)
	if g.spoolers != nil {
		guarded.ILogDB = spooledLog{ILogDB: db, spoolers: g.spoolers, peers: g.peers}
	}
	return guarded, nil
}

// note adds what was read of a log to what is known of it, until started is called.
func (g *logGuard) note(id GroupID, some logRead) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.read == nil {
		return
	}
	r := g.read[id]
	g.read[id] = logRead{r.length + some.length, r.entries + some.entries, r.bytes + some.bytes}
}

// started returns what the start of the groups has told of their logs.
func (g *logGuard) started() map[GroupID]logRead {
	g.mu.Lock()
	defer g.mu.Unlock()
	read := g.read
	g.read = nil
	return read
}

// size returns about how many bytes the log has. What was not read is thought to be like the rest.
func (r logRead) size() int { return int(r.bytes / max(r.entries, 1) * r.length) }

// Name implements config.LogDBFactory.
func (g *logGuard) Name() string { return tan.Factory.Name() }

// guardedLog is tan with the check, and with bounds for what is read at once.
type guardedLog struct {
	raftio.ILogDB
	guard   *logGuard
	buffers tanBuffers

	mu     sync.Mutex
	noted  map[uint64]raftpb.Update  // by group: the last snapshot, which tan does not know yet
	saved  map[uint64]raftpb.State   // by group: the last term, vote and commit index
	recent map[uint64]*recentEntries // by group, if there are peers
}

func newGuardedLog(db raftio.ILogDB, g *logGuard) *guardedLog {
	return &guardedLog{
		ILogDB: db, guard: g, buffers: buffersOf(db),
		noted: make(map[uint64]raftpb.Update), saved: make(map[uint64]raftpb.State), recent: make(map[uint64]*recentEntries),
	}
}

// What dragonboat gets from one read. Its leader reads what a follower lacks in the loop that also
// sends heartbeats, up to 64 MiB, and again with each answer to a heartbeat until the first of it
// is acknowledged: 30 MiB on a slow disk took it two seconds, and the lead. Small entries are as
// slow: for each one that was saved by itself tan decodes a block of 32 KiB.
const (
	readAtOnce    = 2 << 20 // bytes
	entriesAtOnce = 512
)

// IterateEntries implements raftio.ILogDB. A size above most tells dragonboat that there is more;
// it comes back for it.
func (l *guardedLog) IterateEntries(entries []raftpb.Entry, size, group, node, low, high, most uint64) ([]raftpb.Entry, uint64, error) {
	if most == 0 || most == math.MaxUint64 { // a single entry is looked at, or all are needed
		return l.ILogDB.IterateEntries(entries, size, group, node, low, high, most)
	}
	limit, end := min(most, readAtOnce), min(high, low+entriesAtOnce)
	had, before := len(entries), size
	entries, size, known := l.recentOf(group).read(entries, size, low, end, limit)
	var err error
	if !known {
		defer l.guard.fs.ahead.begin(group, node)()
		entries, size, err = l.ILogDB.IterateEntries(entries, size, group, node, low, end, limit)
	}
	if err == nil {
		l.guard.note(GroupID(group), logRead{entries: uint64(len(entries) - had), bytes: size - before})
	}
	if size > limit || end < high && len(entries) == entriesAtOnce {
		size = max(size, most+1)
	}
	return entries, size, err
}

// recentOf returns the last entries of a group.
func (l *guardedLog) recentOf(group uint64) *recentEntries {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.recent[group]
	if r == nil {
		r = &recentEntries{}
		l.recent[group] = r
	}
	return r
}

// SaveRaftState implements raftio.ILogDB. An update that changes neither term, vote nor commit index
// has none of them. tan would take that for a change, and the next one for another, which it syncs by
// itself: each write would wait for the disk twice.
func (l *guardedLog) SaveRaftState(updates []raftpb.Update, worker uint64) error {
	l.mu.Lock()
	for i := range updates {
		if u := &updates[i]; raftpb.IsEmptyState(u.State) {
			u.State = l.saved[u.ShardID]
		} else {
			l.saved[u.ShardID] = u.State
		}
	}
	l.mu.Unlock()
	defer l.buffers.lend(worker, updates)()
	if err := l.ILogDB.SaveRaftState(updates, worker); err != nil {
		return err
	}
	if !l.guard.peers {
		return nil
	}
	for i := range updates {
		recent := l.recentOf(updates[i].ShardID)
		recent.removeTo(updates[i].Snapshot.Index) // a replica has taken their place
		recent.add(updates[i].EntriesToSave)
		l.guard.savedOf(updates[i].ShardID).add(&updates[i])
	}
	return nil
}

// ReadRaftState implements raftio.ILogDB. dragonboat calls it once for each group, before the group
// runs; snapshot is the index of the last snapshot.
func (l *guardedLog) ReadRaftState(group, node, snapshot uint64) (raftio.RaftState, error) {
	state, err := l.ILogDB.ReadRaftState(group, node, snapshot)
	if err != nil && !errors.Is(err, raftio.ErrNoSavedLog) {
		return state, err
	}
	if err == nil && raftpb.IsEmptyState(state.State) {
		l.guard.refused = &CorruptionError{Path: l.guard.dir, Err: fmt.Errorf("the raft log has entries but not the term and the vote of the node; "+
			"if this node has peers, replace it with \"kalam cluster replace %d\", else restore a backup", l.guard.node)}
		return state, l.guard.refused
	}
	last := Index(snapshot)
	if err == nil && state.EntryCount > 0 {
		last = Index(state.FirstIndex + state.EntryCount - 1)
	}
	if need := l.guard.need[GroupID(group)]; last < need {
		l.guard.refused = l.guard.refuse(last, need)
		return state, l.guard.refused
	}
	if l.guard.refused = l.checkState(group, node); l.guard.refused != nil {
		return state, l.guard.refused
	}
	l.mu.Lock()
	l.saved[group] = state.State
	l.mu.Unlock()
	l.guard.savedOf(group).open(last)
	l.guard.note(GroupID(group), logRead{length: state.EntryCount})
	if delete(l.guard.need, GroupID(group)); len(l.guard.need) > 0 {
		return state, err
	}
	if err := l.guard.fs.trust(); err != nil {
		return state, err
	}
	return state, err
}

// checkState refuses a state that lacks entries which the Raft log has discarded. The progress file
// cannot show that if it was lost together with the state.
func (l *guardedLog) checkState(group, node uint64) error {
	if l.guard.groups == nil {
		return nil
	}
	s, err := l.GetSnapshot(group, node)
	g := l.guard.groups[group-1]
	if at := g.replica.checkpoint.Index; err == nil && s.Dummy && Index(s.OnDiskIndex) > at {
		return &CorruptionError{Path: g.dir, Err: fmt.Errorf("group %d is at index %d although index %d was durable: "+
			"its files were lost; if this node has peers, replace it with \"kalam cluster replace %d\", else restore a backup",
			group, at, s.OnDiskIndex, l.guard.node)}
	}
	return err
}

func (g *logGuard) refuse(last, need Index) error {
	return &CorruptionError{Path: g.dir, Err: fmt.Errorf("the raft log ends at index %d although index %d was committed: "+
		"entries were lost; if this node has peers, replace it with \"kalam cluster replace %d\", else restore a backup",
		last, need, g.node)}
}
