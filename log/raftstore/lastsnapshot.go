package raftstore

import "github.com/lni/dragonboat/v4/raftpb"

// After a restart, dragonboat's log begins after the last snapshot known to tan, even if older
// entries still exist. In a rolling restart, the next leader would then lack the few entries that a
// follower needs, and would have to send a whole replica. A snapshot is therefore reported to tan
// only when the next one is taken, so that after a restart the log begins after the second most
// recent snapshot.
//
// A snapshot taken by this node contains only an index, its term and the membership. The state
// machine has the rest, and Raft replays the membership changes. A snapshot received from another
// node also has a file, which dragonboat removes as soon as a newer snapshot exists. That newer
// snapshot is reported to tan immediately, because a restart would otherwise look for the file.

// SaveSnapshots implements raftio.ILogDB.
func (l *logDB) SaveSnapshots(updates []raftpb.Update) error {
	if !l.store.options.Peers {
		return l.ILogDB.SaveSnapshots(updates)
	}
	var due []raftpb.Update
	for _, u := range updates {
		last, err := l.ILogDB.GetSnapshot(u.ShardID, u.ReplicaID)
		if err != nil {
			return err
		}
		due = append(due, l.postpone(u, last)...)
	}
	return l.ILogDB.SaveSnapshots(due)
}

// postpone records the new snapshot in u and returns the snapshots to report to tan now. last is
// the most recent snapshot known to tan.
func (l *logDB) postpone(u raftpb.Update, last raftpb.Snapshot) []raftpb.Update {
	l.mu.Lock()
	defer l.mu.Unlock()
	before, ok := l.postponed[u.ShardID]
	if !u.Snapshot.Dummy || last.Index > 0 && !last.Dummy {
		delete(l.postponed, u.ShardID)
		return []raftpb.Update{u}
	}
	l.postponed[u.ShardID] = u
	if ok && before.Snapshot.Index > last.Index {
		return []raftpb.Update{before}
	}
	return nil
}

// GetSnapshot implements raftio.ILogDB.
func (l *logDB) GetSnapshot(group, node uint64) (raftpb.Snapshot, error) {
	s, err := l.ILogDB.GetSnapshot(group, node)
	l.mu.Lock()
	defer l.mu.Unlock()
	if u, ok := l.postponed[group]; ok && err == nil && u.Snapshot.Index > s.Index {
		return u.Snapshot, nil
	}
	return s, err
}

// RemoveEntriesTo implements raftio.ILogDB. It keeps the entries with which the log would begin
// after a restart, and those that an archive needs.
func (l *logDB) RemoveEntriesTo(group, node, index uint64) error {
	if l.store.options.Peers || l.store.keeps(group) {
		s, err := l.ILogDB.GetSnapshot(group, node)
		if err != nil {
			return err
		}
		index = min(index, s.Index)
		if l.store.keeps(group) && s.Dummy { // entries before a received snapshot may be uncommitted
			index = l.store.group(group).Removable(index)
		}
	}
	if index == 0 {
		return nil
	}
	l.recentOf(group).removeTo(index)
	return l.ILogDB.RemoveEntriesTo(group, node, index)
}
