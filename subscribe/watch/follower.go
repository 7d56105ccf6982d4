package watch

import (
	"context"
	"maps"
	"slices"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/read/readset"
	"kalamlog.dev/kalam/subscribe/changelog"
)

// follower reads the changes of one table for all watches that have the same definition of it.
type follower struct {
	log   *changelog.Log
	table *catalog.Table
	group log.GroupID
	stop  context.CancelFunc
	users int // guarded by Hub.mu

	mu       sync.Mutex // also guards the targets
	index    *index
	read     log.Index     // the index has seen the changes up to here, and no others
	ends     []log.Offset  // of those changes
	failed   bool          // no further change is read
	advanced chan struct{} // is closed when read or failed changes
}

// run reads changes until ctx ends or the tail fails, for example because the log was trimmed.
func (f *follower) run(ctx context.Context, tail *log.Tail) {
	defer tail.Close()
	for {
		records, err := tail.Next(ctx, changelog.ReadBytes)
		for _, t := range f.apply(records, err != nil) {
			t.wake()
		}
		if err != nil {
			return
		}
	}
}

func (f *follower) apply(records []log.Record, failed bool) (found []*target) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range records {
		found = append(found, f.index.apply(r)...)
		f.read, f.ends[r.Partition.ID] = r.Index, r.Offset+1
	}
	f.failed = failed
	if failed {
		found = slices.AppendSeq(found, maps.Keys(f.index.targets))
	}
	close(f.advanced)
	f.advanced = make(chan struct{})
	return found
}

func (f *follower) hasFailed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failed
}

// add starts to watch the reads of t's current validity, also for the changes that f has already read. If
// before is not nil, it is called first, and changes nothing else in between.
func (f *follower) add(ctx context.Context, t *target, before func()) *validity {
	f.mu.Lock()
	if before != nil {
		before()
	}
	v, read := t.current, f.read
	if t.whole == 0 {
		f.index.add(t, v.reads)
	}
	f.mu.Unlock()
	missed := replay(ctx, f.log, v.reads, v.after, read, t.most)
	if missed.current.hit == 0 {
		return v
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for part, by := range missed.changed {
		t.mark(part, by)
	}
	if missed.whole != 0 {
		t.mark("", indexes{missed.whole, missed.whole})
	}
	if t.whole != 0 {
		f.index.remove(t)
	}
	return v
}

// endLocked makes v count as affected by all entries that f has not read.
func (f *follower) endLocked(v *validity) {
	if v.hit == 0 {
		v.hit = max(v.after, f.read) + 1
	}
}

// remove stops watching t.
func (f *follower) remove(t *target) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.endLocked(t.current)
	f.index.remove(t)
	t.whole, t.changed, t.parts, t.known = t.current.hit, nil, nil, nil
}

// state reports whether v is known to be affected by an entry up to last, which the log must have
// reached. If f has yet to read such entries, wait is closed when it has advanced.
func (f *follower) state(v *validity, last log.Index) (affected bool, wait <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case v.hit != 0:
		return v.hit <= last, nil
	case f.failed:
		return true, nil
	case f.hasReadLocked(v, last):
		return false, nil
	}
	return false, f.advanced
}

func (f *follower) hasReadLocked(v *validity, last log.Index) bool {
	return last <= max(f.read, v.after) || f.log.CountAfter(f.table.ID, f.ends) == 0
}

// changed appends the parts of t that the entries up to last affect. It reports false if these may be all.
// wait is as for state.
func (f *follower) changed(t *target, last log.Index, parts []string) (_ []string, ok bool, wait <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.failed || t.whole != 0 || last < t.current.after:
		return nil, false, nil
	case !f.hasReadLocked(t.current, last):
		return parts, true, f.advanced
	}
	for part, by := range t.changed {
		if by.first <= last {
			parts = append(parts, part)
		}
	}
	return parts, true, nil
}

// firstHit returns the first entry after from and up to last that may affect reads of one table, or 0.
func firstHit(ctx context.Context, l *changelog.Log, reads []*readset.Read, from, last log.Index) log.Index {
	if last <= from {
		return 0
	}
	return replay(ctx, l, reads, from, last, 0).current.hit
}

// replay returns a target with the entries after from and up to last that may affect reads of one table.
func replay(ctx context.Context, l *changelog.Log, reads []*readset.Read, from, last log.Index, most int) *target {
	t := &target{current: new(validity), most: most}
	if last <= from || len(reads) == 0 {
		return t
	}
	unknown := func() *target {
		t.mark("", indexes{from + 1, last})
		return t
	}
	table := reads[0].Table
	group, x := l.TableGroup(table.ID), newIndex(table)
	tail, err := l.Tail(table.ID, table.Partitions, log.PositionOf(log.Part{Group: group, Index: from}))
	if err != nil {
		return unknown()
	}
	defer tail.Close()
	for t.whole == 0 && tail.Position().Part(group).Index < last {
		records, err := tail.Poll(changelog.ReadBytes)
		if err != nil || ctx.Err() != nil || len(records) == 0 && tail.Position().Part(group).Index < last {
			return unknown()
		}
		if len(records) > 0 && len(x.targets) == 0 {
			x.add(t, reads)
		}
		for i := 0; i < len(records) && records[i].Index <= last; i++ {
			x.apply(records[i])
		}
	}
	return t
}
