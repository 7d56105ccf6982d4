// Package commit puts new data files into a table's manifest. The files are durable and replicated
// before one batch commits them, and are removed only if that batch will certainly never be applied.
package commit

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"kalamlog.dev/kalam/flusher/fileset"
	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/objstore"
)

// Writer adds runs to manifests. It is safe for concurrent use. All fields are required.
type Writer struct {
	Node      *host.Node
	Files     fileset.Options
	Cluster   string // see flusher.Options
	Replicate func(context.Context, []manifest.File) error
	Replaced  func([]manifest.File) // is told the files that a commit has taken from the manifest
}

// Step is one attempt of a job to write and commit a run.
type Step struct {
	Plan   *fileset.Plan
	Number int64 // of the commit
	// Folder has the job's ID in its name, so that no file is overwritten that a manifest may name.
	Folder string

	writer *Writer
	run    *job.Run
	table  *catalog.Table
}

// Begin plans the step that follows the commit with the number last.
func (w *Writer) Begin(r *job.Run, c *catalog.Catalog, t *catalog.Table, last int64) (*Step, error) {
	_, id, _ := strings.Cut(r.AttemptID(), "-")
	plan, err := fileset.NewPlan(w.Files, t, w.Node.State.Extents().Of(t))
	return &Step{Plan: plan, Number: last + 1, Folder: w.PlaceOf(c, t).Mark(manifest.Folder(t, last+1, id)), writer: w, run: r, table: t}, err
}

// Write returns durable and replicated files with the rows that fill adds. flush orders them among
// the runs. It fails when the job has used up its disk space, and removes the files after an error.
func (s *Step) Write(ctx context.Context, flush int64, fill func(*fileset.Writer) error) ([]manifest.File, error) {
	n := s.writer.Node
	store := objstore.Guarded(n.Files(ctx), func() error {
		if s.run.Slice != nil && n.Spare() > 0 {
			return nil
		}
		return n.Room()
	})
	w := s.Plan.NewWriter(ctx, store, s.Folder)
	files, err := w.Finish(flush, fill(w))
	if err != nil {
		return nil, job.CauseOf(ctx, err)
	}
	if err := s.writer.Replicate(ctx, files); err != nil {
		return nil, errors.Join(job.CauseOf(ctx, err), s.discard(files))
	}
	return files, nil
}

// Commit makes the files part of the manifest. If they certainly are not, it removes them. done is
// the job's final status, or nil if the job continues. recorded reports that the commit included it.
func (s *Step) Commit(ctx context.Context, c *manifest.Commit, done *job.Status) (recorded bool, err error) {
	if ctx.Err() != nil {
		return false, errors.Join(context.Cause(ctx), s.discard(c.Files))
	}
	batches, err := host.Read(s.writer.Node, func(v *materializer.View) (batches []*mutation.Batch, err error) {
		batches, recorded, err = s.batches(v, c, done)
		return batches, err
	})
	if err != nil {
		return false, errors.Join(err, s.discard(c.Files))
	}
	sure, err := s.run.WriteAll(ctx, batches)
	if err == nil {
		return recorded, nil
	}
	err = fmt.Errorf("commit flush %d: %w", c.Flush, err)
	if sure {
		err = errors.Join(err, s.discard(c.Files))
	}
	return false, err
}

// batches builds the commit, unless another has taken its number. recorded reports that it also ends
// the job, which requires the table and system.jobs to be in one Raft group. If the node stops between
// two separate writes, the job is repeated and finds nothing to do.
func (s *Step) batches(v *materializer.View, c *manifest.Commit, done *job.Status) (batches []*mutation.Batch, recorded bool, err error) {
	number, err := manifest.Version(v, s.table.ID)
	if err != nil {
		return nil, false, err
	}
	// Other nodes delete files whose number a different commit has taken.
	if number != s.Number-1 {
		return nil, false, s.errNumberTaken()
	}
	if err := CheckStorage(v.Catalog(), c.Files); err != nil {
		return nil, false, err
	}
	if batches, err = c.Batches(v, manifest.DefaultBatchBytes); err != nil || done == nil {
		return batches, false, err
	}
	m, err := done.Mutation(v.Catalog().TableByID(catalog.SystemJobs))
	if err != nil {
		return nil, false, err
	}
	if v.Catalog().GroupOf(m.Partition) != v.Catalog().GroupOf(log.Partition{Table: s.table.ID}) {
		return batches, false, nil
	}
	last := batches[len(batches)-1]
	last.Mutations = append(last.Mutations, m)
	return batches, true, nil
}

