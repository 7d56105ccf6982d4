package log

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
)

// spooler has the spools of a group. The proposer of a node without peers has it place and write the
// batches of an entry, the replica exchanges the stub for the entry again, and the maintenance removes
// what Raft's log refers to no more. Safe for concurrent use.
//
// A place is a guess that the batches of a partition are accepted as they come. After a wrong guess
// frames are written in the usual way, to a new segment, until the partition has earned another spool.
type spooler struct {
	fs      vfs.FS
	dir     string
	limits  spoolLimits
	packed  func(payload []byte) []Packed // Fold.Packed
	failure *failure
	metrics *metrics

	mu        sync.Mutex
	all       []*spool
	next      spoolNumber
	filling   map[Partition]*spool
	lately    map[Partition]int64 // bytes of large batches since Raft's log was compacted
	proposed  map[stubGap]spooled // by the first gap of the stub, until it is applied
	compacted Index               // Raft's log has nothing up to it
}

// spoolLimits say when a spool is worth its sync, which comes before that of Raft's log.
type spoolLimits struct {
	large int   // bytes of a batch that is written ahead
	earn  int64 // bytes of those with which a partition gets a spool, since that begins a segment
	full  int64 // bytes of a spool
}

func spoolLimitsOf(segmentBytes int64) spoolLimits {
	return spoolLimits{large: 192 << 10, earn: segmentBytes / 16, full: segmentBytes}
}

// proposedMost bounds the entries that are kept in memory for their stubs. There are more of them than
// senders only if those give up waiting.
const proposedMost = 16

// spooled is a whole entry, and the places of its batches if they have any.
type spooled struct {
	entry  []byte
	places []place
	mixed  bool // a payload has no place: the Fold may keep parts of it, so entry is not used again
}

// open makes the folder and finds the spools of earlier runs. Nothing is placed in them, and they stay
// until replayed is called.
func (s *spooler) open() error {
	s.filling, s.lately, s.proposed = make(map[Partition]*spool), make(map[Partition]int64), make(map[stubGap]spooled)
	if err := s.fs.MkdirAll(s.dir, 0o755); err != nil {
		return fmt.Errorf("make spool folder: %w", err)
	}
	numbers, err := listNumbers(s.fs, s.dir, 63)
	for _, n := range numbers {
		old := newSpool(s.fs, s.dir, spoolNumber(n))
		old.last = math.MaxUint64
		s.all, s.next = append(s.all, old), old.number+1
	}
	return errors.Join(err, durable.SyncDir(s.fs, s.fs.PathDir(s.dir)))
}

// replayed is told an index behind all entries of earlier runs.
func (s *spooler) replayed(index Index) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sp := range s.all {
		sp.last = min(sp.last, index)
	}
}

// place gives places to the batches in the payloads of an entry that is yet to be encoded. Entries must
// be placed in the order in which they are proposed. Small batches get places too, or there would be no
// room for them between the large ones.
func (s *spooler) place(payloads [][]byte) (e spooled) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.proposed) >= proposedMost {
		return e
	}
	for start, payload := range batchStarts(payloads) {
		had := len(e.places)
		if len(payload) >= s.limits.large || len(s.filling) > 0 {
			e.places = s.placeLocked(e.places, start, payload)
		}
		e.mixed = e.mixed || len(e.places) == had
	}
	return e
}

// placeLocked appends the places of the batches in a payload, which begins at a byte of its entry.
func (s *spooler) placeLocked(places []place, start int, payload []byte) []place {
	for _, b := range s.packed(payload) {
		size := b.To - b.From
		if sp := s.spoolForLocked(b.Partition, size); sp != nil {
			places = append(places, place{spool: sp, position: sp.size, at: start + b.From, size: size, large: size >= s.limits.large})
			sp.size += int64(frameHeaderSize + size)
			sp.waiting++
		}
	}
	return places
}

// spoolForLocked returns the spool for the next batch of a partition, nil if it has none.
func (s *spooler) spoolForLocked(id Partition, size int) *spool {
	sp, large := s.filling[id], size >= s.limits.large
	if sp != nil && sp.missed.Load() {
		delete(s.filling, id)
		delete(s.lately, id)
		sp = nil
	}
	if large {
		s.lately[id] += int64(size)
	}
	if sp != nil && sp.size < s.limits.full {
		return sp
	}
	if !large || sp == nil && s.lately[id] < s.limits.earn {
		return nil
	}
	sp = newSpool(s.fs, s.dir, s.next)
	s.all, s.filling[id], s.next = append(s.all, sp), sp, s.next+1
	return sp
}

