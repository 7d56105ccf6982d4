package spool

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/entry"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/metrics"
	"kalamlog.dev/kalam/log/internal/types"
)

// Spooler has the spools of a group. The proposer of a node without peers has it place and write the
// batches of an entry, the replica exchanges the stub for the entry again, and the maintenance removes
// what Raft's log refers to no more. Safe for concurrent use.
//
// A place is a guess that the batches of a partition are accepted as they come. After a wrong guess
// frames are written in the usual way, to a new segment, until the partition has earned another spool.
type Spooler struct {
	fs      vfs.FS
	dir     string
	limits  Limits
	packed  func(payload []byte) []types.Packed // Fold.Packed
	fail    func(error)                         // stops the node
	metrics *metrics.Metrics

	mu        sync.Mutex
	all       []*Spool
	next      Number
	filling   map[types.Partition]*Spool
	lately    map[types.Partition]int64 // bytes of large batches since Raft's log was compacted
	proposed  map[stubGap]Spooled       // by the first gap of the stub, until it is applied
	compacted types.Index               // Raft's log has nothing up to it
}

// Limits say when a spool is worth its sync, which comes before that of Raft's log.
type Limits struct {
	Large int   // bytes of a batch that is written ahead
	Earn  int64 // bytes of those with which a partition gets a spool, since that begins a segment
	Full  int64 // bytes of a spool
}

// LimitsOf returns the limits for a segment size.
func LimitsOf(segmentBytes int64) Limits {
	return Limits{Large: 192 << 10, Earn: segmentBytes / 16, Full: segmentBytes}
}

// proposedMost bounds the entries that are kept in memory for their stubs. There are more of them than
// senders only if those give up waiting.
const proposedMost = 16

// Spooled is a whole entry, and the places of its batches if they have any.
type Spooled struct {
	Entry  []byte
	Places []Place
	Mixed  bool // a payload has no place: the Fold may keep parts of it, so entry is not used again
}

// New returns the Spooler of dir. The caller must call Open next.
func New(fs vfs.FS, dir string, limits Limits, packed func([]byte) []types.Packed, fail func(error), m *metrics.Metrics) *Spooler {
	return &Spooler{
		fs: fs, dir: dir, limits: limits, packed: packed, fail: fail, metrics: m,
		filling: map[types.Partition]*Spool{}, lately: map[types.Partition]int64{}, proposed: map[stubGap]Spooled{},
	}
}

// Open makes the directory and finds the spools of earlier runs. Nothing is placed in them, and they stay
// until Replayed is called.
func (s *Spooler) Open() error {
	if err := s.fs.MkdirAll(s.dir, 0o755); err != nil {
		return fmt.Errorf("make spool folder: %w", err)
	}
	numbers, err := fileio.ListNumbers(s.fs, s.dir, 63)
	for _, n := range numbers {
		old := newSpool(s.fs, s.dir, Number(n))
		old.last = math.MaxUint64
		s.all, s.next = append(s.all, old), old.number+1
	}
	return errors.Join(err, durable.SyncDir(s.fs, s.fs.PathDir(s.dir)))
}

// Replayed records an index that follows all entries of earlier runs.
func (s *Spooler) Replayed(index types.Index) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sp := range s.all {
		sp.last = min(sp.last, index)
	}
}

// Place gives places to the batches in the payloads of an entry that is yet to be encoded. Entries must
// be placed in the order in which they are proposed. Small batches get places too, or there would be no
// room for them between the large ones.
func (s *Spooler) Place(payloads [][]byte) (e Spooled) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.proposed) >= proposedMost {
		return e
	}
	for start, payload := range entry.BatchStarts(payloads) {
		had := len(e.Places)
		if len(payload) >= s.limits.Large || len(s.filling) > 0 {
			e.Places = s.placeLocked(e.Places, start, payload)
		}
		e.Mixed = e.Mixed || len(e.Places) == had
	}
	return e
}

// placeLocked appends the places of the batches in a payload, which begins at a byte of its entry.
func (s *Spooler) placeLocked(places []Place, start int, payload []byte) []Place {
	for _, b := range s.packed(payload) {
		size := b.To - b.From
		if sp := s.spoolForLocked(b.Partition, size); sp != nil {
			places = append(places, Place{Spool: sp, Position: sp.size, at: start + b.From, size: size, Large: size >= s.limits.Large})
			sp.size += int64(HeaderRoom + size)
			sp.waiting++
		}
	}
	return places
}

// spoolForLocked returns the spool for the next batch of a partition, nil if it has none.
func (s *Spooler) spoolForLocked(id types.Partition, size int) *Spool {
	sp, large := s.filling[id], size >= s.limits.Large
	if sp != nil && sp.Missed.Load() {
		delete(s.filling, id)
		delete(s.lately, id)
		sp = nil
	}
	if large {
		s.lately[id] += int64(size)
	}
	if sp != nil && sp.size < s.limits.Full {
		return sp
	}
	if !large || sp == nil && s.lately[id] < s.limits.Earn {
		return nil
	}
	sp = newSpool(s.fs, s.dir, s.next)
	s.all, s.filling[id], s.next = append(s.all, sp), sp, s.next+1
	return sp
}

