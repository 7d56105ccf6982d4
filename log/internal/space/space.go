// Package space tracks the free space of the data directory, and decides which local writes,
// incoming entries and replicas fit.
package space

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/layout"
	"kalamlog.dev/kalam/log/internal/metrics"
	"kalamlog.dev/kalam/log/raftstore"
)

// Space prevents writes from filling the disk. dragonboat terminates the process when it cannot
// write, so writes are rejected while there is still room for Raft, checkpoints and an orderly
// shutdown. Space counts the bytes in flight and those written since the last refresh, so it also
// detects a burst between two refreshes. It is safe for concurrent use.
type Space struct {
	fs        vfs.FS
	dir       string
	reserve   int64       // bytes that writes leave free
	peersFull func() bool // Options.PeersFull
	ballast   *ballast
	logger    *slog.Logger
	metrics   *metrics.Metrics

	refreshing sync.Mutex
	free       atomic.Int64 // at the last refresh; negative if the file system does not report it

	// bytes that must stay free: the reserve, plus the ballast while that file is absent
	need atomic.Int64

	held atomic.Int64 // bytes occupied by the ballast at the last refresh

	written   atomic.Int64 // bytes written since the last refresh
	inFlight  atomic.Int64 // bytes of batches that are admitted but not answered
	unapplied atomic.Int64 // bytes of entries from leaders that are not applied yet
	refused   atomic.Int64 // room that the last refused batch needed
	lacking   atomic.Bool  // the last refresh found less than the reserve
}

// refreshAfter is the number of written bytes that triggers a refresh. The maintenance goroutine
// also refreshes at fixed intervals.
const refreshAfter = 4 << 20

// writeAmplification is the disk space that one byte of an in-flight batch may need: in the Raft
// log, in a segment (old and new row) and in the state.
const writeAmplification = 4

// New performs the first refresh, which removes the ballast if the disk is too full to open
// anything.
func New(fs vfs.FS, dir string, reserve uint64, peersFull func() bool, logger *slog.Logger, m *metrics.Metrics) *Space {
	s := &Space{fs: fs, dir: dir, reserve: int64(min(reserve, 1<<62)), peersFull: peersFull, logger: logger, metrics: m}
	s.ballast = newBallast(fs, dir, min(ballastBytes, s.reserve))
	s.Refresh()
	return s
}

// Refresh reads the free space from the file system.
func (s *Space) Refresh() {
	s.refreshing.Lock()
	defer s.refreshing.Unlock()
	counted := s.written.Load()
	usage, err := s.fs.GetDiskUsage(s.dir)
	if err != nil || usage == (vfs.DiskUsage{}) { // ramfs and some FUSE file systems have no size
		s.free.Store(-1)
		s.lacking.Store(false)
		return
	}
	free := int64(min(usage.AvailBytes, 1<<62))
	before := s.ballast.owed()
	if err := s.ballast.trim(free, min(ballastBytes, s.reserve*3/4), s.reserve); err != nil {
		s.logger.Debug("the ballast file cannot be kept", "error", err)
	}
	free += s.ballast.owed() - before
	if left, total := inodes(s.dir); total > 0 {
		free = limitByInodes(free, s.reserve, left, total)
	}
	s.free.Store(free)
	s.need.Store(s.reserve + s.ballast.owed())
	s.held.Store(s.ballast.bytes - s.ballast.owed())
	s.written.Add(-counted)
	s.metrics.Free.Set(float64(free))
	lacking := free < s.need.Load()
	if lacking != s.lacking.Swap(lacking) {
		s.logger.Warn("free disk space crossed the limit", "writes_refused", lacking, "free_bytes", free, "limit_bytes", s.need.Load())
		s.metrics.Full.Set(map[bool]float64{true: 1}[lacking])
	}
}

// reservedInodes is the equivalent of limits.min_free for inodes. One write to a table with 1,024
// partitions may create a directory and a file for each partition.
const reservedInodes = 4096

// limitByInodes returns the effective free space. If inodes are scarce, it is limited to the same
// fraction of the reserve as the fraction of reserved inodes that is left.
func limitByInodes(free, reserve int64, left, total uint64) int64 {
	reserved := min(reservedInodes, total/2)
	if left >= reserved {
		return free
	}
	return min(free, reserve/int64(reserved)*int64(left))
}

