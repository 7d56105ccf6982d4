package maintain

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Limits of one task. They keep it within the maximum size of a batch.
const (
	taskBytes  = 1 << 20
	deltaBytes = 6 << 20
)

// feeder sends the changes that apply cannot read, up to the position of the round's snapshot. The
// view publishes them together, so it never shows a part of a source's transaction.
type feeder struct {
	*round
	cursors []matview.Cursor
	deltas  []byte
	count   int64
	at      log.Position // of the sources' Raft groups
	meeting bool         // it waits for the other generation of a handover
}

// stopError is the reason why a generation cannot continue.
type stopError string

func (e stopError) Error() string { return string(e) }

func (r *round) feed(ctx context.Context) error {
	f := &feeder{round: r, cursors: slices.Clone(r.status.Cursors)}
	err := f.run(ctx)
	r.delayed = r.delayed || f.meeting
	if why, ok := errors.AsType[stopError](err); ok {
		return r.stop(ctx, string(why))
	}
	return err
}

func (f *feeder) run(ctx context.Context) error {
	if at, err := log.ParsePosition(f.status.FedAt); err == nil && f.Log.Lost(at) != nil {
		return stopError("it includes changes of a source that were lost in a restore or recovery")
	}
	ends, due, err := f.targets()
	if err != nil || f.delayed || !due {
		return err
	}
	for i, offsets := range ends {
		for p, end := range offsets {
			if err := f.changes(ctx, i, log.PartitionID(p), end); err != nil {
				return err
			}
		}
		if c := &f.cursors[i]; offsets != nil && f.inputs[i].Table.Kind == catalog.Stream {
			if c.Done = true; c.Until != nil {
				c.Next, c.Until = nil, nil
			}
		} else if offsets != nil && !c.Done {
			if err := f.backfill(ctx, i); err != nil {
				return err
			}
		}
	}
	if err := f.replay(ctx); err != nil {
		return err
	}
	return f.send(ctx, false)
}

// targets returns the offsets up to which each source is fed, and whether there is anything to send.
func (f *feeder) targets() (ends [][]log.Offset, due bool, err error) {
	ends, due = make([][]log.Offset, len(f.inputs)), f.status.Feeding || f.replays()
	for i, in := range f.inputs {
		c := &f.cursors[i]
		if f.delayed = f.delayed || in.Table == nil; in.Table == nil || in.Scans() || in.Direct && c.Done {
			continue
		}
		if ends[i] = c.Until; !in.Direct {
			if ends[i], err = f.sourceEnds(in.Table); err != nil {
				return nil, false, err
			}
		}
		if r := f.status.Resumption; r != nil && !in.Direct && in.Table.Kind == catalog.Stream {
			copy(ends[i], r.Cut[i])
			f.meeting = true
		}
		if c.Next = slices.Clone(c.Next); c.Next == nil {
			c.Next = make([]log.Offset, len(ends[i]))
			if in.Table.Kind != catalog.Stream || f.skipsHistory() {
				copy(c.Next, ends[i])
			}
		}
		if err := cmp.Or(f.meet(in.Table, c.Next, ends[i]), f.setHorizon(&f.inputs[i], c, ends[i])); err != nil {
			return nil, false, err
		}
		due = due || c.Horizon > max(dataflow.AllOpen, f.status.Cursors[i].Horizon)
		for p, end := range ends[i] {
			due, f.delayed = due || !c.Done || c.Next[p] < end, f.delayed || c.Next[p] > end
		}
	}
	return ends, due, nil
}

func (f *feeder) sourceEnds(t *catalog.Table) ([]log.Offset, error) {
	f.at = f.at.Max(log.PositionOf(f.view.Position().Part(f.Log.GroupOf(log.Partition{Table: t.ID}))))
	if t.IsMaterialized() {
		s, err := f.statusOf(t)
		if err != nil {
			return nil, err
		}
		f.delayed = f.delayed || s.Delays(f.generation)
	}
	return f.view.Ends(t)
}