// Write makes the large batches of e durable in their spools, and returns what is to be proposed: the
// stub of e. The entry's memory is needed until that is applied, or withdrawn. If a spool cannot be
// written the node fails, and write returns the whole entry: the bundles after it wait for its turn.
func (s *Spooler) Write(e Spooled) []byte {
	gaps, to := make([]stubGap, len(e.Places)), make(map[*Spool]bool)
	for i := range e.Places {
		p := &e.Places[i]
		p.Batch = e.Entry[p.at : p.at+p.size]
		p.CRC = fileio.Checksum(0, p.Batch)
		gaps[i] = p.gap()
		if p.Large {
			to[p.Spool] = true
			s.metrics.Spooled.Add(float64(p.size))
		}
	}
	for sp := range to {
		if err := sp.write(e.Places); err != nil {
			s.fail(fmt.Errorf("write spool %s: %w", sp.Path, err))
			return e.Entry
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.proposed[gaps[0]] = e
	return appendStub(nil, e.Entry, gaps)
}

// Withdraw releases the places of an entry that was written but will never be applied.
func (s *Spooler) Withdraw(e Spooled) { s.take(e.Places[0].gap(), 0) }

// take returns the entry that this run has proposed with a gap, and notes its index.
func (s *Spooler) take(first stubGap, index types.Index) (Spooled, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, ok := s.proposed[first]
	delete(s.proposed, first)
	for _, p := range e.Places {
		p.Spool.waiting--
		p.Spool.last = max(p.Spool.last, index)
	}
	return e, ok
}

// Resolve returns the entry that is applied for what Raft has committed. That of an earlier run's stub
// is read from the spools, and has no places.
func (s *Spooler) Resolve(c entry.Committed) (Spooled, error) {
	if !isStub(c.Data) {
		return Spooled{Entry: c.Data}, nil
	}
	st, err := decodeStub(c.Data)
	if err != nil {
		return Spooled{}, err
	}
	if e, ok := s.take(st.gaps[0], c.Index); ok {
		return e, nil
	}
	whole := make([]byte, st.size())
	return Spooled{Entry: whole}, s.expand(whole, st)
}

// expand writes the entry that a stub stands for to dst, which has its size.
func (s *Spooler) expand(dst []byte, st stub) error {
	return st.expand(dst, func(batch []byte, g stubGap) error {
		return readSpooled(s.fs, spoolPath(s.fs, s.dir, g.spool), batch, g)
	})
}

// ExpandCommand implements raftstore.Group.Expand.
func (s *Spooler) ExpandCommand(command []byte, headroom int) ([]byte, error) {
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

// CompactedTo records that Raft's log has durably given up the entries up to an index. A partition that
// got no large batch since the last time loses its spool.
func (s *Spooler) CompactedTo(index types.Index) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.compacted = max(s.compacted, index)
	maps.DeleteFunc(s.filling, func(id types.Partition, _ *Spool) bool { return s.lately[id] == 0 })
	clear(s.lately)
}

// Remove removes the spools that the Raft log no longer refers to, until the budget is exhausted. A
// spool that cannot be removed remains until the next start.
func (s *Spooler) Remove(budget *fileio.RemovalBudget) error {
	for !budget.Exhausted() {
		sp := s.takeUnneeded()
		if sp == nil {
			return nil
		}
		info, err := s.fs.Stat(sp.Path)
		if err == nil {
			budget.Charge(info.Size())
			err = s.fs.Remove(sp.Path)
		}
		if err != nil && !oserror.IsNotExist(err) {
			return fmt.Errorf("remove spool: %w", err)
		}
	}
	return nil
}

// takeUnneeded returns nil if there is none. Nothing is placed any more in the one that it returns.
func (s *Spooler) takeUnneeded() *Spool {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.all, func(sp *Spool) bool { return sp.waiting == 0 && sp.last <= s.compacted })
	if i < 0 {
		return nil
	}
	sp := s.all[i]
	s.all = slices.Delete(s.all, i, i+1)
	maps.DeleteFunc(s.filling, func(_ types.Partition, filled *Spool) bool { return filled == sp })
	return sp
}

// Rotate ends the filling of all spools, and returns the number of the next one.
func (s *Spooler) Rotate() Number {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.filling)
	return s.next
}

// Erase removes unneeded spools, and reports whether all before a number are durably gone.
func (s *Spooler) Erase(before Number, c clock.Clock) (bool, error) {
	if err := s.Remove(fileio.NewRemovalBudget(c, fileio.RemovalTime)); err != nil {
		return false, err
	}
	numbers, err := fileio.ListNumbers(s.fs, s.dir, 63)
	if err != nil || len(numbers) > 0 && Number(slices.Min(numbers)) < before {
		return false, err
	}
	return true, durable.SyncDir(s.fs, s.dir)
}