// Room returns how many bytes may still be written, without querying the file system.
func (s *Space) Room() int64 { return s.free.Load() - s.written.Load() - s.need.Load() }

// HasRoom reports whether the given number of bytes may still be written.
func (s *Space) HasRoom(bytes int64) bool { return s.free.Load() < 0 || s.Room() >= bytes }

// hasFree reports whether the given number of bytes is free or occupied by the ballast.
func (s *Space) hasFree(bytes int64) bool {
	free := s.free.Load()
	return free < 0 || free+s.held.Load()-s.written.Load() >= bytes
}

// Free returns the free bytes at the last refresh, or a negative number if they are unknown.
func (s *Space) Free() int64 { return s.free.Load() }

// Check returns the error with which a write would be refused now, or nil.
func (s *Space) Check() error { return s.refuse(s.free.Load() - s.written.Load()) }

// Scarce reports whether the disk is full, or still lacks the room for the last batch that was refused.
func (s *Space) Scarce() bool {
	if s.HasRoom(s.refused.Load()) {
		s.refused.Store(0)
	}
	return s.refused.Load() > 0 || s.Check() != nil
}

// FitsReplica reports whether a replica may be received. A small one may use the reserve, because it
// replaces this node's Raft log, which may be larger.
func (s *Space) FitsReplica(bytes int64) bool {
	return s.HasRoom(bytes) || bytes <= s.reserve/8 && s.hasFree(s.reserve/8*5+bytes)
}

// HasHalfReserve reports whether at least half of the reserve is free.
func (s *Space) HasHalfReserve() bool { return s.hasFree(s.reserve / 2) }

// IsExhausted reports whether less than half of the reserve is free, although the peers accept
// writes. The space of the ballast never counts, so that its removal does not change the result.
func (s *Space) IsExhausted() bool {
	return s.peersFull != nil && !s.peersFull() && !s.HasRoom(-s.reserve/2)
}

// ShouldYield reports whether this node is about to run out of space for writes that its peers accept.
func (s *Space) ShouldYield() bool { return !s.hasFree(s.reserve/4*3) && !s.arePeersFull() }

// canStore reports whether entries of the given size from another node leave half of the reserve
// free.
func (s *Space) canStore(bytes int64) bool {
	return s.hasFree(s.reserve/2 + writeAmplification*bytes + (writeAmplification-1)*s.unapplied.Load())
}

// arePeersFull calls Options.PeersFull, if it is set.
func (s *Space) arePeersFull() bool { return s.peersFull != nil && s.peersFull() }

// startRoom is the space needed to open the state and the Raft log. Pebble terminates the process
// if it runs out of space.
const startRoom = 4 << 20

// CheckStart returns an error if the disk is too full to open anything.
func (s *Space) CheckStart() error {
	if s.hasFree(min(startRoom, s.reserve/8)) {
		return nil
	}
	return problem.New(problem.DiskFull, "the disk of the data directory is too full to start: free about %d MiB, and inodes if it lacks them", ballastBytes>>20)
}

// Spare returns how many bytes may be written to free space: the room plus three eighths of the
// reserve.
func (s *Space) Spare() int64 {
	if s.free.Load() < 0 {
		return math.MaxInt64
	}
	spare := s.free.Load() - s.written.Load() - s.reserve/8*5
	if s.arePeersFull() { // data files are copied to them
		return min(spare, s.reserve/8*3)
	}
	return spare
}

// Full reports whether the disk lacks space for writes.
func (s *Space) Full() bool { return s.lacking.Load() || s.free.Load() >= 0 && s.Room() < 0 }

// checkpointRoom is the space needed for a checkpoint: the state's memtables, segment indexes and a
// snapshot record.
const checkpointRoom = 48 << 20

// LacksCheckpointRoom reports whether a checkpoint might not fit. A failed checkpoint stops the
// node, whereas a postponed one only lengthens the replay at the next start.
func (s *Space) LacksCheckpointRoom() bool {
	free := s.free.Load()
	return free >= 0 && free-s.written.Load() < min(checkpointRoom, s.reserve/2)
}

