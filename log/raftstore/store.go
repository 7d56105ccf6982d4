package raftstore

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
)

// entryBuffer is in bytes. tan keeps 16 buffers, and allocates one for a larger update.
const entryBuffer = 256 << 10

// Store provides the Raft logs of one dragonboat host.
//
// It checks once per group that the log is not shorter than it was. tan stops at a record with a
// wrong checksum, but it mistakes a corrupt record header for a torn write and discards the rest of
// the log. The check runs before the group may append, because a lost index that was assigned again
// would be indistinguishable from the original.
type Store struct {
	options Options
	members atomic.Pointer[membership] // replaces options.Groups and options.Replica
	fs      *raftFS
	db      *reopenableLog // tan, once it is open
	wrapped *logDB         // around db

	// unchecked has the MinIndex of each group that has not passed the startup check yet.
	unchecked map[uint64]uint64
	// checkErr is the result of the check. dragonboat turns it into a panic with only its text.
	checkErr error

	mu   sync.Mutex
	read map[uint64]readStats // by group; nil after FinishStartup
}

// New returns a Store. It opens no files.
func New(o Options) *Store {
	s := &Store{options: o, fs: newRaftFS(), unchecked: make(map[uint64]uint64)}
	s.fs.space = o.Space
	s.members.Store(&membership{o.Groups, o.Replica})
	for i, g := range o.Groups {
		if p, placed := o.Replica.Placed[uint64(i)+1]; !placed || p.ID != 0 {
			s.unchecked[uint64(i)+1] = g.MinIndex
		}
	}
	return s
}

// membership has the groups of a Store, and the place of its replica in them. It is immutable.
type membership struct {
	groups  []Group
	replica Replica
}

// SetGroup adds the next group or replaces one, before its replica starts. Its log must be empty. Only the
// part of r that concerns the group is used.
func (s *Store) SetGroup(group uint64, g Group, r Replica) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := *s.members.Load()
	next.groups = slices.Concat(next.groups[:group-1], []Group{g}, next.groups[min(int(group), len(next.groups)):])
	placed, own := map[uint64]PlacedReplica{}, r.In(group)
	maps.Copy(placed, next.replica.Placed)
	placed[group] = PlacedReplica{ID: own.ID, Voter: own.Voter, InitialMembers: own.InitialMembers}
	next.replica.Placed = placed
	s.members.Store(&next)
}

// replicaIn returns the ID of this node's replica in a group, or 0 if it has none.
func (s *Store) replicaIn(group uint64) uint64 { return s.members.Load().replica.In(group).ID }

// Prepare readies dir for a Store whose replica has the given Raft address. It creates dir if
// necessary, adopts logs written under another host name, and truncates torn records. It also sends
// dragonboat's messages to logger, for the whole process.
func Prepare(dir, target string, logger *slog.Logger) error {
	setLogger(logger)
	if err := adoptHost(dir, target); err != nil {
		return fmt.Errorf("prepare raft log in %s: %w", dir, err)
	}
	torn, err := dropTornTails(dir)
	if err != nil {
		return err
	}
	for _, t := range torn {
		logger.Warn("cut off a record that was being written when the machine stopped", "file", t.path, "bytes", t.bytes)
	}
	return nil
}

// NewHost creates a dragonboat host that keeps its logs in s. It sets the directory, log store,
// file system and engine of c, and may be called only once. dragonboat reports corruption by
// panicking, here or when a replica starts. The caller must recover and call PanicError.
func (s *Store) NewHost(c config.NodeHostConfig) (*dragonboat.NodeHost, error) {
	return dragonboat.NewNodeHost(s.configure(c))
}

// configure returns c with the storage settings of s.
func (s *Store) configure(c config.NodeHostConfig) config.NodeHostConfig {
	c.NodeHostDir = s.options.Dir
	c.Expert.FS = s.fs
	c.Expert.LogDBFactory = logDBFactory{s}
	c.Expert.LogDB = config.GetTinyMemLogDBConfig()
	c.Expert.LogDB.KVWriteBufferSize = entryBuffer
	c.Expert.Engine = engineConfig(s.options.Dir, len(s.options.Groups))
	return c
}

// group returns the Group with the given ID, or nil if s does not have it.
func (s *Store) group(id uint64) *Group {
	groups := s.members.Load().groups
	if id > uint64(len(groups)) {
		return nil
	}
	return &groups[id-1]
}

// LogSize is the size of a group's Raft log after the snapshot with which it begins.
type LogSize struct {
	Entries int
	Bytes   int // estimated from the entries that were read during startup
}

// FinishStartup returns the size that each group's log had at startup. It is called once, after the
// groups have replayed their logs.
func (s *Store) FinishStartup() map[uint64]LogSize {
	s.mu.Lock()
	defer s.mu.Unlock()
	sizes := make(map[uint64]LogSize, len(s.read))
	for group, r := range s.read {
		sizes[group] = LogSize{Entries: int(r.length), Bytes: int(r.bytes / max(r.entries, 1) * r.length)}
	}
	s.read = nil
	return sizes
}

// readStats describes the reads of a group's log during startup.
type readStats struct {
	length  uint64 // entries after the snapshot with which the log begins
	entries uint64 // entries that were read
	bytes   uint64 // size of those entries
}

// recordRead adds to the statistics of a group. It does nothing after FinishStartup.
func (s *Store) recordRead(group uint64, more readStats) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.read == nil {
		return
	}
	r := s.read[group]
	s.read[group] = readStats{r.length + more.length, r.entries + more.entries, r.bytes + more.bytes}
}