// discard removes files that no manifest names.
func (s *Step) discard(files []manifest.File) error {
	var errs []error
	for i := range files {
		errs = append(errs, s.writer.Node.Store.Delete(files[i].Path))
	}
	return errors.Join(errs...)
}

// AsConflict turns the error of a step into a VersionConflict if a commit has taken the number of s.
// Its files are orphans from then on, and their removal can cause any error.
func (s *Step) AsConflict(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil {
		return err
	}
	number, viewErr := host.ReadTable(s.writer.Node, s.table.ID, func(v *materializer.View, t *catalog.Table) (int64, error) {
		return manifest.Version(v, t.ID)
	})
	if viewErr != nil || number < s.Number {
		return err
	}
	return s.errNumberTaken().Because(err)
}

func (s *Step) errNumberTaken() *problem.Error {
	return problem.New(problem.VersionConflict, "another job has changed the files of %s", s.table.QualifiedName())
}

// Replace replaces consecutive runs with one that has the newest schema and the rows that fill adds.
// fill omits the rows before expired. The caller holds the lock of the table.
func (w *Writer) Replace(
	ctx context.Context, r *job.Run, old *history.Table, runs []manifest.Run, expired manifest.Cutoffs, fill func(*fileset.Writer) error,
) (err error) {
	s, err := w.Begin(r, old.Catalog, old.Definition, old.Flush)
	if err != nil {
		return err
	}
	c, kept := &manifest.Commit{Table: s.table, Flush: s.Number, Expired: expired}, int64(0)
	for _, run := range runs {
		c.Replaced = append(c.Replaced, run.Files...)
		c.Now = max(c.Now, run.Files[0].Created)
		kept += run.Kept
	}
	if err := s.Plan.Group(kept, func() (map[string]int, error) { return shardRows(c.Replaced), nil }); err != nil {
		return err
	}
	defer func() {
		if err = s.AsConflict(ctx, err); err != nil && w.PlaceOf(old.Catalog, old.Definition) != "" {
			s.abandon(ctx)
		}
	}()
	if c.Files, err = s.Write(ctx, runs[len(runs)-1].Files[0].Flush, fill); err != nil {
		return err
	}
	if _, err := s.Commit(ctx, c, nil); err != nil {
		return err
	}
	w.Replaced(c.Replaced)
	return nil
}

// abandon takes the number of a failed step with an empty commit. The job may not be repeated, and
// its uploads become garbage for the next leader only when that number is taken.
func (s *Step) abandon(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	_, _ = s.Commit(ctx, &manifest.Commit{Table: s.table, Flush: s.Number, Now: s.writer.Node.Now()}, nil) // or the table's next commit does
}

// shardRows attributes the rows of each file to its first shard.
func shardRows(files []manifest.File) map[string]int {
	rows := map[string]int{}
	for i := range files {
		first, _, _ := strings.Cut(files[i].Shard, "..")
		rows[first] += int(files[i].Rows)
	}
	return rows
}

// PlaceOf returns where new files of t belong.
func (w *Writer) PlaceOf(c *catalog.Catalog, t *catalog.Table) manifest.Place {
	if t.Options.Storage == "" {
		return ""
	}
	s, err := c.Storage(t.Options.Storage)
	if err != nil { // the catalog rejects such a table
		return ""
	}
	return manifest.PlaceIn(s, w.Cluster)
}

// CheckStorage rejects files whose storage was dropped while they were written.
func CheckStorage(c *catalog.Catalog, files []manifest.File) error {
	if len(files) == 0 || manifest.PlaceOf(files[0].Path) == "" {
		return nil
	}
	if s := manifest.StorageOf(c, files[0].Path); s == nil || s.Dropped != 0 {
		return problem.New(problem.VersionConflict, "the storage was dropped")
	}
	return nil
}