// Wrote records that n bytes were written to the disk.
func (s *Space) Wrote(n int64) {
	if s.written.Add(n) >= refreshAfter {
		s.Refresh()
	}
}

// Admit admits a batch of n bytes, or rejects it because the disk is nearly full. After a nil
// result, the caller must call Done. frees is ProposeOptions.FreesSpace.
func (s *Space) Admit(n int, frees bool) error {
	under := s.inFlight.Add(int64(n))
	free := s.free.Load() - s.written.Load() - writeAmplification*under
	if frees && free >= s.reserve/2 {
		return nil
	}
	err := s.refuse(free)
	if err != nil && frees {
		err = problem.New(problem.DiskFull, "less than half of limits.min_free is left on the disk of the data directory").NothingWritten().
			WithHint("enlarge the disk, remove other files from it, or restart the node with a lower limits.min_free")
	}
	if err != nil {
		s.Withdraw(n)
		s.refused.Store(writeAmplification * under)
	}
	return err
}

// Withdraw replaces Done for a batch that is rejected for lack of space after all.
func (s *Space) Withdraw(n int) {
	s.inFlight.Add(-int64(n))
	s.metrics.RefusedFull.Inc()
}

// Leaves is HasRoom for the time after the batches in flight are written.
func (s *Space) Leaves(bytes int64) bool {
	return s.HasRoom(bytes + writeAmplification*s.inFlight.Load())
}

// refuse returns the error for a write that would leave free bytes, or nil if it is allowed.
func (s *Space) refuse(free int64) error {
	if s.arePeersFull() {
		return problem.New(problem.DiskFull, "too few nodes have free space on their disks").NothingWritten().
			WithHint("free some space on them; writes go on by themselves then")
	}
	if s.free.Load() < 0 || !s.Full() && free >= s.need.Load() {
		return nil
	}
	return problem.New(problem.DiskFull, "the disk of the data directory is full").NothingWritten().
		WithHint("free some space or inodes in %s, lower a retention or drop a table; writes go on by themselves then", s.dir)
}

// Done records that an admitted batch of n bytes is no longer in flight.
func (s *Space) Done(n int) {
	s.inFlight.Add(-int64(n))
	s.Wrote(int64(n))
}

// ballastBytes is enough to start on a disk that has no other free space.
const ballastBytes = raftstore.StartupBytes

// ballast is a file that only takes space. When the disk is so full that the node could not even
// checkpoint, end in order or start again, it is removed; when there is room again it comes back.
// Writes must leave room for it while it is gone, or they would eat it up. Used under
// Space.refreshing.
type ballast struct {
	fs     vfs.FS
	path   string
	bytes  int64 // 0 where the file system cannot reserve space
	exists bool
}

func newBallast(fs vfs.FS, dir string, bytes int64) *ballast {
	b := &ballast{fs: fs, path: fs.PathJoin(dir, layout.BallastFile), bytes: bytes}
	_, err := fs.Stat(b.path)
	b.exists = err == nil
	return b
}

// owed is how much of the free space is the ballast's.
func (b *ballast) owed() int64 {
	if b.exists {
		return 0
	}
	return b.bytes
}

// trim removes the file when less than critical is free, and makes it when that leaves the whole
// reserve.
func (b *ballast) trim(free, critical, reserve int64) error {
	switch {
	case b.exists && free < critical:
		b.exists = false
		if err := fileio.RemoveFile(b.fs, b.path); err != nil {
			return fmt.Errorf("remove ballast: %w", err)
		}
	case !b.exists && b.bytes > 0 && free >= reserve+b.bytes:
		if err := b.make(); err != nil {
			b.bytes = 0
			return fmt.Errorf("make ballast: %w", err)
		}
		b.exists = true
	}
	return nil
}

// make reserves the space without writing it.
func (b *ballast) make() error {
	f, err := b.fs.Create(b.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	err = errors.Join(f.Preallocate(0, b.bytes), f.Close())
	if err != nil {
		return errors.Join(err, b.fs.Remove(b.path))
	}
	return nil
}
