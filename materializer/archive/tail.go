package archive

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
)

// SkipsPurged reports whether the readers of t continue past purged changes, although they may keep
// the rows. Events are consumed one by one, so starting over would repeat them.
func SkipsPurged(t *catalog.Table) bool { return t.Kind == catalog.Events || t.Kind == catalog.Stream }

// Tail stands in for a log.Tail over the changes in system.log_positions. It returns them
// in the same order and with the same indexes, and ends where the log is complete. The record of a
// purged change has no data. Unless SkipsPurged holds, it fails with problem.Trimmed before a change
// that may replace a purged row which the reader has. It is not safe for concurrent use.
type Tail struct {
	table      *Table
	at, until  log.Part
	partitions []tailPartition
}

type tailPartition struct {
	log.Partition
	next, end log.Offset
	pending   []log.Record // read from next on
	removed   int64        // number of removed offsets at the last check
	holds     bool         // the reader may have a row that has been removed
}

// Tail returns a Tail of the changes after a position that the log has reached.
func (a *Archive) Tail(id log.TableID, from log.Position) (*Tail, error) {
	table, err := a.Table(id)
	if err != nil {
		return nil, err
	}
	until, err := a.options.Log.Earliest(id, table.definition.Partitions)
	if err != nil {
		return nil, err
	}
	next, err := a.EndsAt(table.definition, from)
	if err != nil {
		return nil, err
	}
	ends, err := a.EndsAt(table.definition, until)
	if err != nil {
		return nil, err
	}
	if from.Covers(until) {
		return nil, errRemoved()
	}
	group := a.options.Log.GroupOf(log.Partition{Table: id})
	t := &Tail{table: table, at: from.Part(group), until: until.Part(group)}
	for i, end := range ends {
		t.partitions = append(t.partitions, tailPartition{Partition: log.Partition{Table: id, ID: log.PartitionID(i)}, next: next[i], end: end})
	}
	return t, t.refresh()
}

// Position returns the position after the changes that Poll has returned.
func (t *Tail) Position() log.Position { return log.PositionOf(t.at) }

// Done reports whether all further changes are to be read from the log.
func (t *Tail) Done() bool { return t.at == t.until }

// refresh takes the changes into account that have been removed since the last call.
func (t *Tail) refresh() error {
	table, err := t.table.archive.Table(t.table.definition.ID)
	if err != nil {
		return err
	}
	t.table = table
	for i := range t.partitions {
		p := &t.partitions[i]
		if !table.isCompleteFrom(p.ID, p.next) {
			return errRemoved()
		}
		if removed := table.removedCount(p.ID); removed != p.removed {
			p.removed, p.pending = removed, nil
			p.holds = !SkipsPurged(table.definition) && p.next > 0 && table.removed.CountIn(p.ID, manifest.Range{Last: p.next - 1}) > 0
		}
	}
	return nil
}

// Poll returns the changes of whole entries, about maxBytes of them. It can be called again after ctx
// has ended.
func (t *Tail) Poll(ctx context.Context, maxBytes int) (records []log.Record, failed error) {
	for {
		version := t.table.version
		if err := t.refresh(); err != nil {
			return nil, err
		}
		if failed != nil && t.table.version == version { // otherwise a file may have been replaced
			return nil, failed
		}
		if records, failed = t.poll(ctx, maxBytes); failed == nil || len(records) > 0 {
			return records, nil
		}
	}
}

// poll also returns the entries that precede an error.
func (t *Tail) poll(ctx context.Context, maxBytes int) (records []log.Record, err error) {
	for size, whole := 0, 0; ; {
		p, err := t.oldest(ctx)
		if err != nil {
			return t.unread(records, whole), err
		}
		if p == nil {
			t.at = t.until
			return records, nil
		}
		r := p.pending[0]
		if n := len(records); n > 0 && records[n-1].Index != r.Index {
			whole, t.at = n, log.Part{Group: t.until.Group, Index: records[n-1].Index}
			if size >= maxBytes {
				return records, nil
			}
		}
		if r.Data == nil && p.holds {
			return t.unread(records, whole), errRemoved()
		}
		records, size = append(records, r), size+changeBytes+len(r.Data)
		p.pending, p.next = p.pending[1:], r.Offset+1
	}
}

// unread returns the first n records, and moves back to the others.
func (t *Tail) unread(records []log.Record, n int) []log.Record {
	for _, r := range slices.Backward(records[n:]) {
		p := &t.partitions[r.Partition.ID]
		p.next, p.pending = r.Offset, nil
	}
	return records[:n]
}

// oldest returns the partition that has the next change, or nil at the end.
func (t *Tail) oldest(ctx context.Context) (oldest *tailPartition, err error) {
	for i := range t.partitions {
		p := &t.partitions[i]
		if p.next >= p.end {
			continue
		}
		if len(p.pending) == 0 {
			if p.pending, err = t.read(ctx, p); err != nil {
				return nil, err
			}
		}
		if oldest == nil || p.pending[0].Index < oldest.pending[0].Index {
			oldest = p
		}
	}
	return oldest, nil
}

// read returns the next records of p, at least one.
func (t *Tail) read(ctx context.Context, p *tailPartition) ([]log.Record, error) {
	a, maxBytes := t.table.archive, replayBytes/len(t.partitions)
	if records, err := a.options.Log.Read(p.Partition, p.next, maxBytes); !problem.Is(err, problem.Trimmed) {
		return records, err
	}
	span, err := a.spanOf(p.Partition, p.next)
	if err != nil {
		return nil, err
	}
	end := min(p.end, span.End().Offset, p.next+1+log.Offset(maxBytes/changeBytes))
	changes, err := t.table.Read(ctx, p.ID, p.next, end, BothRows, maxBytes)
	if err != nil {
		return nil, err
	}
	if len(changes) > 0 {
		end = changes[len(changes)-1].Offset + 1
	}
	records := make([]log.Record, end-p.next)
	for i := range records {
		at := p.next + log.Offset(i)
		records[i] = log.Record{Partition: p.Partition, Offset: at, Index: span.Index(at)}
	}
	for i := range changes {
		c := &changes[i]
		if c.Op == row.Updated && c.Old == nil && !p.holds { // the reader has skipped the earlier versions
			c.Op, c.HasPrevious = row.Inserted, false
		}
		if c.Op == row.Inserted || c.Old != nil {
			r := &records[c.Offset-p.next]
			r.Timestamp, r.Data = c.Timestamp, row.AppendChange(nil, c)
		}
	}
	return records, nil
}
