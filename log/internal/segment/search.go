package segment

import (
	"sort"

	"kalamlog.dev/kalam/log/internal/types"
)

// first returns the offset and timestamp of the first kept change before end for which before
// returns false, or end if there is none. before must be true for the first frames of the partition
// and false for all that follow.
func (p *Partition) first(end types.Offset, before func(types.Index, int64) bool) (types.Offset, int64, error) {
	defer p.store.replacing.leave()
	if !p.store.replacing.enter() {
		return 0, 0, ErrInstalling()
	}
	if err := p.Load(); err != nil {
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

// search is the outcome of firstAfter for the entries from low up to but excluding high.
type search struct {
	generation uint64
	low, high  types.Index
	offset     types.Offset
}

const recentSearches = 4

// firstAfter returns the offset of the first kept change of the entries that a position does not cover
// completely. It remembers recent searches, because a crowd resumes at the same positions, and the frames
// there may be large.
func (p *Partition) firstAfter(part types.Part) (types.Offset, error) {
	covered, generation := part.Index, p.generation.Load()
	if part.Seen > 0 && covered > 0 {
		covered--
	}
	if offset, ok := p.recall(covered); ok {
		return offset, nil
	}
	s, end := search{generation: generation}, p.End()
	offset, _, err := p.first(end, func(i types.Index, _ int64) bool {
		if i <= covered {
			s.low = max(s.low, i)
		} else if s.high == 0 || i < s.high {
			s.high = i
		}
		return i <= covered
	})
	if s.offset = offset; err == nil && offset < end && s.low > 0 {
		p.searches[s.high%recentSearches].Store(new(s))
	}
	return offset, err
}

// recall returns the outcome of a recent search that also holds for the entries up to covered.
func (p *Partition) recall(covered types.Index) (_ types.Offset, ok bool) {
	defer p.store.replacing.leave()
	if !p.store.replacing.enter() {
		return 0, false
	}
	for i := range p.searches {
		if s := p.searches[i].Load(); s != nil && s.generation == p.generation.Load() && s.low <= covered && covered < s.high {
			return max(s.offset, p.start.Load().Offset), true
		}
	}
	return 0, false
}

func (p *Partition) firstFrom(start, end types.Offset, before func(types.Index, int64) bool) (types.Offset, int64, error) {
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
	r := newReader(p, max(at, start), min(2*indexInterval, ScanChunk))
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
func (p *Partition) lastIndexed(start, end types.Offset, before func(types.Index, int64) bool) (types.Offset, error) {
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
	// The first segment that starts at or after the goal; the goal is in the one before, or starts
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

// IndexAtTime returns the index of the first change with a timestamp of at least micros, 0 if there
// is none. If that may have been removed, it is the index of the last change that was.
func (p *Partition) IndexAtTime(micros int64, resets types.TimeResets) (types.Index, error) {
	end := p.End()
	var found types.Index
	offset, _, err := p.first(end, func(i types.Index, timestamp int64) bool {
		if timestamp = resets.Corrected(i, timestamp); timestamp >= micros {
			found = i // the last one that is asked about is the first one there is
		}
		return timestamp < micros
	})
	if err != nil {
		return 0, p.readError(err)
	}
	if start := p.start.Load(); start.Index > 0 && offset <= start.Offset {
		return start.Index, nil
	}
	if offset >= end {
		return 0, nil
	}
	return found, nil
}

// OffsetBehind implements Log.OffsetBehind.
func (p *Partition) OffsetBehind(index types.Index) (types.Offset, error) {
	offset, _, err := p.first(p.End(), func(i types.Index, _ int64) bool { return i <= index })
	if err != nil {
		return 0, p.readError(err)
	}
	return offset, nil
}

// OffsetAtTime implements Log.OffsetAtTime. resets must have been read after end.
func (p *Partition) OffsetAtTime(end types.Offset, micros int64, resets types.TimeResets) (types.Offset, int64, error) {
	return p.first(end, func(i types.Index, at int64) bool { return resets.Corrected(i, at) < micros })
}