// write makes the large batches of e durable in their spools, and returns what is to be proposed: the
// stub of e. The entry's memory is needed until that is applied, or withdrawn. If a spool cannot be
// written the node fails, and write returns the whole entry: the bundles behind it wait for its turn.
func (s *spooler) write(e spooled) []byte {
	gaps, to := make([]stubGap, len(e.places)), make(map[*spool]bool)
	for i := range e.places {
		p := &e.places[i]
		p.batch = e.entry[p.at : p.at+p.size]
		p.crc = checksum(0, p.batch)
		if gaps[i] = p.gap(); p.large {
			to[p.spool] = true
			s.metrics.spooled.Add(float64(p.size))
		}
	}
	for sp := range to {
		if err := sp.write(e.places); err != nil {
			s.failure.fail(fmt.Errorf("write spool %s: %w", sp.path, err))
			return e.entry
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.proposed[gaps[0]] = e
	return appendStub(nil, e.entry, gaps)
}

// withdraw is told of an entry that was written and will surely not be applied.
func (s *spooler) withdraw(e spooled) { s.take(e.places[0].gap(), 0) }

// take returns the entry that this run has proposed with a gap, and notes its index.
func (s *spooler) take(first stubGap, index Index) (spooled, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, ok := s.proposed[first]
	delete(s.proposed, first)
	for _, p := range e.places {
		p.spool.waiting--
		p.spool.last = max(p.spool.last, index)
	}
	return e, ok
}

// resolve returns the entry that is applied for what Raft has committed. That of an earlier run's stub
// is read from the spools, and has no places.
func (s *spooler) resolve(c committed) (spooled, error) {
	if !isStub(c.data) {
		return spooled{entry: c.data}, nil
	}
	st, err := decodeStub(c.data)
	if err != nil {
		return spooled{}, err
	}
	if e, ok := s.take(st.gaps[0], c.index); ok {
		return e, nil
	}
	entry := make([]byte, st.size())
	return spooled{entry: entry}, s.expand(entry, st)
}

// expand writes the entry that a stub stands for to dst, which has its size.
func (s *spooler) expand(dst []byte, st stub) error {
	return st.expand(dst, func(batch []byte, g stubGap) error {
		return readSpooled(s.fs, spoolPath(s.fs, s.dir, g.spool), batch, g)
	})
}

// expandCommand implements raftstore.Group.Expand.
func (s *spooler) expandCommand(command []byte, headroom int) ([]byte, error) {
	if !isStub(command) {
		return nil, nil
	}
	st, err := decodeStub(command)
	if err != nil {
		return nil, err
	}
	whole := make([]byte, headroom+st.size())
	return whole, s.expand(whole[headroom:], st)
}

// compactedTo is told that Raft's log has durably given up the entries up to an index. A partition that
// got no large batch since the last time loses its spool.
func (s *spooler) compactedTo(index Index) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.compacted = max(s.compacted, index)
	maps.DeleteFunc(s.filling, func(id Partition, _ *spool) bool { return s.lately[id] == 0 })
	clear(s.lately)
}

// remove removes the spools that the Raft log no longer refers to, until the budget is exhausted. A
// spool that cannot be removed remains until the next start.
func (s *spooler) remove(budget *removalBudget) error {
	for !budget.exhausted() {
		sp := s.takeUnneeded()
		if sp == nil {
			return nil
		}
		info, err := s.fs.Stat(sp.path)
		if err == nil {
			budget.charge(info.Size())
			err = s.fs.Remove(sp.path)
		}
		if err != nil && !oserror.IsNotExist(err) {
			return fmt.Errorf("remove spool: %w", err)
		}
	}
	return nil
}

// takeUnneeded returns nil if there is none. Nothing is placed any more in the one that it returns.
func (s *spooler) takeUnneeded() *spool {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.all, func(sp *spool) bool { return sp.waiting == 0 && sp.last <= s.compacted })
	if i < 0 {
		return nil
	}
	sp := s.all[i]
	s.all = slices.Delete(s.all, i, i+1)
	maps.DeleteFunc(s.filling, func(_ Partition, filled *spool) bool { return filled == sp })
	return sp
}
