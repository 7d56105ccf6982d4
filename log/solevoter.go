package log

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// IsSoleVoter reports whether the stopped node in dir is the only voter of all its Raft groups. It
// reads the Raft log, so it also sees the changes after the last checkpoint. It applies no entry, and
// a release without feature versions can still open dir afterwards.
func IsSoleVoter(dir string, id Identity, logger *slog.Logger) (sole bool, err error) {
	lock, err := lockDir(vfs.Default, dir)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	dir = filepath.Join(dir, "raft")
	defer func() {
		if r := recover(); r != nil {
			err = raftPanic(&logGuard{dir: dir, node: id.Node, fs: newRaftFS()}, r)
		}
	}()
	db, err := openRaftLog(dir, id, logger)
	if err != nil {
		return false, fmt.Errorf("open raft log in %s: %w", dir, err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	for group := firstGroup; group <= GroupID(id.GroupCount()); group++ {
		v, err := readVoters(db, group, id)
		if err != nil {
			return false, fmt.Errorf("read the members of group %d in %s: %w", group, dir, err)
		}
		if len(v.replicas) != 1 || !v.replicas[id.Replica] {
			return false, nil
		}
	}
	return true, nil
}

// storedVoters are the voters of a group according to its Raft log.
type storedVoters struct {
	replicas map[ReplicaID]bool
	changed  uint64 // index of the last accepted change of the members
}

// readVoters returns the voters after the last entry that is known to be committed.
func readVoters(db raftio.ILogDB, group GroupID, id Identity) (*storedVoters, error) {
	snapshot, err := db.GetSnapshot(uint64(group), uint64(id.Replica))
	if err != nil {
		return nil, err
	}
	v := &storedVoters{replicas: map[ReplicaID]bool{}, changed: snapshot.Membership.ConfigChangeId}
	for r := range snapshot.Membership.Addresses {
		v.replicas[ReplicaID(r)] = true
	}
	if snapshot.Index == 0 {
		for r := range id.Members {
			v.replicas[r] = true
		}
	}
	state, err := db.ReadRaftState(uint64(group), uint64(id.Replica), snapshot.Index)
	if err != nil && !errors.Is(err, raftio.ErrNoSavedLog) {
		return nil, err
	}
	end := min(state.State.Commit+1, state.FirstIndex+state.EntryCount)
	for next := snapshot.Index + 1; next < end; {
		entries, _, err := db.IterateEntries(nil, 0, uint64(group), uint64(id.Replica), next, min(end, next+entriesAtOnce), readAtOnce)
		if err != nil {
			return nil, err
		}
		if len(entries) == 0 || entries[0].Index != next {
			return nil, fmt.Errorf("entry %d is missing", next)
		}
		for _, e := range entries {
			if err := v.apply(e); err != nil {
				return nil, err
			}
		}
		next += uint64(len(entries))
	}
	return v, nil
}

func (v *storedVoters) apply(e raftpb.Entry) error {
	if e.Type != raftpb.ConfigChangeEntry {
		return nil
	}
	var change raftpb.ConfigChange
	if err := change.Unmarshal(e.Cmd); err != nil {
		return fmt.Errorf("decode entry %d: %w", e.Index, err)
	}
	if !change.Initialize && change.ConfigChangeId != v.changed {
		return nil // dragonboat rejects a change that is based on earlier members
	}
	v.changed = e.Index
	if change.Type == raftpb.AddNode {
		v.replicas[ReplicaID(change.ReplicaID)] = true
	}
	if change.Type == raftpb.RemoveNode {
		delete(v.replicas, ReplicaID(change.ReplicaID))
	}
	return nil
}