// setHorizon sets the horizon that a source has once it is fed up to ends.
func (f *feeder) setHorizon(in *matview.Input, c *matview.Cursor, ends []log.Offset) error {
	t, e := in.Table, in.Events
	c.Horizon = dataflow.NoHorizon
	if !matview.FollowsHorizon(t, e) {
		if e.Timed && t.Topic == nil && !in.Direct { // the log of another Raft group does not tell whether Kafka wrote it
			c.Horizon = dataflow.Interleaved
		}
		return nil
	}
	if t.Derived.Active.Plan == nil {
		c.Horizon = dataflow.AllOpen
		return nil
	}
	program, err := dataflow.Compile(t.Derived.Active.Plan)
	if err != nil {
		return err
	}
	s, err := f.statusOf(t)
	if err != nil {
		return err
	}
	f.delayed = f.delayed || t.Derived.Active.TTL > 0 && !s.Followed && !s.Stopped // its ttl has yet to wait for this reader
	c.Horizon = s.Horizon(t, program, e)
	all, err := f.view.Ends(t)
	if !slices.Equal(all, ends) { // a handover holds changes back
		c.Horizon = min(c.Horizon, dataflow.AllOpen)
	}
	return err
}

// changes sends the changes of one partition of source i.
func (f *feeder) changes(ctx context.Context, i int, id log.PartitionID, end log.Offset) error {
	in, c := &f.inputs[i], &f.cursors[i]
	for p, next := (log.Partition{Table: in.Table.ID, ID: id}), &c.Next[id]; *next < end; {
		records, err := f.Log.Read(p, *next, taskBytes)
		switch {
		case problem.Is(err, problem.Trimmed) && in.Table.Kind != catalog.Stream:
			return stopError("retention has removed changes of " + in.Table.QualifiedName() + " that it had not read")
		case problem.Is(err, problem.Trimmed):
			err = f.readFiles(ctx, in, p, next, min(end, f.Log.Start(p)))
		case err == nil && len(records) == 0:
			err = f.Log.WaitEnd(ctx, p, *next) // the state is committed before the log is readable
		}
		for j := 0; err == nil && j < len(records) && *next < end; j++ {
			if *next = min(end, records[j].Offset+1); records[j].Offset < end {
				err = f.record(ctx, in, c, records[j])
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *feeder) record(ctx context.Context, in *matview.Input, c *matview.Cursor, r log.Record) error {
	change, err := row.DecodeChange(r)
	if err != nil {
		return err
	}
	var space [2]delta.Delta
	deltas, err := in.AppendChange(space[:0], &change, c)
	if err != nil {
		return err
	}
	return f.add(ctx, in, deltas...)
}

// backfill sends the next rows of a keyed table. All changes before the snapshot have been sent.
func (f *feeder) backfill(ctx context.Context, i int) error {
	in, c, rows := &f.inputs[i], &f.cursors[i], f.budget()
	for ; !c.Done; c.NextPartition(in.Table) {
		for r, err := range f.view.Scan(in.Table, c.Partition, storage.Range{Start: c.Key}) {
			if rows--; err != nil || rows < 0 {
				return err
			}
			c.Key = append(slices.Clip(r.Key), 0)
			if err := f.add(ctx, in, in.Delta(matview.Origin{Partition: c.Partition, Offset: r.Version, Key: r.Key}, &r.Row)); err != nil {
				return err
			}
		}
	}
	return nil
}

// add adds the deltas of one row to the task. The cursors must already be past the row.
func (f *feeder) add(ctx context.Context, in *matview.Input, deltas ...delta.Delta) error {
	for _, d := range deltas {
		if in.Table.Topic != nil {
			if err := f.decode(ctx, &d); err != nil {
				return err
			}
		}
		if delta.SizeOf(d.Values) > deltaBytes {
			d.Values, d.Error = nil, "the row is too large"
		}
		f.deltas = d.Append(f.deltas)
	}
	if f.count++; len(f.deltas) < taskBytes && f.count < f.taskRows() {
		return nil
	}
	return f.send(ctx, true)
}

// taskRows returns the number of rows for one task. A backfill yields to other writers, but a
// complete view has to keep up with them.
func (f *feeder) taskRows() int64 {
	if f.count%16 == 0 && !f.status.Filled(f.generation) {
		return f.budget() / 4
	}
	return 5 * f.generation.Budget
}

// send proposes the task, and then reduces a large backlog.
func (f *feeder) send(ctx context.Context, more bool) error {
	err := f.propose(ctx, matview.Task{Kind: matview.Feed, More: more, Deltas: f.deltas, Cursors: f.cursors, Position: f.at.String()})
	for f.deltas, f.count = f.deltas[:0], 0; err == nil; err = f.work(ctx) {
		s, err := f.Materializer.Readiness().ViewStatus(f.table, f.generation)
		f.pursue(&s)
		f.status.Backlog = s.Backlog
		if err != nil || s.Backlog <= 10*f.generation.Budget {
			return err
		}
	}
	return err
}
