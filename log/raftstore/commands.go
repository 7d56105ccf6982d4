package raftstore

import (
	"errors"
	"fmt"

	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/log/internal/entry"
)

// ErrCompacted reports that an entry has been removed from the log.
var ErrCompacted = errors.New("the entry is no longer in the Raft log")

// Commands returns complete commands from the index low on, and the last index that it has read,
// which is below high. The entries must be committed. It may run concurrently with dragonboat.
func (s *Store) Commands(group, low, high uint64) ([]entry.Committed, uint64, error) {
	entries, err := s.readCommitted(group, low, min(high, low+maxReadEntries))
	if err == nil && len(entries) == 0 {
		err = ErrCompacted
	}
	spooled, size := spooledLog{group: s.group}, 0
	for i := 0; err == nil && i < len(entries); i++ {
		err = spooled.expand(group, &entries[i])
		size += len(entries[i].Cmd)
		if size > maxReadBytes {
			entries = entries[:i+1]
		}
	}
	if err != nil {
		return nil, 0, fmt.Errorf("read entry %d:%d: %w", group, low, err)
	}
	commands, err := commandsOf(entries)
	return commands, entries[len(entries)-1].Index, err
}

func (s *Store) readCommitted(group, low, high uint64) (entries []raftpb.Entry, err error) {
	if entries, _, cached := s.wrapped.recentOf(group).read(nil, 0, low, high, maxReadBytes); cached {
		return entries, nil
	}
	defer s.fs.ahead.begin(group, s.replicaIn(group))()
	for range 3 { // tan also reads the following record, which may be partly written
		if entries, _, err = s.db.IterateEntries(nil, 0, group, s.replicaIn(group), low, high, maxReadBytes); err == nil {
			break
		}
	}
	return entries, err
}

// keeps reports whether the entries of a group are read with Commands.
func (s *Store) keeps(group uint64) bool {
	g := s.group(group)
	return g != nil && g.Removable != nil
}
