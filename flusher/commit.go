package flusher

import (
	"context"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

// commit makes the files part of the manifest. If they certainly are not, it removes them. done is
// the job's final status, or nil if the job continues. recorded reports that the commit included it.
func (r *runner) commit(ctx context.Context, p *plan, c *manifest.Commit, done *Status) (recorded bool, err error) {
	if ctx.Err() != nil {
		return false, errors.Join(context.Cause(ctx), r.flusher.discard(c.Files))
	}
	batches, recorded, err := r.flusher.commitBatches(p, c, done)
	if err != nil {
		return false, errors.Join(err, r.flusher.discard(c.Files))
	}
	sure, err := r.writeAll(ctx, batches)
	if err == nil {
		return recorded, nil
	}
	if err = fmt.Errorf("commit flush %d: %w", c.Flush, err); sure {
		err = errors.Join(err, r.flusher.discard(c.Files))
	}
	return false, err
}

// writeAll applies batches in order. After an error, sure reports that the last one will never be
// applied.
func (r *runner) writeAll(ctx context.Context, batches []*mutation.Batch) (sure bool, err error) {
	for i, b := range batches {
		b.IdempotencyKey = fmt.Sprintf("flusher/%s/%d", r.status.ID, r.batches)
		r.batches++
		if sure, err = r.flusher.write(ctx, b); err != nil {
			return sure || i < len(batches)-1, err
		}
	}
	return false, nil
}

// commitBatches builds the commit on a fresh view, after making sure that nobody else has flushed
// since p. recorded tells whether it ends the job too: not if the table lives in another Raft group
// than system.jobs. Should the node stop between the two, the job is redone and finds nothing to
// do.
func (f *Flusher) commitBatches(p *plan, c *manifest.Commit, done *Status) (batches []*mutation.Batch, recorded bool, err error) {
	v, err := f.options.State.View()
	if err != nil {
		return nil, false, fmt.Errorf("open view: %w", err)
	}
	defer closeView(v, &err)
	number, err := manifest.Version(v, p.table.ID)
	if err != nil {
		return nil, false, err
	}
	// Other nodes delete files whose number a different commit has taken.
	if number != p.number-1 {
		return nil, false, errNumberTaken(p)
	}
	if err := checkStorage(v.Catalog(), c.Files); err != nil {
		return nil, false, err
	}
	if batches, err = c.Batches(v, manifest.DefaultBatchBytes); err != nil || done == nil {
		return batches, false, err
	}
	m, err := done.mutation(v.Catalog().TableByID(catalog.SystemJobs))
	if err != nil {
		return nil, false, err
	}
	if v.Catalog().GroupOf(m.Partition) != v.Catalog().GroupOf(log.Partition{Table: p.table.ID}) {
		return batches, false, nil
	}
	last := batches[len(batches)-1]
	last.Mutations = append(last.Mutations, m)
	return batches, true, nil
}

// discard removes files that no manifest names.
func (f *Flusher) discard(files []manifest.File) error {
	var errs []error
	for i := range files {
		errs = append(errs, f.options.Store.Delete(files[i].Path))
	}
	return errors.Join(errs...)
}
