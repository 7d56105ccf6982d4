package maintain

import (
	"context"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/row"
)

// replays reports whether a source has events to replay.
func (f *feeder) replays() bool {
	for i := range f.inputs {
		if f.inputs[i].Replays(&f.cursors[i]) {
			return true
		}
	}
	return false
}

// replay backfills the sources that evict, in the order of their offsets.
func (f *feeder) replay(ctx context.Context) error {
	for i := range f.inputs {
		in, c := &f.inputs[i], &f.cursors[i]
		if !in.Replays(c) {
			continue
		}
		next := make([]log.Offset, len(c.Until))
		copy(next, c.Next)
		c.Next = next
		for p := range log.PartitionID(len(next)) {
			if err := f.replayPartition(ctx, in, p, &next[p], c.Until[p]); err != nil {
				return err
			}
		}
		c.Done, c.Next, c.Until = true, nil, nil
	}
	return nil
}

func (f *feeder) replayPartition(ctx context.Context, in *matview.Input, id log.PartitionID, next *log.Offset, end log.Offset) error {
	p := log.Partition{Table: in.Table.ID, ID: id}
	*next = max(*next, in.Table.FirstOffset)
	files, err := f.Materializer.Files()
	if err == nil && *next < end {
		err = f.Log.WaitEnd(ctx, p, end-1) // the state is committed before the log is readable
	}
	for err == nil && *next < end {
		var changes []row.Change
		if changes, err = files.ChangesFrom(ctx, p, *next, end, taskBytes); len(changes) == 0 && err == nil {
			*next = end
		}
		for i := 0; err == nil && i < len(changes); i++ {
			*next = changes[i].Offset + 1
			err = f.replayChange(ctx, in, &changes[i])
		}
	}
	return err
}

func (f *feeder) replayChange(ctx context.Context, in *matview.Input, c *row.Change) error {
	if c.Op != row.Inserted {
		return nil
	}
	d, err := in.ReplayDelta(c)
	if err != nil {
		return err
	}
	return f.add(ctx, in, d)
}
