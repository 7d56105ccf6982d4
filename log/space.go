package log

import (
	"log/slog"
	"math"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
)

// space prevents writes from filling the disk. dragonboat terminates the process when it cannot
// write, so writes are rejected while there is still room for Raft, checkpoints and an orderly
// shutdown. space counts the bytes in flight and those written since the last refresh, so it also
// detects a burst between two refreshes. It is safe for concurrent use.
type space struct {
	fs        vfs.FS
	dir       string
	reserve   int64       // bytes that writes leave free
	peersFull func() bool // Options.PeersFull
	ballast   *ballast
	logger    *slog.Logger
	metrics   *metrics

	refreshing sync.Mutex
	free       atomic.Int64 // at the last refresh; negative if the file system does not report it

	// bytes that must stay free: the reserve, plus the ballast while that file is absent
	need atomic.Int64

	held atomic.Int64 // bytes occupied by the ballast at the last refresh

	written   atomic.Int64 // bytes written since the last refresh
	inFlight  atomic.Int64 // bytes of batches that are admitted but not answered
	unapplied atomic.Int64 // bytes of entries from leaders that are not applied yet
	lacking   atomic.Bool  // the last refresh found less than the reserve
}

// refreshAfter is the number of written bytes that triggers a refresh. The maintenance goroutine
// also refreshes at fixed intervals.
const refreshAfter = 4 << 20

// writeAmplification is the disk space that one byte of an in-flight batch may need: in the Raft
// log, in a segment (old and new row) and in the state.
const writeAmplification = 4

// newSpace performs the first refresh, which removes the ballast if the disk is too full to open
// anything.
func newSpace(o *Options, m *metrics) *space {
	s := &space{fs: o.FS, dir: o.Dir, reserve: int64(min(o.MinFreeBytes, 1<<62)), peersFull: o.PeersFull, logger: o.Logger, metrics: m}
	s.ballast = newBallast(o.FS, o.Dir, min(ballastBytes, s.reserve))
	s.Refresh()
	return s
}

// Refresh reads the free space from the file system.
func (s *space) Refresh() {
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
	s.metrics.free.Set(float64(free))
	lacking := free < s.need.Load()
	if lacking != s.lacking.Swap(lacking) {
		s.logger.Warn("free disk space crossed the limit", "writes_refused", lacking, "free_bytes", free, "limit_bytes", s.need.Load())
		s.metrics.full.Set(map[bool]float64{true: 1}[lacking])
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

// room returns how many bytes may still be written, without querying the file system.
func (s *space) room() int64 { return s.free.Load() - s.written.Load() - s.need.Load() }

// HasRoom reports whether the given number of bytes may still be written.
func (s *space) HasRoom(bytes int64) bool { return s.free.Load() < 0 || s.room() >= bytes }

// hasFree reports whether the given number of bytes is free or occupied by the ballast.
func (s *space) hasFree(bytes int64) bool {
	free := s.free.Load()
	return free < 0 || free+s.held.Load()-s.written.Load() >= bytes
}

// canStore reports whether entries of the given size from another node leave half of the reserve
// free.
func (s *space) canStore(bytes int64) bool {
	return s.hasFree(s.reserve/2 + writeAmplification*bytes + (writeAmplification-1)*s.unapplied.Load())
}

// arePeersFull calls Options.PeersFull, if it is set.
func (s *space) arePeersFull() bool { return s.peersFull != nil && s.peersFull() }

// startRoom is the space needed to open the state and the Raft log. Pebble terminates the process
// if it runs out of space.
const startRoom = 4 << 20

// checkStart returns an error if the disk is too full to open anything.
func (s *space) checkStart() error {
	if s.hasFree(min(startRoom, s.reserve/8)) {
		return nil
	}
	return problem.New(problem.DiskFull, "the disk of the data directory is too full to start: free about %d MiB, and inodes if it lacks them", ballastBytes>>20)
}

// spare returns how many bytes may be written to free space: the room plus three eighths of the
// reserve.
func (s *space) spare() int64 {
	if s.free.Load() < 0 {
		return math.MaxInt64
	}
	spare := s.free.Load() - s.written.Load() - s.reserve/8*5
	if s.arePeersFull() { // data files are copied to them
		return min(spare, s.reserve/8*3)
	}
	return spare
}

// full reports whether the disk lacks space for writes.
func (s *space) full() bool { return s.lacking.Load() || s.free.Load() >= 0 && s.room() < 0 }

// checkpointRoom is the space needed for a checkpoint: the state's memtables, segment indexes and a
// snapshot record.
const checkpointRoom = 48 << 20

// lacksCheckpointRoom reports whether a checkpoint might not fit. A failed checkpoint stops the
// node, whereas a postponed one only lengthens the replay at the next start.
func (s *space) lacksCheckpointRoom() bool {
	free := s.free.Load()
	return free >= 0 && free-s.written.Load() < min(checkpointRoom, s.reserve/2)
}

// wrote records that n bytes were written to the disk.
func (s *space) wrote(n int64) {
	if s.written.Add(n) >= refreshAfter {
		s.Refresh()
	}
}

// admit admits a batch of n bytes, or rejects it because the disk is nearly full. After a nil
// result, the caller must call done. frees is ProposeOptions.FreesSpace.
func (s *space) admit(n int, frees bool) error {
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
		s.inFlight.Add(-int64(n))
		s.metrics.refusedFull.Inc()
	}
	return err
}

// refuse returns the error for a write that would leave free bytes, or nil if it is allowed.
func (s *space) refuse(free int64) error {
	if s.arePeersFull() {
		return problem.New(problem.DiskFull, "too few nodes have free space on their disks").NothingWritten().
			WithHint("free some space on them; writes go on by themselves then")
	}
	if s.free.Load() < 0 || !s.full() && free >= s.need.Load() {
		return nil
	}
	return errFull(s.dir)
}

func errFull(dir string) error {
	return problem.New(problem.DiskFull, "the disk of the data directory is full").NothingWritten().
		WithHint("free some space or inodes in %s, lower a retention or drop a table; writes go on by themselves then", dir)
}

// done records that an admitted batch of n bytes is no longer in flight.
func (s *space) done(n int) {
	s.inFlight.Add(-int64(n))
	s.wrote(int64(n))
}
