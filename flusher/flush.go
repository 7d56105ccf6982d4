package flusher

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"kalamlog.dev/kalam/flusher/commit"
	"kalamlog.dev/kalam/flusher/fileset"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// backlog is the unflushed part of a table: the changes [flushed[p], ends[p]) of each partition.
type backlog struct {
	table   *catalog.Table
	flushed map[log.PartitionID]log.Offset
	ends    map[log.PartitionID]log.Offset // of the partitions with unflushed changes
	total   int64                          // number of changes
	end     log.Offset                     // sum of the ends of all partitions
}

// readBacklog returns the backlog of t, within slice unless that is nil.
func readBacklog(v *materializer.View, t *catalog.Table, slice job.Slice) (b backlog, err error) {
	b = backlog{table: t, ends: map[log.PartitionID]log.Offset{}}
	if b.flushed, err = manifest.Ends(v, t); err != nil {
		return b, err
	}
	for p := range log.PartitionID(t.Partitions) {
		end, err := v.End(log.Partition{Table: t.ID, ID: p})
		if err != nil {
			return b, fmt.Errorf("read end of partition %d of %s: %w", p, t.QualifiedName(), err)
		}
		b.end += end
		if slice != nil {
			end = min(end, slice[p])
		}
		if end > b.flushed[p] {
			b.ends[p] = end
			b.total += int64(end - b.flushed[p])
		}
	}
	return b, nil
}

// bytes estimates the size from the first changes of one partition.
func (b *backlog) bytes(l host.Log) (int64, error) {
	p := slices.Max(slices.Collect(maps.Keys(b.ends)))
	records, err := l.Read(log.Partition{Table: b.table.ID, ID: p}, b.flushed[p], host.SampleBytes)
	if err != nil {
		return 0, fmt.Errorf("read log: %w", err)
	}
	sum := int64(0)
	for _, r := range records {
		sum += int64(len(r.Data))
	}
	return sum * b.total / max(int64(len(records)), 1), nil
}

// plan is what a flush will write, and where.
type plan struct {
	backlog
	step *commit.Step
}

func (f *Flusher) plan(r *job.Run) (*plan, error) {
	return host.ReadTable(f.node, r.Table, func(v *materializer.View, t *catalog.Table) (*plan, error) {
		last, err := manifest.Version(v, t.ID)
		if err != nil {
			return nil, err
		}
		b, err := readBacklog(v, t, r.Slice)
		if err != nil {
			return nil, err
		}
		step, err := f.commits.Begin(r, v.Catalog(), t, last)
		return &plan{b, step}, err
	})
}

// flush writes the table's unflushed changes and commits them. It returns nil with the state still
// Running if there were none.
func (f *Flusher) flush(ctx context.Context, r *job.Run) (err error) {
	p, err := f.plan(r)
	if err != nil || p.total == 0 {
		return err
	}
	s, superseded := p.step, fileset.NewSuperseded()
	if err := s.Plan.Group(p.total, func() (map[string]int, error) { return s.Plan.Sample(f.node.Log, p.flushed, p.ends) }); err != nil {
		return err
	}
	defer func() { err = s.AsConflict(ctx, err) }()
	files, err := s.Write(ctx, s.Number, func(w *fileset.Writer) error { return f.route(ctx, r, p, w, superseded) })
	if err != nil {
		return err
	}
	c := &manifest.Commit{
		Table: p.table, Flush: s.Number, Files: files, Flushed: p.ends, Superseded: superseded.Bitmaps(),
		Now: max(f.node.Now(), f.node.Log.Time()), // a file is never older than its changes
	}
	done := r.Status
	done.State, done.Progress, done.Location, done.Finished = job.Completed, 1, s.Folder, f.node.Now()
	recorded, err := s.Commit(ctx, c, &done)
	if err != nil {
		return err
	}
	r.Status = done
	if !recorded {
		r.RecordEnd(ctx)
	}
	f.metrics.committed(c)
	if ratio, _ := f.ratio(&p.backlog); ratio >= urgentRatio/2 { // the next flush may be due, and the log too large
		f.wake(r.Table)
	}
	return nil
}

// route reads the changes of p, partition by partition, and hands each to the file of its shard.
func (f *Flusher) route(ctx context.Context, r *job.Run, p *plan, w *fileset.Writer, s *fileset.Superseded) error {
	const checkEvery = 16 // chunks
	rows, pace, chunks, behind := int64(0), r.Pace(), 0, false
	for i := range p.table.Partitions {
		part := log.Partition{Table: p.table.ID, ID: log.PartitionID(i)}
		end, ok := p.ends[part.ID]
		for from := p.flushed[part.ID]; ok && from < end; {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			records, err := f.node.Log.Read(part, from, host.ChunkBytes)
			if err != nil {
				return fmt.Errorf("read log of partition %d from offset %d: %w", i, from, err)
			}
			if len(records) == 0 {
				return fmt.Errorf("read log of partition %d: it ends at offset %d, the state at %d", i, from, end)
			}
			n, err := w.AddRecords(records, end, s)
			if err != nil {
				return err
			}
			from += log.Offset(n)
			rows += int64(n)
			r.Progress(ctx, rows, float64(rows)/float64(p.total))
			if !behind && chunks%checkEvery == 0 {
				behind = f.isBehind(p.table.ID)
			}
			chunks++
			if !behind {
				pace.Pause(ctx)
			}
		}
	}
	r.Status.Rows = rows
	return nil
}

// isBehind reports whether a table has so many unflushed changes by now that its flush must not pause.
func (f *Flusher) isBehind(id log.TableID) bool {
	ratio, changes := f.unflushed(id)
	return ratio >= urgentRatio || changes/allowedFlushes >= int64(f.options.Rows)
}
