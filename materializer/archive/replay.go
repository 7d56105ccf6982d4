package archive

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
)

// replayBytes is the size of the reads of all partitions of a Replay together.
const replayBytes = 4 << 20

// Replay reads the changes of a table up to the position from which its log is complete, in the order
// of timestamp, partition and offset. Applied to an empty table, they produce the rows at that
// position. If a removal makes that impossible, its methods fail with problem.Trimmed. A Replay is
// not safe for concurrent use.
type Replay struct {
	table      *Table
	until      log.Position
	partitions []replayPartition
}

type replayPartition struct {
	next, end log.Offset   // next has not been removed
	pending   []row.Change // read from next on
	ahead     int64        // number of removed offsets after next
	complete  log.Offset   // start of the complete history

	// A change before cut may have lost its old row, so any removal affects a reader there.
	cut     log.Offset
	removed int64 // number of all removed offsets
	skips   bool  // purges do not affect the reader; see SkipsPurged
}

func errRemoved() error {
	return problem.New(problem.Trimmed, "changes have been removed from the history")
}

// Replay returns a Replay at the oldest change of a table.
func (a *Archive) Replay(ctx context.Context, id log.TableID) (*Replay, error) {
	t, err := a.Table(id)
	if err != nil {
		return nil, err
	}
	r := &Replay{table: t, partitions: make([]replayPartition, len(t.expired))}
	r.moveTo(t.expired)
	// The state that the table was read from may be slightly ahead of the log.
	if err := a.options.Log.Wait(ctx, t.position); err != nil {
		return nil, err
	}
	return r, r.Extend()
}

// moveTo continues at the first kept change from each offset on.
func (r *Replay) moveTo(offsets []log.Offset) {
	t := r.table
	for i, at := range offsets {
		id, p := log.PartitionID(i), &r.partitions[i]
		p.next = t.nextKept(id, max(at, t.expired[id]))
		p.ahead = t.removed.CountIn(id, manifest.Range{First: p.next, Last: max(p.next, t.flushed[id])})
		p.cut, p.removed, p.skips = t.cut[id], t.removedCount(id), t.skipsPurged()
		if t.removed[id] != nil {
			p.complete = t.history[id].Offset
		}
	}
}

func (r *Replay) offsets() []log.Offset {
	offsets := make([]log.Offset, len(r.partitions))
	for i := range offsets {
		offsets[i] = r.partitions[i].next
	}
	return offsets
}

// Extend moves Until to the current start of the log.
func (r *Replay) Extend() error {
	l, id := r.table.archive.options.Log, r.table.definition.ID
	for tried := (*log.Position)(nil); ; {
		until, err := l.Earliest(id, len(r.partitions))
		if err != nil {
			return err
		}
		ends, err := l.EndsAt(id, len(r.partitions), until)
		if problem.Is(err, problem.Trimmed) && (tried == nil || !tried.Covers(until)) {
			tried = &until
			continue
		}
		for i, end := range ends {
			r.until, r.partitions[i].end = until, end
		}
		return err
	}
}

// Until returns the position at which the replay ends.
func (r *Replay) Until() log.Position { return r.until }

// Done reports whether Next has returned all changes up to Until.
func (r *Replay) Done() bool {
	return !slices.ContainsFunc(r.partitions, func(p replayPartition) bool { return p.next < p.end })
}

// SkipTo records that the caller has read a partition from the log, up to the offset next. If retention
// overtakes the caller, it can Extend the replay and continue there.
func (r *Replay) SkipTo(id log.PartitionID, next log.Offset) {
	p := &r.partitions[id]
	p.next, p.ahead, p.cut = next, 0, 0
}

// Fill reads changes for Next. It also detects removals, so call it after every pause. It can be called
// again after ctx has ended.
func (r *Replay) Fill(ctx context.Context) error { return r.fill(ctx, BothRows) }

func (r *Replay) fill(ctx context.Context, d Detail) (failed error) {
	for ctx.Err() == nil {
		t, err := r.table.archive.Table(r.table.definition.ID)
		if err != nil {
			return err
		}
		if failed != nil && t.version == r.table.version { // otherwise a file may have been replaced
			return failed
		}
		if err := r.follow(t); err != nil {
			return err
		}
		if failed = r.read(ctx, d); failed == nil {
			return nil
		}
	}
	return context.Cause(ctx)
}

// follow continues in a newer state of the history, unless a removal prevents that.
func (r *Replay) follow(t *Table) error {
	before, complete := r.Bookmark(), t.skipsPurged()
	for i := range r.partitions {
		id, p := log.PartitionID(i), &r.partitions[i]
		complete = complete && t.isCompleteFrom(id, p.next)
		if p.removed != t.removedCount(id) {
			p.pending = nil
		}
	}
	r.table = t
	r.moveTo(r.offsets())
	if !complete && r.Bookmark() != before {
		return errRemoved()
	}
	return nil
}

// StartAt moves a new Replay to an offset, and reports whether it can. The table must have one partition
// and satisfy SkipsPurged.
func (r *Replay) StartAt(at log.Offset) bool {
	ok := len(r.partitions) == 1 && SkipsPurged(r.table.definition) && r.table.isCompleteFrom(0, at)
	if ok {
		r.moveTo([]log.Offset{at})
	}
	return ok
}

func (r *Replay) read(ctx context.Context, d Detail) error {
	for i := range r.partitions {
		p := &r.partitions[i]
		if len(p.pending) > 0 || p.next >= p.end {
			continue
		}
		changes, err := r.table.Read(ctx, log.PartitionID(i), p.next, p.end, d, replayBytes/len(r.partitions))
		if err == nil && d == BothRows {
			err = p.insertFirstVersions(changes)
		}
		if err != nil {
			return err
		}
		p.pending = changes
	}
	return nil
}

// insertFirstVersions converts the oldest kept version of a row to an insert.
func (p *replayPartition) insertFirstVersions(changes []row.Change) error {
	for i := range changes {
		switch c := &changes[i]; {
		case c.Op == row.Inserted || c.Old != nil:
		case c.Op == row.Updated && c.Offset < max(p.complete, p.cut):
			c.Op = row.Inserted
		default: // a removal is in progress, and the reader may have the old row
			return errRemoved()
		}
	}
	return nil
}

// Next returns the next change, or nil if the replay is done or needs Fill.
func (r *Replay) Next() *row.Change {
	var oldest *replayPartition
	for i := range r.partitions {
		switch p := &r.partitions[i]; {
		case p.next >= p.end:
		case len(p.pending) == 0:
			return nil
		case oldest == nil || p.pending[0].Timestamp < oldest.pending[0].Timestamp:
			oldest = p
		}
	}
	if oldest == nil {
		return nil
	}
	c := &oldest.pending[0]
	if oldest.pending = oldest.pending[1:]; len(oldest.pending) > 0 {
		oldest.next = oldest.pending[0].Offset
	} else {
		oldest.next, oldest.pending = r.table.nextKept(c.Partition.ID, c.Offset+1), nil
	}
	oldest.ahead -= int64(oldest.next - c.Offset - 1)
	return c
}
