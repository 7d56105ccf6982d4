package raftstore

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// IsSoleVoter reports whether r is the only voter of groups 1 to groups, according to the committed
// entries of the Raft logs in dir. The caller must hold the lock on the data directory.
func IsSoleVoter(dir string, r Replica, groups int, logger *slog.Logger) (sole bool, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = New(Options{Dir: dir, Replica: r}).PanicError(p)
		}
	}()
	logs, err := OpenReader(dir, r, logger)
	if err != nil {
		return false, fmt.Errorf("open raft log in %s: %w", dir, err)
	}
	defer func() { err = errors.Join(err, logs.Close()) }()
	for group := uint64(1); group <= uint64(groups); group++ {
		r := r.In(group)
		if r.ID == 0 {
			return false, nil
		}
		v, err := readVoters(logs.db, group, r)
		if err != nil {
			return false, fmt.Errorf("read the members of group %d in %s: %w", group, dir, err)
		}
		if len(v.replicas) != 1 || !v.replicas[r.ID] {
			return false, nil
		}
	}
	return true, nil
}

// storedVoters are the voters of a group according to its Raft log.
type storedVoters struct {
	replicas map[uint64]bool
	changed  uint64 // index of the last accepted membership change
}

// readVoters returns the voters after the last entry that is known to be committed.
func readVoters(db raftio.ILogDB, group uint64, r Replica) (*storedVoters, error) {
	snapshot, err := db.GetSnapshot(group, r.ID)
	if err != nil {
		return nil, err
	}
	v := &storedVoters{replicas: map[uint64]bool{}, changed: snapshot.Membership.ConfigChangeId}
	for voter := range snapshot.Membership.Addresses {
		v.replicas[voter] = true
	}
	if snapshot.Index == 0 {
		for voter := range r.InitialMembers {
			v.replicas[voter] = true
		}
	}
	state, err := db.ReadRaftState(group, r.ID, snapshot.Index)
	if err != nil && !errors.Is(err, raftio.ErrNoSavedLog) {
		return nil, err
	}
	end := min(state.State.Commit+1, state.FirstIndex+state.EntryCount)
	for next := snapshot.Index + 1; next < end; {
		entries, _, err := db.IterateEntries(nil, 0, group, r.ID, next, min(end, next+maxReadEntries), maxReadBytes)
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
		return nil // dragonboat rejects a change that is based on an outdated membership
	}
	v.changed = e.Index
	if change.Type == raftpb.AddNode {
		v.replicas[change.ReplicaID] = true
	}
	if change.Type == raftpb.RemoveNode {
		delete(v.replicas, change.ReplicaID)
	}
	return nil
}
