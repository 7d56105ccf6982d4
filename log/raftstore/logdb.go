package raftstore

import (
	"errors"
	"fmt"
	"math"
	"os"
	"sync"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/plugin/tan"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/log/internal/fileio"
)

// logDBFactory opens tan for dragonboat and wraps it in a logDB.
type logDBFactory struct{ store *Store }

// Create implements config.LogDBFactory.
func (f logDBFactory) Create(c config.NodeHostConfig, cb config.LogDBCallback, dirs, wals []string) (raftio.ILogDB, error) {
	db := &reopenableLog{open: func() (raftio.ILogDB, error) { return tan.Factory.Create(c, cb, dirs, wals) }}
	var err error
	if db.db, err = db.open(); err != nil {
		return nil, err
	}
	s := f.store
	s.db, s.read = db, make(map[uint64]readStats)
	wrapped := newLogDB(db, s)
	if s.options.Groups != nil {
		wrapped.ILogDB = spooledLog{ILogDB: db, group: s.group, peers: s.options.Peers}
	}
	s.wrapped = wrapped
	return wrapped, nil
}

// Name implements config.LogDBFactory.
func (logDBFactory) Name() string { return tan.Factory.Name() }

// logDB wraps tan. It adds the startup check, limits the size of reads, caches recent entries and
// avoids redundant syncs.
type logDB struct {
	raftio.ILogDB
	store *Store

	mu        sync.Mutex
	postponed map[uint64]raftpb.Update  // by group: the last snapshot, not yet reported to tan
	saved     map[uint64]raftpb.State   // by group: the last term, vote and commit index
	recent    map[uint64]*recentEntries // by group, if there are peers or an archive
	readDisk  map[uint64]bool           // by group: its current step has read entries from tan
}

func newLogDB(db raftio.ILogDB, s *Store) *logDB {
	return &logDB{
		ILogDB: db, store: s, readDisk: make(map[uint64]bool),
		postponed: make(map[uint64]raftpb.Update), saved: make(map[uint64]raftpb.State), recent: make(map[uint64]*recentEntries),
	}
}

// Limits for one read. The leader reads up to 64 MiB for a lagging follower in the loop that also
// sends heartbeats, and repeats the read with each heartbeat response until the first entry is
// acknowledged. On a slow disk, reading 30 MiB took two seconds and cost the node its leadership.
// Small entries are equally slow, because tan decodes a 32 KiB block for each entry that was saved
// separately.
//
// One step of that loop reads again for every queued response and proposal, and a slow step lets
// more of them queue. Only the first read from tan in a step therefore has the full size.
const (
	maxReadBytes     = 2 << 20
	maxReadEntries   = 512
	maxRepeatEntries = 16
)

// IterateEntries implements raftio.ILogDB. A returned size above maxSize tells dragonboat that more
// entries exist, and it reads them with another call.
func (l *logDB) IterateEntries(entries []raftpb.Entry, size, group, node, low, high, maxSize uint64) ([]raftpb.Entry, uint64, error) {
	if maxSize == 0 || maxSize == math.MaxUint64 { // dragonboat needs one entry, or all of them
		return l.ILogDB.IterateEntries(entries, size, group, node, low, high, maxSize)
	}
	limit, end := min(maxSize, maxReadBytes), min(high, low+maxReadEntries)
	had, before := len(entries), size
	entries, size, known := l.recentOf(group).read(entries, size, low, end, limit)
	var err error
	if !known {
		if l.markRead(group) {
			end = min(end, low+maxRepeatEntries)
		}
		defer l.store.fs.ahead.begin(group, node)()
		entries, size, err = l.ILogDB.IterateEntries(entries, size, group, node, low, end, limit)
	}
	if err == nil {
		l.store.recordRead(group, readStats{entries: uint64(len(entries) - had), bytes: size - before})
	}
	if size > limit || end < high && uint64(len(entries)-had) == end-low {
		size = max(size, maxSize+1)
	}
	return entries, size, err
}

// markRead records a read from tan, and reports whether the group's current step has made one before.
// SaveRaftState ends a step.
func (l *logDB) markRead(group uint64) (repeated bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	repeated, l.readDisk[group] = l.readDisk[group], true
	return repeated
}

// recentOf returns the cache of a group's recent entries.
func (l *logDB) recentOf(group uint64) *recentEntries {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.recent[group]
	if r == nil {
		r = &recentEntries{}
		l.recent[group] = r
	}
	return r
}

