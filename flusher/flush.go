package flusher

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// plan is what a flush will write: the changes [From[p], To[p]) of each partition.
type plan struct {
	table    *catalog.Table
	store    objstore.Store // that the files are written to
	place    manifest.Place
	layout   *datafile.Layout
	strategy shard.Strategy
	sharding string // its name
	groups   shardGroups
	flushed  map[log.PartitionID]log.Offset
	ends     map[log.PartitionID]log.Offset // of the partitions with something to flush
	number   int64                          // of the flush: the last one's, then its own

	// of the flush's files. The job's id is in its name: nothing is ever written over a file that a
	// manifest may name
	folder string

	total int64 // rows to write
}

// nextFolder gives the plan its own number, and its folder for an attempt of a job.
func (p *plan) nextFolder(attempt string) {
	_, id, _ := strings.Cut(attempt, "-")
	p.number++
	p.folder = p.place.Mark(manifest.Folder(p.table, p.number, id))
}

// flush writes the table's unflushed changes and commits them. It returns nil with the state still
// Running if there were none.
func (r *runner) flush(ctx context.Context) (err error) {
	p, err := r.flusher.plan(ctx, r.job.table, r.job.slice)
	if err != nil || p.total == 0 {
		return err
	}
	if p.groups, err = r.flusher.groupShards(p, r.flusher.sample); err != nil {
		return err
	}
	p.nextFolder(r.attemptID())
	defer func() { err = r.flusher.asConflict(ctx, p, err) }()
	w := newFileSet(ctx, r.flusher, p)
	superseded, err := r.route(ctx, p, w)
	files, err := w.finish(err)
	if err != nil {
		return causeOf(ctx, err)
	}
	if err := r.flusher.options.Replicate(ctx, files); err != nil {
		return errors.Join(causeOf(ctx, err), r.flusher.discard(files))
	}
	c := &manifest.Commit{
		Table: p.table, Flush: p.number, Files: files, Flushed: p.ends, Superseded: superseded.bitmaps(),
		Now: max(r.now(), r.flusher.options.Log.Time()), // a file is never older than its changes
	}
	done := r.status
	done.State, done.Progress, done.Location, done.Finished = Completed, 1, p.folder, r.now()
	recorded, err := r.commit(ctx, p, c, &done)
	if err != nil {
		return err
	}
	if r.status = done; !recorded {
		r.recordEnd(ctx)
	}
	r.flusher.metrics.committed(c)
	return nil
}

// causeOf tells why ctx ended, if it did.
func causeOf(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// plan looks at a view what there is to flush.
func (f *Flusher) plan(ctx context.Context, id log.TableID, slice bounds) (p *plan, err error) {
	v, err := f.options.State.View()
	if err != nil {
		return nil, fmt.Errorf("open view: %w", err)
	}
	defer closeView(v, &err)
	t := v.Catalog().TableByID(id)
	if t == nil {
		return nil, errDropped
	}
	p = &plan{table: t, store: f.storeFor(ctx, slice), place: f.placeOf(v.Catalog(), t), ends: map[log.PartitionID]log.Offset{}}
	if p.number, err = manifest.Version(v, t.ID); err != nil {
		return nil, err
	}
	if p.flushed, err = manifest.Ends(v, t); err != nil {
		return nil, err
	}
	for i := range t.Partitions {
		part := log.PartitionID(i)
		end, err := v.End(log.Partition{Table: t.ID, ID: part})
		if err != nil {
			return nil, fmt.Errorf("read end of partition %d: %w", part, err)
		}
		if slice != nil {
			end = min(end, slice[part])
		}
		if end > p.flushed[part] {
			p.ends[part] = end
			p.total += int64(end - p.flushed[part])
		}
	}
	return p, f.layOut(p)
}

// store returns the data files for work that ends with ctx, even if a storage does not answer.
func (f *Flusher) store(ctx context.Context) objstore.Store {
	return objstore.WithContext(ctx, f.options.Store)
}

// storeFor returns a store that stops a flush when it has used up its space.
func (f *Flusher) storeFor(ctx context.Context, slice bounds) objstore.Store {
	return objstore.Guarded(f.store(ctx), func() error {
		if slice != nil && f.options.Spare() > 0 {
			return nil
		}
		return f.options.Room()
	})
}

func (f *Flusher) layOut(p *plan) (err error) {
	if p.sharding = p.table.Options.Sharding; p.sharding == "" {
		p.sharding = f.options.DefaultStrategy
	}
	if p.strategy, err = f.options.Strategies.Strategy(p.sharding); err != nil {
		return err
	}
	p.layout, err = datafile.NewLayout(p.table.Schema())
	return err
}

// chunkBytes is how much of the log is read at a time.
const chunkBytes = 256 << 10

// route reads the changes of p, partition by partition, and hands each to the file of its shard.
func (r *runner) route(ctx context.Context, p *plan, w *fileSet) (*superseded, error) {
	s := newSuperseded()
	rt := &router{sharder: sharder{plan: p}, files: w, superseded: s}
	rows, pace := int64(0), r.pace(p)
	for i := range p.table.Partitions {
		part := log.Partition{Table: p.table.ID, ID: log.PartitionID(i)}
		end, ok := p.ends[part.ID]
		for from := p.flushed[part.ID]; ok && from < end; {
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			records, err := r.flusher.options.Log.Read(part, from, chunkBytes)
			if err != nil {
				return nil, fmt.Errorf("read log of partition %d from offset %d: %w", i, from, err)
			}
			if len(records) == 0 {
				return nil, fmt.Errorf("read log of partition %d: it ends at offset %d, the state at %d", i, from, end)
			}
			n, err := rt.records(records, end)
			if err != nil {
				return nil, err
			}
			from += log.Offset(n)
			rows += int64(n)
			r.progress(ctx, rows, float64(rows)/float64(p.total))
			pace.pause(ctx)
		}
		s.endPartition()
	}
	r.status.Rows = rows
	return s, nil
}
