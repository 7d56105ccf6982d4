package flusher

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
)

// throttleRows is the number of rows that a compaction reads between two pauses.
const throttleRows = 1024

// rewrite replaces the runs of a step with one that has the newest schema and no removed rows. The
// caller holds the lock of the table.
func (c *fileCompaction) rewrite(ctx context.Context, old *tableFiles, s *compactionStep) error {
	return c.replace(ctx, old, s, func(w *fileSet) error { return c.copyRows(ctx, old, s, w) })
}

// replace is like rewrite, but fill supplies the rows.
func (c *fileCompaction) replace(ctx context.Context, old *tableFiles, s *compactionStep, fill func(*fileSet) error) (err error) {
	f := c.flusher
	p := &plan{table: old.table, store: f.storeFor(ctx, nil), place: f.placeOf(old.catalog, old.table), number: old.Flush, total: s.kept}
	if err := f.layOut(p); err != nil {
		return err
	}
	if p.groups, err = f.groupShards(p, s.shardRows); err != nil {
		return err
	}
	p.nextFolder(c.attemptID())
	defer func() {
		if err = f.asConflict(ctx, p, err); err != nil && p.place != "" {
			c.abandon(ctx, p)
		}
	}()
	w := newFileSet(ctx, f, p)
	files, err := w.finish(fill(w))
	if err != nil {
		return err
	}
	commit := &manifest.Commit{Table: p.table, Flush: p.number, Files: files}
	for _, run := range s.runs {
		commit.Replaced = append(commit.Replaced, run.Files...)
		commit.Now = max(commit.Now, run.Files[0].Created)
	}
	for i := range files {
		files[i].Flush = s.runs[len(s.runs)-1].Files[0].Flush
	}
	if err := f.options.Replicate(ctx, files); err != nil {
		return errors.Join(err, f.discard(files))
	}
	if _, err := c.commit(ctx, p, commit, nil); err != nil {
		return err
	}
	f.markObsolete(commit.Replaced)
	f.metrics.compacted.Add(float64(s.bytes))
	return nil
}

// abandon takes the number of a failed step with an empty commit. The job may not be repeated, and
// its uploads become garbage for the next leader only when that number is taken.
func (c *fileCompaction) abandon(ctx context.Context, p *plan) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	_, _ = c.commit(ctx, p, &manifest.Commit{Table: p.table, Flush: p.number, Now: c.now()}, nil) // or the table's next commit does
}

// shardRows attributes the rows of each file to its first shard.
func (s *compactionStep) shardRows(*plan) (map[string]int, error) {
	rows := map[string]int{}
	for _, run := range s.runs {
		for i := range run.Files {
			first, _, _ := strings.Cut(run.Files[i].Shard, "..")
			rows[first] += int(run.Files[i].Rows)
		}
	}
	return rows, nil
}

// copyRows adds the rows of a step that are not removed to w.
func (c *fileCompaction) copyRows(ctx context.Context, old *tableFiles, s *compactionStep, w *fileSet) error {
	h, to := NewHistory(nil, nil, c.flusher.store(ctx)), &router{sharder: sharder{plan: w.plan}, files: w}
	rowBytes := float64(s.bytes) / float64(s.rows) * (1 + float64(s.kept)/float64(s.rows)) // read and written
	before := c.read
	h.skip = old.Removed.Contains
	for _, run := range s.runs {
		if err := c.flusher.options.Ensure(ctx, run.Files); err != nil {
			return err
		}
	}
	for p := range log.PartitionID(old.table.Partitions) {
		for r, err := range h.rows(old.table, s.runs, p) {
			if err == nil && !old.Removed.Contains(p, r.Offset) {
				err = to.flushed(&r)
				c.status.Rows++
			}
			if c.read++; err == nil && c.read%throttleRows == 0 {
				c.progress(ctx, c.status.Rows, float64(c.read)/float64(c.total))
				err = c.throttle(ctx, int64(throttleRows*rowBytes))
			}
			if err != nil {
				return err
			}
		}
	}
	if read := c.read - before; read != s.rows {
		return fmt.Errorf("the data files have %d rows, but the manifest lists %d", read, s.rows)
	}
	return nil
}

// flushed routes a row of a data file, converted to the newest schema.
func (r *router) flushed(old *flushedRow) error {
	raw, err := row.Encode(nil, old.schema, old.Values)
	if err != nil {
		return fmt.Errorf("encode offset %d of %s: %w", old.Offset, old.file.Path, err)
	}
	return r.encoded(old.Meta, raw)
}

// encoded routes a row of any schema version.
func (r *router) encoded(m datafile.Meta, raw []byte) error {
	current, err := r.plan.table.DecodeRow(raw)
	if err == nil {
		err = r.files.nextChunk(int64(len(raw)))
	}
	if err != nil {
		return err
	}
	return r.files.add(r.shard(current, m.Partition), m, current)
}
