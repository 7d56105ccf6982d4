package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/types"
)

// prefix is a deletion that an entry has ordered: the changes before start are removed.
type prefix struct {
	part  *Partition
	start types.Start
	index types.Index // of the entry
}

// startAt hides the changes before s from readers. If s lies within the segment that is appended
// to, that segment is sealed, so that it can be deleted in its turn however slowly the partition
// grows. startAt reports whether s lies after the start so far. Only the appender calls it.
func (p *Partition) startAt(s types.Start) bool {
	open, moved := p.moveStart(s)
	if open != nil {
		p.seal(open)
	}
	return moved
}

// beginAt moves both bounds of a partition that has never had a change. It remains empty, so readers
// need not wait for the commit. Only the appender calls it.
func (p *Partition) beginAt(s types.Start) {
	p.store.writing.Lock()
	defer p.store.writing.Unlock()
	p.moveStart(s)
	p.next = s.Offset
	p.end.Store(uint64(s.Offset))
}

// moveStart returns the segment that is to be sealed, nil if none is.
func (p *Partition) moveStart(s types.Start) (open *segment, moved bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.Offset <= p.Start().Offset {
		return nil, false
	}
	p.start.Store(&s)
	if n := len(p.segments); n > 0 && p.segments[n-1].limit.Load() == 0 && p.segments[n-1].base < s.Offset {
		open = p.segments[n-1]
	}
	return open, true
}

// firstKeptLocked returns the place in p.segments of the first that holds an offset from start on.
func (p *Partition) firstKeptLocked(start types.Offset) int {
	for i, s := range p.segments {
		end := types.Offset(s.limit.Load())
		if i+1 < len(p.segments) {
			end = p.segments[i+1].base
		}
		if end == 0 || end > start {
			return i
		}
	}
	return len(p.segments)
}

// deleteOldest deletes the first segment if all of it lies before start, and returns how many bytes
// that freed.
func (p *Partition) deleteOldest(start types.Offset) (deleted bool, bytes int64, err error) {
	p.mu.RLock()
	due := p.firstKeptLocked(start) > 0
	var s *segment
	if due {
		s = p.segments[0]
	}
	p.mu.RUnlock()
	if !due {
		return false, 0, nil
	}
	bytes = s.fileSize()
	p.store.forgetSegment(s)
	if err := p.removeSegment(s); err != nil {
		return false, 0, err
	}
	p.store.files.forget(s) // a reader may have opened it once more
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.segments) > 0 && p.segments[0] == s {
		p.segments = p.segments[1:]
	}
	return true, bytes, nil
}

// fileSize returns the size of the segment's file, 0 if it cannot be told.
func (s *segment) fileSize() int64 {
	info, err := s.part.store.fs.Stat(s.path)
	if err != nil {
		return 0
	}
	return info.Size()
}

// forgetSegment keeps s from being synced and closes its file.
func (s *Store) forgetSegment(seg *segment) {
	s.unsynced.Lock()
	defer s.unsynced.Unlock()
	delete(s.unsynced.segments, seg)
	s.files.forget(seg)
}

// enqueue queues deletions.
func (c *Cleaner) enqueue(all []prefix) {
	if len(all) == 0 {
		return
	}
	c.queueMu.Lock()
	defer c.queueMu.Unlock()
	c.queue = append(c.queue, all...)
}

// RemovePrefixes deletes the segments that the durable checkpoint allows, until the budget is exhausted. It
// may run concurrently with all other operations. A failed deletion is retried in the next run.
func (c *Cleaner) RemovePrefixes(checkpoint types.Index, budget *fileio.RemovalBudget) error {
	var errs []error
	for _, d := range c.due(checkpoint) {
		done, err := c.deletePrefix(d, budget)
		if err != nil {
			errs = append(errs, fmt.Errorf("delete segments of partition %d of table %d: %w", d.part.id.ID, d.part.id.Table, err))
		}
		if done {
			c.finish(d)
		}
		if budget.Exhausted() {
			break
		}
	}
	return errors.Join(errs...)
}

