package archive

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/log"
)

// Bookmark identifies the progress of a Replay, on every node and regardless of compaction.
type Bookmark struct {
	// Count is the sum of the next offsets of all partitions. It increases with each change.
	Count uint64
	// Checksum covers these offsets, and the removals that affect the changes from there on.
	Checksum uint64
}

func (b *Bookmark) add(p *replayPartition) {
	b.Count += uint64(p.next)
	removed := p.ahead
	if p.skips {
		removed = 0
	} else if p.next < p.cut {
		removed = p.removed
	}
	for _, n := range [...]uint64{uint64(p.next), uint64(removed), uint64(max(p.next, p.complete))} {
		b.Checksum = (b.Checksum + n + 1) * 0x9e3779b97f4a7c15
		b.Checksum ^= b.Checksum >> 32
	}
}

// BookmarkAt returns the Bookmark at offsets from which the history is complete.
func BookmarkAt(offsets []log.Offset) (b Bookmark) {
	for _, next := range offsets {
		b.add(&replayPartition{next: next})
	}
	return b
}

// Bookmark returns the progress after the last change that Next has returned.
func (r *Replay) Bookmark() (b Bookmark) {
	for i := range r.partitions {
		b.add(&r.partitions[i])
	}
	return b
}

// EndCount returns the Count at Until.
func (r *Replay) EndCount() (count uint64) {
	for i := range r.partitions {
		count += uint64(r.partitions[i].end)
	}
	return count
}

// Seek moves to the first Bookmark that has a Count in [first, last] and matches, and reports whether
// there is one. It reads only timestamps, from the start of the run that contains first.
func (r *Replay) Seek(ctx context.Context, first, last uint64, matches func(Bookmark) bool) (bool, error) {
	defer func() {
		for i := range r.partitions {
			r.partitions[i].pending = nil
		}
	}()
	// The change at the bookmark may have been purged, in which case the search would pass over it.
	if at := log.Offset(first); r.table.skipsPurged() && matches(BookmarkAt([]log.Offset{at})) && r.StartAt(at) {
		return true, nil
	}
	r.moveToRun(first)
	for count := r.Bookmark().Count; ; {
		if first <= count && count <= last && matches(r.Bookmark()) {
			return true, nil
		}
		if count >= last || r.Done() {
			return false, nil
		}
		if c := r.Next(); c != nil {
			count += uint64(r.partitions[c.Partition.ID].next - c.Offset)
		} else if err := r.fill(ctx, Timestamps); err != nil {
			return false, err
		}
	}
}

// moveToRun moves to the last start of a run whose Count is at most count.
func (r *Replay) moveToRun(count uint64) {
	best := r.table.expired
	for _, run := range r.table.runs {
		after := slices.Clone(best)
		for id, offsets := range run.Offsets {
			after[id] = min(offsets.Last+1, r.partitions[id].end)
		}
		if r.moveTo(after); r.Bookmark().Count > count {
			break
		}
		best = after
	}
	r.moveTo(best)
}