// SaveRaftState implements raftio.ILogDB. If an update changes neither the term, the vote nor the
// commit index, dragonboat leaves them empty. tan would treat the empty values as a change, and the
// next update as another change that needs its own sync, so each write would be synced twice. The
// previous values are therefore filled in.
func (l *logDB) SaveRaftState(updates []raftpb.Update, worker uint64) error {
	l.mu.Lock()
	for i := range updates {
		delete(l.readDisk, updates[i].ShardID)
		if u := &updates[i]; raftpb.IsEmptyState(u.State) {
			u.State = l.saved[u.ShardID]
		} else {
			l.saved[u.ShardID] = u.State
		}
	}
	l.mu.Unlock()
	if err := l.ILogDB.SaveRaftState(updates, worker); err != nil {
		return err
	}
	for i := range updates {
		if !l.store.options.Peers && !l.store.keeps(updates[i].ShardID) {
			continue
		}
		recent := l.recentOf(updates[i].ShardID)
		recent.removeTo(updates[i].Snapshot.Index) // the snapshot replaces these entries
		recent.add(updates[i].EntriesToSave)
		if g := l.store.group(updates[i].ShardID); g != nil && l.store.options.Peers {
			g.Saved(&updates[i])
		}
	}
	return nil
}

// ReadRaftState implements raftio.ILogDB and performs the startup check. dragonboat calls it once
// for each group, before the group runs. snapshot is the index of the last snapshot.
func (l *logDB) ReadRaftState(group, node, snapshot uint64) (raftio.RaftState, error) {
	state, err := l.ILogDB.ReadRaftState(group, node, snapshot)
	if err != nil && !errors.Is(err, raftio.ErrNoSavedLog) {
		return state, err
	}
	if err == nil && raftpb.IsEmptyState(state.State) {
		l.store.checkErr = &fileio.CorruptionError{Path: l.store.options.Dir, Err: fmt.Errorf("the raft log has entries but not the term and the vote of the node; "+
			"if this node has peers, replace it with \"kalam cluster replace %d\", else restore a backup", l.store.options.Replica.Node)}
		return state, l.store.checkErr
	}
	last := snapshot
	if err == nil && state.EntryCount > 0 {
		last = state.FirstIndex + state.EntryCount - 1
	}
	if need := l.store.unchecked[group]; last < need {
		l.store.checkErr = l.store.truncatedError(last, need)
		return state, l.store.checkErr
	}
	if l.store.checkErr = l.checkState(group, node); l.store.checkErr != nil {
		return state, l.store.checkErr
	}
	l.mu.Lock()
	l.saved[group] = state.State
	l.mu.Unlock()
	if g := l.store.group(group); g != nil {
		g.Opened(last)
		if l.store.options.Peers {
			g.Saved(&raftpb.Update{State: state.State, Snapshot: l.endOf(group, node, last)})
		}
	}
	l.store.recordRead(group, readStats{length: state.EntryCount})
	if delete(l.store.unchecked, group); len(l.store.unchecked) > 0 {
		return state, err
	}
	if err := l.store.fs.allowRemovals(); err != nil {
		return state, err
	}
	return state, err
}

// endOf returns the index and the term of a log's last entry, or zeros if it cannot be read.
// dragonboat reads that entry too, and reports the error.
func (l *logDB) endOf(group, node, last uint64) raftpb.Snapshot {
	if s, err := l.GetSnapshot(group, node); err != nil || s.Index == last {
		return raftpb.Snapshot{Index: s.Index, Term: s.Term}
	}
	entries, _, err := l.store.db.IterateEntries(nil, 0, group, node, last, last+1, maxReadBytes)
	if err != nil || len(entries) == 0 {
		return raftpb.Snapshot{}
	}
	return raftpb.Snapshot{Index: entries[0].Index, Term: entries[0].Term}
}

// checkState rejects a state that lacks entries that the Raft log has already discarded.
// Group.MinIndex cannot reveal this if the progress file was lost together with the state.
func (l *logDB) checkState(group, node uint64) error {
	if l.store.options.Groups == nil {
		return nil
	}
	s, err := l.GetSnapshot(group, node)
	g := l.store.group(group)
	if at := g.Applied(); err == nil && s.OnDiskIndex > at && !hasPayload(s) {
		return &fileio.CorruptionError{Path: g.Dir, Err: fmt.Errorf("group %d is at index %d although index %d was durable: "+
			"its files were lost; if this node has peers, replace it with \"kalam cluster replace %d\", else restore a backup",
			group, at, s.OnDiskIndex, l.store.options.Replica.Node)}
	}
	return err
}

// shrunkSnapshotSize is the size to which dragonboat reduces the file of a snapshot after installing
// it: a header, an empty session list, a checksum and a trailer.
const shrunkSnapshotSize = 1024 + 16 + 4 + 16

// hasPayload reports whether dragonboat will try to restore the state from s. If the file is
// inaccessible, dragonboat reports that itself.
func hasPayload(s raftpb.Snapshot) bool {
	if s.Dummy {
		return false
	}
	info, err := os.Stat(s.Filepath)
	return err != nil || info.Size() != shrunkSnapshotSize
}

func (s *Store) truncatedError(last, need uint64) error {
	return &fileio.CorruptionError{Path: s.options.Dir, Err: fmt.Errorf("the raft log ends at index %d although index %d was committed: "+
		"entries were lost; if this node has peers, replace it with \"kalam cluster replace %d\", else restore a backup",
		last, need, s.options.Replica.Node)}
}
