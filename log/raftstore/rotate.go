package raftstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/lni/dragonboat/v4/raftio"
)

// Rotation describes the log files that existed when Rotate was called.
type Rotation struct {
	log   *reopenableLog
	files []string
	last  map[uint64]uint64 // by group
}

// Rotate makes every group continue in a new log file. Writes wait meanwhile.
func (s *Store) Rotate() (*Rotation, error) {
	l := s.db
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, fs.ErrClosed
	}
	names, err := fs.Glob(os.DirFS(s.options.Dir), "*/*/tandb/node-*/*"+raftLogSuffix)
	if err != nil || len(names) == 0 { // Glob ignores failed reads
		return nil, errors.Join(fmt.Errorf("cannot list the raft logs in %s", s.options.Dir), err)
	}
	r := &Rotation{log: l, last: map[uint64]uint64{}}
	for _, name := range names {
		r.files = append(r.files, filepath.Join(s.options.Dir, name))
	}
	l.reopenLocked()
	for i := range uint64(len(s.members.Load().groups)) {
		if s.replicaIn(i+1) == 0 {
			continue
		}
		if r.last[i+1], err = lastIndex(l.db, i+1, s.replicaIn(i+1)); err != nil {
			return nil, fmt.Errorf("reopen the raft log of group %d: %w", i+1, err)
		}
	}
	return r, nil
}

func lastIndex(db raftio.ILogDB, group, replica uint64) (uint64, error) {
	snapshot, err := db.GetSnapshot(group, replica)
	if err != nil {
		return 0, err
	}
	state, err := db.ReadRaftState(group, replica, snapshot.Index)
	return snapshot.Index + state.EntryCount, err
}

// Next returns the first index of a group that is not in the old files.
func (r *Rotation) Next(group uint64) uint64 { return r.last[group] + 1 }

// Passed reports whether a group's log is compacted up to Next. Its entries, snapshot, term and vote
// are then all in new files.
func (r *Rotation) Passed(group uint64) bool {
	stored, _ := r.log.removed.Load(group)
	index, _ := stored.(uint64)
	return index >= r.Next(group)
}

// Erase durably empties the old files. All groups must have passed them. tan removes most of them
// itself, but it keeps a file whose entries were all overwritten, and requires it to exist.
func (r *Rotation) Erase() error {
	if err := r.checkUnused(); err != nil {
		return err
	}
	for _, path := range r.files {
		err := syncPath(path, os.O_WRONLY|os.O_TRUNC)
		if errors.Is(err, fs.ErrNotExist) {
			err = syncPath(filepath.Dir(path), os.O_RDONLY)
		}
		if err != nil {
			return fmt.Errorf("erase raft log: %w", err)
		}
	}
	return nil
}

func (r *Rotation) checkUnused() error {
	r.log.mu.Lock() // waits for the reads that began before the compaction
	defer r.log.mu.Unlock()
	for group := range r.last {
		if !r.Passed(group) {
			return fmt.Errorf("group %d still needs its old raft log", group)
		}
	}
	return nil
}

func syncPath(path string, flag int) error {
	f, err := os.OpenFile(path, flag, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
