package pebble

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pebbledb "github.com/cockroachdb/pebble/v2"
)

// scheduler decides when Pebble runs compactions. It does what Pebble's own scheduler does, with two
// exceptions.
//
// It allows no compaction before the store is open. pebble.Open waits for compactions that have
// begun, which can take seconds if the process was killed under load.
//
// It also delays compactions while memtables are flushed in quick succession, as in a bulk load, unless
// the load looks up many keys. The load then has all processors, and one compaction replaces several.
// Compactions also wait while the Raft log may need the disk space that they would use.
type scheduler struct {
	db   pebbledb.DBForCompaction // set by Register
	full func() bool              // whether the disk lacks space
	wake chan struct{}            // has a token when a compaction may have become possible
	stop chan struct{}
	done sync.WaitGroup

	lookups atomic.Int64 // since the last flush
	urgent  atomic.Int32 // Erase and idleCompactor, whose compactions do not wait for writes to end

	// mu guards the fields below. The only method of db that is called while mu is held is
	// GetAllowedWithoutPermission, which takes no lock.
	mu sync.Mutex

	open    bool
	closed  bool
	flushes int  // memtables written since no compaction was waiting
	looks   int  // while compactions wait, since the last of the flushes
	refused bool // TrySchedule has returned false, and a compaction may be waiting
	running int
}

var (
	_ pebbledb.CompactionScheduler   = (*scheduler)(nil)
	_ pebbledb.CompactionGrantHandle = (*scheduler)(nil)
)

// lookAgain is the interval at which the scheduler tries again while a compaction waits. It has to
// try again because the number of compactions that may run can change without a notification. While
// none waits, the scheduler sleeps.
const lookAgain = 100 * time.Millisecond

const (
	// mostFlushes is how many memtables are written before compactions run in spite of more writes. A
	// lookup asks each of the files, and Pebble makes writes wait for compactions from 64 files on.
	mostFlushes = 32
	// manyLookups is the number of lookups per memtable above which compactions do not wait, because
	// the additional files would cost more than waiting saves.
	manyLookups = 20_000
	// quietLooks is after how many looks without another memtable the writes are over.
	quietLooks = int(3 * time.Second / lookAgain)
)

func newScheduler(full func() bool) *scheduler {
	return &scheduler{full: full, wake: make(chan struct{}, 1), stop: make(chan struct{})}
}

// begin allows compactions. It is called once the store is open.
func (s *scheduler) begin() {
	s.mu.Lock()
	s.open = true
	s.mu.Unlock()
	s.UpdateGetAllowedWithoutPermission()
}

// Register implements pebbledb.CompactionScheduler.
func (s *scheduler) Register(_ int, db pebbledb.DBForCompaction) {
	s.db = db
	s.done.Go(s.grant)
}

// Unregister implements pebbledb.CompactionScheduler.
func (s *scheduler) Unregister() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	close(s.stop)
	s.done.Wait()
}

// TrySchedule implements pebbledb.CompactionScheduler.
func (s *scheduler) TrySchedule() (bool, pebbledb.CompactionGrantHandle) {
	if s.admit() {
		return true, s
	}
	s.mu.Lock()
	s.refused = true
	s.mu.Unlock()
	s.UpdateGetAllowedWithoutPermission()
	return false, nil
}

// admit reports whether one more compaction may run, and counts it if so.
func (s *scheduler) admit() bool {
	full := s.full()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.open || s.closed || s.running >= s.db.GetAllowedWithoutPermission() {
		return false
	}
	if busy := s.flushes > 0 && s.looks < quietLooks && s.urgent.Load() == 0; (busy || full) && s.flushes < mostFlushes {
		return false
	}
	s.running++
	return true
}

// flushed notes that a memtable was written.
func (s *scheduler) flushed() {
	s.mu.Lock()
	s.flushes++
	if s.looks = 0; s.lookups.Swap(0) > manyLookups {
		s.looks = quietLooks
	}
	s.mu.Unlock()
}

// UpdateGetAllowedWithoutPermission implements pebbledb.CompactionScheduler.
func (s *scheduler) UpdateGetAllowedWithoutPermission() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// grant starts waiting compactions as soon as they may run. It returns when stop is closed.
func (s *scheduler) grant() {
	var again <-chan time.Time
	for {
		select {
		case <-s.stop:
			return
		case <-s.wake:
		case <-again:
			s.look()
		}
		for s.grantOne() {
		}
		again = nil
		if s.waits() {
			again = time.After(lookAgain)
		}
	}
}

func (s *scheduler) look() {
	s.mu.Lock()
	s.looks++
	s.mu.Unlock()
}

// waits reports whether a compaction may be waiting.
func (s *scheduler) waits() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.refused
}

func (s *scheduler) grantOne() bool {
	if !s.admit() {
		return false
	}
	waiting, _ := s.db.GetWaitingCompaction()
	if waiting && s.schedule() {
		return true
	}
	s.mu.Lock()
	s.running--
	if !waiting {
		s.flushes = 0
	}
	s.refused = waiting // if TrySchedule has returned false meanwhile, it has also filled wake
	s.mu.Unlock()
	return false
}

// schedule starts the waiting compaction. If that belongs to a call of Compact that was cancelled
// meanwhile, Pebble 2.1 discards it, releases its locks and panics. The store remains usable.
func (s *scheduler) schedule() bool {
	defer func() {
		if r := recover(); r != nil && !strings.Contains(fmt.Sprint(r), "did not find manual compaction") {
			panic(r)
		}
	}()
	return s.db.Schedule(s)
}

// Done implements pebbledb.CompactionGrantHandle.
func (s *scheduler) Done() {
	s.mu.Lock()
	s.running--
	s.mu.Unlock()
	s.UpdateGetAllowedWithoutPermission()
}

// Started implements pebbledb.CompactionGrantHandle.
func (s *scheduler) Started() {}

// MeasureCPU implements pebbledb.CompactionGrantHandle.
func (s *scheduler) MeasureCPU(pebbledb.CompactionGoroutineKind) {}

// CumulativeStats implements pebbledb.CompactionGrantHandle.
func (s *scheduler) CumulativeStats(pebbledb.CompactionGrantHandleStats) {}