// due returns the last deletion that checkpoint covers of each partition: it includes those before.
func (c *Cleaner) due(checkpoint types.Index) []prefix {
	c.queueMu.Lock()
	defer c.queueMu.Unlock()
	if len(c.queue) == 0 {
		return nil
	}
	last := map[types.Partition]prefix{}
	for _, d := range c.queue {
		if d.index <= checkpoint {
			last[d.part.id] = d
		}
	}
	return slices.Collect(maps.Values(last))
}

// finish takes d off the queue, and what it includes.
func (c *Cleaner) finish(done prefix) {
	c.queueMu.Lock()
	defer c.queueMu.Unlock()
	c.queue = slices.DeleteFunc(c.queue, func(d prefix) bool { return d.part.id == done.part.id && d.index <= done.index })
}

// deletePrefix deletes segments before d.start until the budget is exhausted. It reports whether
// all are gone.
func (c *Cleaner) deletePrefix(d prefix, budget *fileio.RemovalBudget) (done bool, err error) {
	if d.part.table.dropped.Load() {
		return true, nil
	}
	defer c.store.replacing.leave()
	if !c.store.replacing.enter() {
		return false, nil
	}
	if err := d.part.Load(); err != nil {
		return false, err
	}
	for !budget.Exhausted() {
		var deleted bool
		var bytes int64
		held := c.unlessHeld(func() { deleted, bytes, err = d.part.deleteOldest(d.start.Offset) })
		if held || err != nil || !deleted {
			return !held && err == nil, err
		}
		budget.Charge(bytes)
		c.metrics.Deleted.Inc()
		c.metrics.Freed.Add(float64(bytes))
	}
	return false, nil
}

// HasFilesToRemove reports whether segments wait to be deleted.
func (c *Cleaner) HasFilesToRemove() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.dropped) > 0 || len(c.due(c.durable())) > 0
}

// QueueLeftovers queues the deletion of all segments that lie before the start of their partition.
func (c *Cleaner) QueueLeftovers() error {
	index := c.store.Applied()
	ids, err := c.store.Partitions()
	if err != nil {
		return err
	}
	var cut []prefix
	for _, id := range ids {
		start, err := c.store.bounds.Start(id)
		if err != nil {
			return err
		}
		if start.Offset == 0 {
			continue
		}
		p, err := c.store.Partition(id)
		if err != nil {
			return err
		}
		cut = append(cut, prefix{part: p, start: start, index: index})
	}
	c.enqueue(cut)
	return nil
}

// Trim moves the partitions to the given starts, and those that are not listed to their ends, without
// an entry. It queues their old segments for deletion. No entry may be applied meanwhile.
func (c *Cleaner) Trim(starts map[types.Partition]types.Offset, applied types.Index) error {
	ids, err := c.store.Partitions()
	if err != nil {
		return err
	}
	for _, id := range ids {
		p, err := c.store.Partition(id)
		if err != nil {
			return err
		}
		start := types.Start{Offset: p.End(), Index: applied}
		if kept, ok := starts[id]; ok {
			start.Offset = min(start.Offset, kept)
		}
		if p.startAt(start) {
			c.enqueue([]prefix{{part: p, start: start}})
		}
	}
	return nil
}

// ErrSegmentInUse reports that a segment cannot be erased until the start of its partition has moved
// to the current end.
var ErrSegmentInUse = errors.New("a segment holds both removed and current changes")

var errNotDeleted = errors.New("old segments are not deleted yet; a backup or a replica transfer can delay that")

// ErasePrefix deletes the segments of p before start, which must be durable. It returns nil once no
// file has an offset below before, even after a power loss.
func (c *Cleaner) ErasePrefix(p *Partition, start types.Start, before types.Offset, budget *fileio.RemovalBudget) error {
	done, err := c.deletePrefix(prefix{part: p, start: start}, budget)
	if err != nil || !done {
		return errors.Join(errNotDeleted, err)
	}
	bases, err := p.listSegments()
	if err != nil {
		return err
	}
	if len(bases) > 0 && slices.Min(bases) < before {
		return ErrSegmentInUse
	}
	if err := durable.SyncDir(c.store.fs, p.dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
