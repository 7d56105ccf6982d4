package log

import (
	"log/slog"
	"math"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
)

// space keeps writes from filling the disk: dragonboat ends the process when it cannot write, so
// they are refused while there is still room for what goes on without them (Raft, checkpoints, a
// shutdown in order). It counts what was written since it last asked the file system, and what is
// under way, so a burst between two looks is seen too. Safe for concurrent use.
type space struct {
	fs      vfs.FS
	dir     string
	reserve int64       // bytes that writes leave free
	others  func() bool // Options.PeersFull
	ballast *ballast
	logger  *slog.Logger
	metrics *metrics

	looking sync.Mutex
	free    atomic.Int64 // at the last look; negative: the file system does not tell

	// what must stay free of it: the reserve, and the ballast while it is gone
	need atomic.Int64

	held atomic.Int64 // by the ballast, at the last look

	written   atomic.Int64 // since then
	underWay  atomic.Int64 // bytes of batches admitted and not answered yet
	unapplied atomic.Int64 // bytes of entries taken from leaders and not applied yet
	lacking   atomic.Bool  // whether the last look found less than the reserve
}

// lookAfter is how many bytes are written before the free space is looked at again. The maintenance
// looks at fixed intervals besides.
const lookAfter = 4 << 20

// spread is how many bytes a batch of one byte may take on the disk while it is under way: in the
// Raft log, in a segment (old and new row) and in the state.
const spread = 4

// newSpace looks for the first time, and gives up the ballast of a disk that is too full to open
// anything on it.
func newSpace(o *Options, m *metrics) *space {
	s := &space{fs: o.FS, dir: o.Dir, reserve: int64(min(o.MinFreeBytes, 1<<62)), others: o.PeersFull, logger: o.Logger, metrics: m}
	s.ballast = newBallast(o.FS, o.Dir, min(ballastBytes, s.reserve))
	s.look()
	return s
}

// look asks the file system.
func (s *space) look() {
	s.looking.Lock()
	defer s.looking.Unlock()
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

// reservedInodes are to inodes what limits.min_free is to bytes. One write to a table of 1,024
// partitions may create a directory and a file for each.
const reservedInodes = 4096

// limitByInodes returns the free bytes that count. If inodes are short, that is at most the same
// share of the reserve as is left of the reserved inodes.
func limitByInodes(free, reserve int64, left, total uint64) int64 {
	reserved := min(reservedInodes, total/2)
	if left >= reserved {
		return free
	}
	return min(free, reserve/int64(reserved)*int64(left))
}

// room returns how many bytes may still be written, from what is known without asking the file
// system.
func (s *space) room() int64 { return s.free.Load() - s.written.Load() - s.need.Load() }

// has reports whether so many bytes may still be written.
func (s *space) has(bytes int64) bool { return s.free.Load() < 0 || s.room() >= bytes }

// keeps reports whether so many bytes are free or held by the ballast.
func (s *space) keeps(bytes int64) bool {
	free := s.free.Load()
	return free < 0 || free+s.held.Load()-s.written.Load() >= bytes
}

// stores reports whether entries of so many bytes from another node leave half of the reserve.
func (s *space) stores(bytes int64) bool {
	return s.keeps(s.reserve/2 + spread*bytes + (spread-1)*s.unapplied.Load())
}

// othersFull is Options.PeersFull.
func (s *space) othersFull() bool { return s.others != nil && s.others() }

// startRoom is enough to open the state and the Raft log. Pebble ends the process if it cannot.
const startRoom = 4 << 20

// checkStart returns an error if the disk is too full to open anything.
func (s *space) checkStart() error {
	if s.keeps(min(startRoom, s.reserve/8)) {
		return nil
	}
	return problem.New(problem.DiskFull, "the disk of the data directory is too full to start: free about %d MiB, and inodes if it lacks them", ballastBytes>>20)
}

// spare returns how many bytes may be written of the room and three eighths of the reserve.
func (s *space) spare() int64 {
	if s.free.Load() < 0 {
		return math.MaxInt64
	}
	spare := s.free.Load() - s.written.Load() - s.reserve/8*5
	if s.othersFull() { // data files are copied to them
		return min(spare, s.reserve/8*3)
	}
	return spare
}

// full reports whether the disk lacks space for writes.
func (s *space) full() bool { return s.lacking.Load() || s.free.Load() >= 0 && s.room() < 0 }

// checkpointRoom is enough for a checkpoint: the memtables of the state, indexes of segments, a
// snapshot's note.
const checkpointRoom = 48 << 20

// cramped reports whether a checkpoint might not fit. One that fails ends the node; one that is put
// off only makes the next start replay more.
func (s *space) cramped() bool {
	free := s.free.Load()
	return free >= 0 && free-s.written.Load() < min(checkpointRoom, s.reserve/2)
}

// wrote counts bytes that have gone to the disk.
func (s *space) wrote(n int64) {
	if s.written.Add(n) >= lookAfter {
		s.look()
	}
}

// admit lets a batch of n bytes in, which done must follow, or refuses it because the disk is
// nearly full. frees is ProposeOptions.FreesSpace.
func (s *space) admit(n int, frees bool) error {
	under := s.underWay.Add(int64(n))
	free := s.free.Load() - s.written.Load() - spread*under
	if frees && free >= s.reserve/2 {
		return nil
	}
	err := s.refuse(free)
	if err != nil && frees {
		err = problem.New(problem.DiskFull, "less than half of limits.min_free is left on the disk of the data directory; nothing was written").
			WithHint("enlarge the disk, remove other files from it, or restart the node with a lower limits.min_free")
	}
	if err != nil {
		s.underWay.Add(-int64(n))
		s.metrics.refusedFull.Inc()
	}
	return err
}

// refuse says why a write is refused that leaves free bytes, or nil.
func (s *space) refuse(free int64) error {
	if s.othersFull() {
		return problem.New(problem.DiskFull, "too few nodes have free space on their disks; nothing was written").
			WithHint("free some space on them; writes go on by themselves then")
	}
	if s.free.Load() < 0 || !s.full() && free >= s.need.Load() {
		return nil
	}
	return errFull(s.dir)
}

func errFull(dir string) error {
	return problem.New(problem.DiskFull, "the disk of the data directory is full; nothing was written").
		WithHint("free some space or inodes in %s, lower a retention or drop a table; writes go on by themselves then", dir)
}

// done ends what admit began.
func (s *space) done(n int) {
	s.underWay.Add(-int64(n))
	s.wrote(int64(n))
}
