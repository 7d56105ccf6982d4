package replica

import (
	"cmp"
	"fmt"

	"kalamlog.dev/kalam/log/internal/entry"
	"kalamlog.dev/kalam/log/internal/types"
)

// Preview applies entries to the Fold alone.
func (r *Replica) Preview(entries []entry.Committed) error {
	for _, e := range entries {
		if err := r.previewEntry(e); err != nil {
			return fmt.Errorf("apply index %d: %w", e.Index, err)
		}
	}
	return nil
}

func (r *Replica) previewEntry(e entry.Committed) error {
	whole, err := r.Spooler.Resolve(e)
	if err != nil {
		return err
	}
	if err := entry.Decode(whole.Entry, &r.entry); err != nil {
		return err
	}
	r.setCheckpoint(advance(r.checkpoint, e.Index, &r.entry))
	step, out := r.fold.Begin(), &offsetCounter{fold: r.fold, ends: map[types.Partition]types.Offset{}}
	for i, batch := range r.entry.Batches {
		_, err := step.Apply(metaOf(r.checkpoint, r.group, i), batch, out)
		if err = cmp.Or(err, out.err); err != nil {
			return fmt.Errorf("batch %d: %w", i, err)
		}
	}
	return step.Commit(r.checkpoint, out.ends)
}

// offsetCounter is an Appender that assigns offsets and discards the changes.
type offsetCounter struct {
	fold types.Fold
	ends map[types.Partition]types.Offset
	err  error
}

func (c *offsetCounter) add(p types.Partition, count uint32) types.Offset {
	first, ok := c.ends[p]
	if !ok {
		var err error
		first, err = c.fold.End(p)
		c.err = cmp.Or(c.err, err)
	}
	c.ends[p] = first + types.Offset(count)
	return first
}

func (c *offsetCounter) Append(p types.Partition, _ []byte) types.Offset { return c.add(p, 1) }

func (c *offsetCounter) AppendBatch(p types.Partition, count uint32, _ []byte) types.Offset {
	return c.add(p, count)
}

func (c *offsetCounter) AppendUnpacked(p types.Partition, b types.BatchAt) types.Offset {
	return c.add(p, b.Count)
}

func (c *offsetCounter) DeletePrefix(p types.Partition, s types.Start) {
	c.ends[p] = max(c.add(p, 0), s.Offset)
}
