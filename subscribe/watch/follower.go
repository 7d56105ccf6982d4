package watch

import (
	"context"
	"maps"
	"slices"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/readset"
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

// add starts to watch t, also for the changes that f has already read.
func (f *follower) add(ctx context.Context, t *target) {
	f.mu.Lock()
	f.index.add(t)
	read := f.read
	f.mu.Unlock()
	if hit := firstHit(ctx, f.log, t.reads, t.after, read); hit != 0 {
		f.mu.Lock()
		defer f.mu.Unlock()
		t.hit = hit
		f.index.remove(t)
	}
}

// remove stops watching t, which then counts as affected by all entries that f has not read.
func (f *follower) remove(t *target) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if t.hit == 0 {
		t.hit = max(t.after, f.read) + 1
	}
	f.index.remove(t)
}

// state reports whether t is known to be affected by an entry up to last, which the log must have
// reached. If f has yet to read such entries, wait is closed when it has advanced.
func (f *follower) state(t *target, last log.Index) (affected bool, wait <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case t.hit != 0:
		return t.hit <= last, nil
	case f.failed:
		return true, nil
	case last <= max(f.read, t.after) || f.log.CountAfter(f.table.ID, f.ends) == 0:
		return false, nil
	}
	return false, f.advanced
}

// firstHit returns the first entry after from and up to last that may affect reads of one table, or 0.
func firstHit(ctx context.Context, l *changelog.Log, reads []*readset.Read, from, last log.Index) log.Index {
	if last <= from {
		return 0
	}
	table, t := reads[0].Table, &target{reads: reads}
	group, x := l.TableGroup(table.ID), newIndex(table)
	tail, err := l.Tail(table.ID, table.Partitions, log.PositionOf(log.Part{Group: group, Index: from}))
	if err != nil {
		return from + 1
	}
	defer tail.Close()
	for x.add(t); t.hit == 0 && tail.Position().Part(group).Index < last; {
		records, err := tail.Poll(changelog.ReadBytes)
		if err != nil || ctx.Err() != nil || len(records) == 0 && tail.Position().Part(group).Index < last {
			return from + 1
		}
		for i := 0; i < len(records) && records[i].Index <= last; i++ {
			x.apply(records[i])
		}
	}
	return t.hit
}
