package raftstore

import (
	"errors"
	"fmt"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// StartsNonVoting reports whether dragonboat must start the replica of a group as a non-voting
// member. This includes a voter whose Raft log still contains its promotion: dragonboat replays the
// membership changes at every start, and panics if it adds a voter as a learner. It must be called
// after NewHost.
func (s *Store) StartsNonVoting(group uint64) (bool, error) {
	db, r := s.db, s.members.Load().replica.In(group)
	if !r.Voter || len(r.InitialMembers) > 0 {
		return !r.Voter, nil
	}
	snapshot, err := db.GetSnapshot(group, r.ID)
	if err != nil {
		return false, fmt.Errorf("read the last snapshot: %w", err)
	}
	if snapshot.Index > 0 {
		_, votes := snapshot.Membership.Addresses[r.ID]
		return !votes, nil
	}
	first, err := firstMembers(db, group, r.ID)
	return len(first) > 0 && !first[r.ID], err
}

// firstMembers returns the initial members recorded in a Raft log that has no snapshot. An empty
// log has none.
func firstMembers(db raftio.ILogDB, group, replica uint64) (map[uint64]bool, error) {
	first := map[uint64]bool{}
	for index := uint64(1); ; index++ {
		entries, _, err := db.IterateEntries(nil, 0, group, replica, index, index+1, maxReadBytes)
		if err != nil && !errors.Is(err, raftio.ErrNoSavedLog) {
			return nil, fmt.Errorf("read entry %d: %w", index, err)
		}
		if len(entries) == 0 || entries[0].Type != raftpb.ConfigChangeEntry {
			return first, nil
		}
		var change raftpb.ConfigChange
		if err := change.Unmarshal(entries[0].Cmd); err != nil {
			return nil, fmt.Errorf("decode entry %d: %w", index, err)
		}
		if !change.Initialize {
			return first, nil
		}
		first[change.ReplicaID] = true
	}
}
