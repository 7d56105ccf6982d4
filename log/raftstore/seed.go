package raftstore

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/internal/system/durable"
)

// deploymentDir is the directory of dragonboat's only deployment.
const deploymentDir = "00000000000000000001"

// Seed creates the Raft logs of new groups whose only member is r. The log of group i+1 begins
// after indices[i], as if all entries up to that index had been compacted, so a node that joins the
// group can only receive a snapshot. Raft's own state must begin at that index too, so that Raft
// and the state machine agree on every index (docs/internals/decisions/0014).
func Seed(dir string, r Replica, indices []uint64, term uint64, logger *slog.Logger) (err error) {
	setLogger(logger)
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("make raft log in %s: %v", dir, p)
		}
	}()
	if err := adoptHost(dir, r.Target); err != nil {
		return fmt.Errorf("make raft log in %s: %w", dir, err)
	}
	host, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("read host name: %w", err)
	}
	home := filepath.Join(dir, host, deploymentDir)
	if err := os.MkdirAll(home, 0o750); err != nil {
		return fmt.Errorf("make raft log: %w", err)
	}
	if err := writeSeeds(dir, home, r, indices, term); err != nil {
		return fmt.Errorf("make raft log in %s: %w", dir, err)
	}
	for _, d := range []string{home, filepath.Dir(home), dir, filepath.Dir(dir)} {
		if err := durable.SyncDir(vfs.Default, d); err != nil {
			return fmt.Errorf("sync raft log: %w", err)
		}
	}
	return nil
}

func writeSeeds(dir, home string, r Replica, indices []uint64, term uint64) (err error) {
	db, err := openPlainTan(dir, home)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	for i, index := range indices {
		if err := writeSeed(db, uint64(i)+1, r, index, term); err != nil {
			return err
		}
	}
	return nil
}

func writeSeed(db raftio.ILogDB, group uint64, r Replica, index, term uint64) error {
	members := map[uint64]string{r.ID: r.Target}
	snapshot := raftpb.Snapshot{
		ShardID: group, Index: index, Term: term, OnDiskIndex: index, Type: raftpb.OnDiskStateMachine,
		Dummy:      true, // no file, because the state machine has all the data
		Membership: raftpb.Membership{ConfigChangeId: index, Addresses: members},
	}
	if err := db.ImportSnapshot(snapshot, r.ID); err != nil {
		return err
	}
	bootstrap := raftpb.NewBootstrapInfo(false, raftpb.OnDiskStateMachine, members)
	if err := db.SaveBootstrapInfo(group, r.ID, bootstrap); err != nil {
		return err
	}
	return checkSeed(db, group, r, index)
}

// checkSeed reads back what was written.
func checkSeed(db raftio.ILogDB, group uint64, r Replica, index uint64) error {
	snapshot, err := db.GetSnapshot(group, r.ID)
	if err != nil {
		return err
	}
	state, err := db.ReadRaftState(group, r.ID, snapshot.Index)
	if err != nil {
		return err
	}
	if snapshot.Index != index || state.State.Commit != index || state.EntryCount > 0 {
		return fmt.Errorf("it says snapshot %d, commit %d, %d entries instead of index %d", snapshot.Index, state.State.Commit, state.EntryCount, index)
	}
	return nil
}
