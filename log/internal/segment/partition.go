package segment

import (
	"fmt"
	"sort"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/cockroachdb/errors/oserror"

	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/spool"
	"kalamlog.dev/kalam/log/internal/types"
)

// Partition owns the segments of one (table, partition). Its files are looked at on first use. One
// goroutine appends, any number read.
type Partition struct {
	store *Store
	table *table
	id    types.Partition
	seed  uint32
	dir   string

	end atomic.Uint64 // first offset that readers must not read yet

	// readers must not read what lies before it; stored under mu
	start atomic.Pointer[types.Start]

	grown      signal        // end moved, or the partition is gone
	generation atomic.Uint64 // raised when segments were replaced

	refers    atomic.Bool // a reader has found a reference to a batch, so the frames are small
	remainder atomic.Pointer[weak.Pointer[remainder]]

	searches [recentSearches]atomic.Pointer[search] // see firstAfter

	// mu guards loaded, segments, newest and the index of the last segment. It is held across reads
	// of the disk only while the partition is loaded.
	mu sync.RWMutex

	loaded bool

	// ascending; all but the last are sealed, and the last may be; the first may lie before start
	segments []*segment

	newest indexEntry // of the last frame written; zero if unknown

	next types.Offset // after the last frame written; the appender's

	// files from after the last checkpoint, which the appender removes before it writes; the last
	// first
	stale []types.Offset
}

// Start returns where the partition begins for readers.
func (p *Partition) Start() types.Start { return *p.start.Load() }

// End returns the offset after the last readable change.
func (p *Partition) End() types.Offset { return types.Offset(p.end.Load()) }

// Load lists the partition's files on the first call. It changes no file, because the first caller
// may be a reader. The caller has entered store.replacing or is the goroutine that applies entries.
func (p *Partition) Load() error {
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
	segments, stale, err := p.recover(p.End())
	if err != nil {
		return fmt.Errorf("open partition %d of table %d: %w", p.id.ID, p.id.Table, err)
	}
	p.segments, p.stale, p.next, p.loaded = segments, stale, p.End(), true
	return nil
}

// recover returns the segments before end, and which files lie after it.
func (p *Partition) recover(end types.Offset) ([]*segment, []types.Offset, error) {
	bases, err := p.listSegments()
	if err != nil {
		return nil, nil, err
	}
	plan, err := planTail(bases, p.Start().Offset, end)
	if err != nil {
		return nil, nil, &fileio.CorruptionError{Path: p.dir, Err: fmt.Errorf("%w; %s", err, fileio.LostFileAdvice)}
	}
	var segments []*segment
	for i, base := range plan.keep {
		limit := end
		if i+1 < len(plan.keep) {
			limit = plan.keep[i+1]
		}
		segments = append(segments, newSegment(p, base, limit))
	}
	if end == p.Start().Offset {
		// all of them are to go, and a power loss may have brought some of them back without others
		return segments, plan.remove, nil
	}
	return segments, plan.remove, p.recoverTail(segments[len(segments)-1], end)
}

// recoverTail checks the last segment and opens it for appending if it ends at end.
func (p *Partition) recoverTail(s *segment, end types.Offset) error {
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
	if continues(info.Size(), position) && s.base >= p.Start().Offset {
		p.store.files.forget(s) // it was opened for reading
		s.index, s.size = x, position
		s.bytes.Store(position)
		s.limit.Store(0)
	}
	return nil
}

func (p *Partition) listSegments() ([]types.Offset, error) {
	names, err := p.store.fs.List(p.dir)
	if oserror.IsNotExist(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list segments: %w", err)
	}
	var bases []types.Offset
	for _, name := range names {
		if base, ok := parseSegmentName(name); ok {
			bases = append(bases, base)
		}
	}
	return bases, nil
}

// removeStale removes the files from after the last checkpoint: what they hold is written again.
// It comes before the first write, and is durable with the next checkpoint, or a restart would take
// them for part of the log.
func (p *Partition) removeStale() error {
	for len(p.stale) > 0 {
		if err := p.removeSegment(newSegment(p, p.stale[0], p.stale[0])); err != nil {
			return err
		}
		p.store.markDirs(p.dir)
		p.stale = p.stale[1:]
	}
	return nil
}

// removeSegment removes the files of s, the index first: it must not outlive the segment that it
// describes.
func (p *Partition) removeSegment(s *segment) error {
	if err := fileio.RemoveFile(p.store.fs, s.indexPath()); err != nil {
		return fmt.Errorf("remove index: %w", err)
	}
	if err := fileio.RemoveFile(p.store.fs, s.path); err != nil {
		return fmt.Errorf("remove segment: %w", err)
	}
	return nil
}

// append writes frames, whose bytes are buf, after the last. Readers see them once end moves. An
// error leaves the partition unusable for further appends.
func (p *Partition) append(buf []byte, frames []frame) error {
	s, err := p.appendable()
	if err != nil {
		return err
	}
	return p.write(s, buf, frames)
}

// appendAt is append for the frame of a batch that has a place. It reports false, and writes nothing, if
// the partition does not go on there.
func (p *Partition) appendAt(at *spool.Place, f frame) (fits bool, err error) {
	if err := p.removeStale(); err != nil {
		return false, err
	}
	if at.Position == 0 && p.begin(at.Spool) != nil {
		return false, nil //nolint:nilerr // a file system without hard links takes the frame in the usual way
	}
	s := p.active()
	if s == nil || s.spool != at.Spool || s.size != at.Position {
		return false, nil
	}
	buf := headerOf(f, p.seed, at.CRC)
	if !at.Large {
		buf = append(buf, at.Batch...)
	}
	return true, p.write(s, buf, []frame{f})
}

// write writes buf at the end of s, which has the frames from then on. A spool may have had the rest of
// their bytes before.
func (p *Partition) write(s *segment, buf []byte, frames []frame) error {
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
// which may have batches of Raft's log after its end.
func (p *Partition) appendable() (*segment, error) {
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
func (p *Partition) begin(from *spool.Spool) error {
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
func (p *Partition) active() *segment {
	if s := p.last(); s != nil && s.limit.Load() == 0 {
		return s
	}
	return nil
}

// last returns the last segment, nil if there is none.
func (p *Partition) last() *segment {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if n := len(p.segments); n > 0 {
		return p.segments[n-1]
	}
	return nil
}

// seal ends s at the next offset.
func (p *Partition) seal(s *segment) {
	_ = s.saveIndex(s.index) // one that cannot be saved is made again from the segment
	p.mu.Lock()
	defer p.mu.Unlock()
	s.bytes.Store(s.size)
	s.index = nil
	s.limit.Store(uint64(p.next))
}

// saveIndex writes what the index file of the segment appended to lacks.
func (p *Partition) saveIndex() error {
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
func (p *Partition) publish() {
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
func (p *Partition) reopen(start types.Start, end types.Offset) {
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
func (p *Partition) segmentOf(offset types.Offset) *segment {
	p.mu.RLock()
	defer p.mu.RUnlock()
	i := sort.Search(len(p.segments), func(i int) bool { return p.segments[i].base > offset })
	if i == 0 {
		return nil
	}
	return p.segments[i-1]
}

func (p *Partition) indexOf(s *segment) ([]indexEntry, error) {
	f, err := p.store.files.acquire(s)
	if err != nil {
		return nil, err
	}
	defer p.store.files.release(f)
	return s.entries(f)
}
