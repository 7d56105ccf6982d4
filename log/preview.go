package log

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
)

// Preview applies to the Folds what Replay would apply, and writes nothing to the segments. The
// Folds must not store their changes. Afterwards the Survivor can only be closed.
func (s *Survivor) Preview() error {
	if s.replayed() {
		return nil
	}
	dir := filepath.Join(s.log.options.Dir, raftDir)
	_, err := s.readTails(dir, func() error { return nil }, (*group).preview)
	if err != nil {
		return fmt.Errorf("read the raft log in %s: %w", dir, err)
	}
	return nil
}

// Check returns an error if changes of a partition that the last checkpoint has are missing or
// damaged. It must be called before Preview.
func (s *Survivor) Check(ctx context.Context, id Partition) error {
	p, err := s.log.partition(id)
	if err != nil || p.end.Load() == 0 {
		return err
	}
	if err := p.load(); err != nil {
		return err
	}
	return s.log.Check(ctx, id)
}

// preview applies entries to the Fold alone.
func (g *group) preview(entries []committed) error {
	for _, e := range entries {
		if err := g.replica.previewEntry(e); err != nil {
			return fmt.Errorf("apply index %d: %w", e.index, err)
		}
	}
	return nil
}

func (r *replica) previewEntry(e committed) error {
	whole, err := r.spooler.resolve(e)
	if err != nil {
		return err
	}
	if err := decodeEntry(whole.entry, &r.entry); err != nil {
		return err
	}
	r.setCheckpoint(r.checkpoint.after(e.index, &r.entry))
	step, out := r.fold.Begin(), &offsetCounter{fold: r.fold, ends: map[Partition]Offset{}}
	for i, batch := range r.entry.batches {
		_, err := step.Apply(r.checkpoint.meta(r.group, i), batch, out)
		if err = cmp.Or(err, out.err); err != nil {
			return fmt.Errorf("batch %d: %w", i, err)
		}
	}
	return step.Commit(r.checkpoint, out.ends)
}

// offsetCounter is an Appender that assigns offsets and discards the changes.
type offsetCounter struct {
	fold Fold
	ends map[Partition]Offset
	err  error
}

func (c *offsetCounter) add(p Partition, count uint32) Offset {
	first, ok := c.ends[p]
	if !ok {
		var err error
		first, err = c.fold.End(p)
		c.err = cmp.Or(c.err, err)
	}
	c.ends[p] = first + Offset(count)
	return first
}

func (c *offsetCounter) Append(p Partition, _ []byte) Offset { return c.add(p, 1) }

func (c *offsetCounter) AppendBatch(p Partition, count uint32, _ []byte) Offset {
	return c.add(p, count)
}

func (c *offsetCounter) AppendUnpacked(p Partition, b BatchAt) Offset { return c.add(p, b.Count) }

func (c *offsetCounter) DeletePrefix(p Partition, _ Start) { c.add(p, 0) }
