package log

import (
	"fmt"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/errors/oserror"
)

// partition owns the segments of one (table, partition). Its files are looked at on first use. One
// goroutine appends, any number read.
type partition struct {
	store *store
	table *table
	id    Partition
	seed  uint32
	dir   string

	end atomic.Uint64 // first offset that readers must not read yet

	// readers must not read what lies before it; stored under mu
	start atomic.Pointer[Start]

	grown      signal        // end moved, or the partition is gone
	generation atomic.Uint64 // raised when segments were replaced

	// mu guards loaded, segments, newest and the index of the last segment. It is held across reads
	// of the disk only while the partition is loaded.
	mu sync.RWMutex

	loaded bool

	// ascending; all but the last are sealed, and the last may be; the first may lie before start
	segments []*segment

	newest indexEntry // of the last frame written; zero if unknown

	next Offset // behind the last frame written; the appender's

	// files from behind the last checkpoint, which the appender removes before it writes; the last
	// first
	stale []Offset
}

// load lists the partition's files on the first call. It changes no file, because the first caller
// may be a reader. The caller has entered store.replacing or is the goroutine that applies entries.
func (p *partition) load() error {
	p.mu.RLock()
	loaded := p.loaded
	p.mu.RUnlock()
	if loaded {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.loaded {
		return nil
	}
	segments, stale, err := p.recover(Offset(p.end.Load()))
	if err != nil {
		return fmt.Errorf("open partition %d of table %d: %w", p.id.ID, p.id.Table, err)
	}
	p.segments, p.stale, p.next, p.loaded = segments, stale, Offset(p.end.Load()), true
	return nil
}

// recover returns the segments before end, and which files lie behind it.
func (p *partition) recover(end Offset) ([]*segment, []Offset, error) {
	bases, err := p.listSegments()
	if err != nil {
		return nil, nil, err
	}
	plan, err := planTail(bases, p.start.Load().Offset, end)
	if err != nil {
		return nil, nil, &CorruptionError{Path: p.dir, Err: fmt.Errorf("%w; %s", err, lostFileAdvice)}
	}
	var segments []*segment
	for i, base := range plan.keep {
		limit := end
		if i+1 < len(plan.keep) {
			limit = plan.keep[i+1]
		}
		segments = append(segments, newSegment(p, base, limit))
	}
	if end == p.start.Load().Offset {
		// all of them are to go, and a power loss may have brought some of them back without others
		return segments, plan.remove, nil
	}
	return segments, plan.remove, p.recoverTail(segments[len(segments)-1], end)
}

// recoverTail checks the last segment and opens it for appending if it ends at end.
func (p *partition) recoverTail(s *segment, end Offset) error {
	f, err := p.store.files.acquire(s)
	if err != nil {
		return err
	}
	defer p.store.files.release(f)
	x, position, err := s.loadIndex(f, end)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	p.newest = x.last
	// Where the start lies within a segment, the next one begins at the next frame: see startAt.
	if continues(info.Size(), position) && s.base >= p.start.Load().Offset {
		p.store.files.forget(s) // it was opened for reading
		s.index, s.size = x, position
		s.bytes.Store(position)
		s.limit.Store(0)
	}
	return nil
}

func (p *partition) listSegments() ([]Offset, error) {
	names, err := p.store.fs.List(p.dir)
	if oserror.IsNotExist(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list segments: %w", err)
	}
	var bases []Offset
	for _, name := range names {
		if base, ok := parseSegmentName(name); ok {
			bases = append(bases, base)
		}
	}
	return bases, nil
}

// removeStale removes the files from behind the last checkpoint: what they hold is written again.
// It comes before the first write, and is durable with the next checkpoint, or a restart would take
// them for part of the log.
func (p *partition) removeStale() error {
	for len(p.stale) > 0 {
		if err := p.removeSegment(newSegment(p, p.stale[0], p.stale[0])); err != nil {
			return err
		}
		p.store.markFolders(p.dir)
		p.stale = p.stale[1:]
	}
	return nil
}

// removeSegment removes the files of s, the index first: it must not outlive the segment that it
// describes.
func (p *partition) removeSegment(s *segment) error {
	if err := p.store.fs.Remove(s.indexPath()); err != nil && !oserror.IsNotExist(err) {
		return fmt.Errorf("remove index: %w", err)
	}
	if err := p.store.fs.Remove(s.path); err != nil && !oserror.IsNotExist(err) {
		return fmt.Errorf("remove segment: %w", err)
	}
	return nil
}

// append writes frames, whose bytes are buf, behind the last. Readers see them once end moves. An
// error leaves the partition unusable for further appends.
func (p *partition) append(buf []byte, frames []frame) error {
	s, err := p.appendable()
	if err != nil {
		return err
	}
	return p.write(s, buf, frames)
}

// appendAt is append for the frame of a batch that has a place. It reports false, and writes nothing, if
// the partition does not go on there.
func (p *partition) appendAt(at *place, f frame) (fits bool, err error) {
	if err := p.removeStale(); err != nil {
		return false, err
	}
	if at.position == 0 && p.begin(at.spool) != nil {
		return false, nil //nolint:nilerr // a file system without hard links takes the frame in the usual way
	}
	s := p.active()
	if s == nil || s.spool != at.spool || s.size != at.position {
		return false, nil
	}
	buf := headerOf(f, p.seed, at.crc)
	if !at.large {
		buf = append(buf, at.batch...)
	}
	return true, p.write(s, buf, []frame{f})
}

// write writes buf at the end of s, which has the frames from then on. A spool may have had the rest of
// their bytes before.
func (p *partition) write(s *segment, buf []byte, frames []frame) error {
	if err := p.store.relieve(); err != nil {
		return err
	}
	f, err := p.store.files.acquire(s)
	if err != nil {
		return err
	}
	defer p.store.files.release(f)
	if _, err := f.WriteAt(buf, s.size); err != nil {
		return fmt.Errorf("append to segment: %w", err)
	}
	p.store.markDirty(s)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, fr := range frames {
		s.index.add(fr, s.size)
		s.size += fr.size
		p.next = fr.end()
	}
	p.newest = s.index.last
	if s.spool == nil { // else the next large batch syncs it
		s.writeBehind(f, frames[len(frames)-1].timestamp)
	}
	return nil
}

// appendable returns the segment that the next frame without a place goes to. That is never a spool,
// which may have batches of Raft's log behind its end.
func (p *partition) appendable() (*segment, error) {
	if err := p.removeStale(); err != nil {
		return nil, err
	}
	if s := p.active(); s != nil && s.spool == nil && s.size < p.store.segmentBytes {
		return s, nil
	}
	if err := p.begin(nil); err != nil {
		return nil, err
	}
	return p.last(), nil
}

// begin seals the segment that is appended to and adds another: an empty one, or a spool.
func (p *partition) begin(from *spool) error {
	s := newSegment(p, p.next, 0)
	s.spool = from
	if err := p.store.createSegment(s); err != nil {
		return fmt.Errorf("create segment: %w", err)
	}
	if before := p.active(); before != nil {
		p.seal(before)
	}
	s.index = &sparseIndex{}
	s.bytes.Store(0)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.segments = append(p.segments, s)
	return nil
}

// active returns the segment that is appended to, nil if all are sealed.
func (p *partition) active() *segment {
	if s := p.last(); s != nil && s.limit.Load() == 0 {
		return s
	}
	return nil
}

// last returns the last segment, nil if there is none.
func (p *partition) last() *segment {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if n := len(p.segments); n > 0 {
		return p.segments[n-1]
	}
	return nil
}

// seal ends s at the next offset.
func (p *partition) seal(s *segment) {
	_ = s.saveIndex(s.index) // one that cannot be saved is made again from the segment
	p.mu.Lock()
	defer p.mu.Unlock()
	s.bytes.Store(s.size)
	s.index = nil
	s.limit.Store(uint64(p.next))
}

// saveIndex writes what the index file of the segment appended to lacks.
func (p *partition) saveIndex() error {
	s := p.last()
	if s == nil {
		return nil
	}
	p.mu.RLock()
	x := s.index
	p.mu.RUnlock()
	if x == nil {
		return nil
	}
	return s.saveIndex(x)
}

// publish lets readers see everything appended.
func (p *partition) publish() {
	if s := p.active(); s != nil {
		s.bytes.Store(s.size)
	}
	n := uint64(p.next) - p.end.Load()
	p.end.Store(uint64(p.next))
	p.table.written.Add(n)
	p.store.written.Add(n)
	p.grown.broadcast()
}

// reopen forgets the files, which a snapshot has replaced, and sets the new bounds.
func (p *partition) reopen(start Start, end Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.segments {
		p.store.files.forget(s)
	}
	p.segments, p.stale, p.loaded, p.newest = nil, nil, false, indexEntry{}
	p.start.Store(&start)
	p.end.Store(uint64(end))
	p.generation.Add(1)
}

// segmentOf returns the segment that holds offset, or nil.
func (p *partition) segmentOf(offset Offset) *segment {
	p.mu.RLock()
	defer p.mu.RUnlock()
	i := sort.Search(len(p.segments), func(i int) bool { return p.segments[i].base > offset })
	if i == 0 {
		return nil
	}
	return p.segments[i-1]
}

// first returns the offset and timestamp of the first kept change before end for which before
// returns false, or end if there is none. before must be true for the first frames of the partition
// and false for all that follow.
func (p *partition) first(end Offset, before func(Index, int64) bool) (Offset, int64, error) {
	defer p.store.replacing.leave()
	if !p.store.replacing.enter() {
		return 0, 0, errInstalling()
	}
	if err := p.load(); err != nil {
		return 0, 0, err
	}
	for {
		start := p.start.Load()
		offset, timestamp, err := p.firstFrom(start.Offset, end, before)
		if err == nil || p.start.Load() == start { // else the files may have gone meanwhile
			return offset, timestamp, err
		}
	}
}

func (p *partition) firstFrom(start, end Offset, before func(Index, int64) bool) (Offset, int64, error) {
	p.mu.RLock()
	newest := p.newest
	p.mu.RUnlock()
	if newest.index > 0 && newest.offset < end && before(newest.index, newest.timestamp) {
		return max(end, start), 0, nil // without reading the last frame, which may be large
	}
	at, err := p.lastIndexed(start, end, before)
	if err != nil {
		return 0, 0, err
	}
	r := newReader(p, max(at, start), scanChunk)
	for {
		f, ok, err := r.next(end)
		if err != nil || !ok {
			return max(end, start), 0, err
		}
		if !before(f.index, f.timestamp) {
			return max(f.base, start), f.timestamp, nil
		}
	}
}

// lastIndexed returns the offset of the last indexed frame, of the segments from start on, for
// which before holds, or the first one's.
func (p *partition) lastIndexed(start, end Offset, before func(Index, int64) bool) (Offset, error) {
	p.mu.RLock()
	segments := p.segments[p.firstKeptLocked(start):]
	p.mu.RUnlock()
	var failed error
	entries := func(i int) []indexEntry {
		e, err := p.indexOf(segments[i])
		if err != nil {
			failed = err
		}
		return e
	}
	// The first segment that starts at or behind the goal; the goal is in the one before, or starts
	// this one.
	i := sort.Search(len(segments), func(i int) bool {
		if segments[i].base >= end || failed != nil {
			return true
		}
		e := entries(i)
		return len(e) == 0 || !before(e[0].index, e[0].timestamp)
	})
	if failed != nil || len(segments) == 0 {
		return 0, failed
	}
	e := entries(max(i-1, 0))
	if failed != nil || len(e) == 0 {
		return segments[0].base, failed
	}
	return lastBefore(e, func(e indexEntry) bool { return e.offset < end && before(e.index, e.timestamp) }).offset, nil
}

func (p *partition) indexOf(s *segment) ([]indexEntry, error) {
	f, err := p.store.files.acquire(s)
	if err != nil {
		return nil, err
	}
	defer p.store.files.release(f)
	return s.entries(f)
}
