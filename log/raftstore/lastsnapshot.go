package raftstore

import (
	"github.com/lni/dragonboat/v4/raftpb"
)

// After a restart dragonboat's log begins behind the last snapshot that tan knows, even if older
// entries are still there. When nodes restart one after the other, the next leader would then lack
// the few entries that a follower misses, and would have to send a whole replica. So tan is told of
// a snapshot only when the next one is made: after a restart the log begins behind the last
// snapshot but one. A snapshot that this node has made contains no more than an index, its term and
// the members: the state machine has the rest, and Raft replays the changes of the members. One that
// came from another node has a file as well, which dragonboat removes as soon as there is a newer
// snapshot: tan is told of that at once, or a restart would look for the file.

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

// postpone returns what tan, which knows the snapshot last, is to be told when there is a new one.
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

// RemoveEntriesTo implements raftio.ILogDB. The entries that a restart would begin with stay.
func (l *logDB) RemoveEntriesTo(group, node, index uint64) error {
	if l.store.options.Peers {
		s, err := l.ILogDB.GetSnapshot(group, node)
		if err != nil {
			return err
		}
		index = min(index, s.Index)
	}
	if index == 0 {
		return nil
	}
	l.recentOf(group).removeTo(index)
	return l.ILogDB.RemoveEntriesTo(group, node, index)
}
