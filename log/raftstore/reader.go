package raftstore

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/plugin/tan"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/log/internal/entry"
	"kalamlog.dev/kalam/log/internal/types"
)

// Reader reads the Raft logs of a stopped node without starting Raft. Corruption may cause
// OpenReader or any method to panic. A Reader is not safe for concurrent use.
type Reader struct {
	db      raftio.ILogDB
	replica Replica
}

// OpenReader opens the Raft logs in dir, after the same steps as Prepare. The caller must hold the
// lock on the data directory.
func OpenReader(dir string, r Replica, logger *slog.Logger) (*Reader, error) {
	setLogger(logger)
	if err := adoptHost(dir, r.Target); err != nil {
		return nil, err
	}
	if _, err := dropTornTails(dir); err != nil {
		return nil, err
	}
	host, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("read host name: %w", err)
	}
	db, err := openPlainTan(dir, filepath.Join(dir, host, deploymentDir))
	if err != nil {
		return nil, err
	}
	return &Reader{db: db, replica: r}, nil
}

// openPlainTan opens tan in home, which is below dir, without a logDB around it.
func openPlainTan(dir, home string) (raftio.ILogDB, error) {
	c := New(Options{Dir: dir}).configure(config.NodeHostConfig{})
	return tan.Factory.Create(c, func(config.LogDBInfo) {}, []string{home}, []string{home})
}

// Close closes the logs.
func (r *Reader) Close() error { return r.db.Close() }

// Tail is the part of a group's Raft log that its state lacks.
type Tail struct {
	Term uint64 // the highest term that the node has seen

	group      uint64
	first, end uint64 // the indexes from first to end-1
}

// Tail returns the part of a group's log after the index applied, including entries that are not
// known to be committed. It fails if the log ends before minIndex.
func (r *Reader) Tail(group, applied, minIndex uint64) (Tail, error) {
	snapshot, err := r.db.GetSnapshot(group, r.replica.In(group).ID)
	if err != nil {
		return Tail{}, err
	}
	state, err := r.db.ReadRaftState(group, r.replica.In(group).ID, snapshot.Index)
	if err != nil && !errors.Is(err, raftio.ErrNoSavedLog) {
		return Tail{}, err
	}
	t := Tail{group: group, first: max(applied, snapshot.Index) + 1, end: snapshot.Index + 1, Term: state.State.Term}
	if state.EntryCount > 0 {
		t.end = state.FirstIndex + state.EntryCount
	}
	if t.end <= minIndex {
		return t, fmt.Errorf("it ends at index %d although index %d was committed", t.end-1, minIndex)
	}
	if snapshot.OnDiskIndex > applied { // the entries follow a snapshot that was never installed
		t.end = t.first
	}
	return t, nil
}

// ReadCommands passes the commands of t to apply, in order and in batches. It skips the entries
// that dragonboat would not pass to the state machine, and stops at the first error.
func (r *Reader) ReadCommands(t Tail, apply func([]entry.Committed) error) error {
	for next := t.first; next < t.end; {
		entries, _, err := r.db.IterateEntries(nil, 0, t.group, r.replica.In(t.group).ID, next, min(t.end, next+maxReadEntries), maxReadBytes)
		if err != nil {
			return err
		}
		if len(entries) == 0 || entries[0].Index != next {
			return fmt.Errorf("entry %d is missing", next)
		}
		batch, err := commandsOf(entries)
		if err == nil && len(batch) > 0 {
			err = apply(batch)
		}
		if err != nil {
			return err
		}
		next += uint64(len(entries))
	}
	return nil
}

// commandsOf returns the entries that dragonboat would pass to the state machine.
func commandsOf(entries []raftpb.Entry) (batch []entry.Committed, err error) {
	for _, e := range entries {
		switch {
		case e.Type == raftpb.ConfigChangeEntry || len(e.Cmd) == 0:
		case e.Type == raftpb.EncodedEntry && e.Cmd[0] == plainCommand:
			batch = append(batch, entry.Committed{Index: types.Index(e.Index), Data: e.Cmd[1:]})
		default:
			return nil, fmt.Errorf("entry %d has an unknown encoding", e.Index)
		}
	}
	return batch, nil
}
