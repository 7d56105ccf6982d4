package flusher

import (
	"context"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// recover cleans up after an earlier run of this node and after other leaders.
func (f *Flusher) recover(ctx context.Context) error {
	if err := f.forgetDropped(ctx); err != nil {
		return fmt.Errorf("forget dropped tables: %w", err)
	}
	// Once jobs of this node have run, a file that no manifest names may be one that is being
	// written.
	if !f.hasRecovered() {
		if err := f.removeOrphans(ctx); err != nil {
			return fmt.Errorf("remove orphaned data files: %w", err)
		}
	}
	if err := f.redoJobs(ctx); err != nil {
		return fmt.Errorf("redo interrupted jobs: %w", err)
	}
	return f.prune(ctx)
}

func (f *Flusher) hasRecovered() bool {
	select {
	case <-f.recovered:
		return true
	default:
		return false
	}
}

// removeOrphans deletes the data files that no manifest names. A commit that an earlier run has
// sent might still be on its way and name them: the tables they belong to are fenced first, so such
// a commit is refused.
func (f *Flusher) removeOrphans(ctx context.Context) error {
	paths, err := f.options.Store.List(manifest.DataFolder)
	if err != nil {
		return err
	}
	orphans, err := f.orphansAmong(paths)
	if err != nil || len(orphans) == 0 {
		return err
	}
	fenced := map[log.TableID]bool{}
	for _, o := range orphans {
		if id, _ := manifest.ParsePath(o); !fenced[id] {
			fenced[id] = true
			if err := f.fence(ctx, id); err != nil {
				return err
			}
		}
	}
	if orphans, err = f.orphansAmong(orphans); err != nil {
		return err
	}
	if orphans, err = f.deferPinned(orphans); err != nil {
		return err
	}
	if err := f.removeFiles(ctx, orphans); err != nil {
		return err
	}
	for _, o := range orphans {
		f.options.Logger.Info("orphaned data file removed", "path", o)
	}
	return nil
}

// removeFiles deletes data files that the state no longer names, once that state is durable.
func (f *Flusher) removeFiles(ctx context.Context, paths []string) error {
	if len(paths) == 0 {
		return nil
	}
	if err := f.options.Log.PrepareRemoval(ctx); err != nil {
		return err
	}
	for _, p := range paths {
		if err := f.options.Store.Delete(p); err != nil {
			return err
		}
	}
	return nil
}

// orphansAmong returns the data files that no manifest names. It omits those of tables whose creation
// this node has not applied yet, because these cannot be fenced.
func (f *Flusher) orphansAmong(paths []string) (orphans []string, err error) {
	v, err := f.options.State.View()
	if err != nil {
		return nil, fmt.Errorf("open view: %w", err)
	}
	defer closeView(v, &err)
	named, err := manifest.AllPaths(v)
	if err != nil {
		return nil, err
	}
	for _, p := range paths {
		id, _ := manifest.ParsePath(p)
		created := v.Catalog().TableByID(id) != nil || v.Catalog().WasDropped(id)
		if _, ok := named[p]; !ok && created && manifest.IsDataFile(p) {
			orphans = append(orphans, p)
		}
	}
	return orphans, nil
}

// fence makes commits fail that were built before it.
func (f *Flusher) fence(ctx context.Context, id log.TableID) error {
	b, err := f.fenceBatch(id)
	if err != nil || b == nil {
		return err
	}
	if _, err := f.options.Writer.Write(ctx, b); err != nil {
		return fmt.Errorf("fence manifest of table %d: %w", id, err)
	}
	return nil
}

func (f *Flusher) fenceBatch(id log.TableID) (b *mutation.Batch, err error) {
	v, err := f.options.State.View()
	if err != nil {
		return nil, fmt.Errorf("open view: %w", err)
	}
	defer closeView(v, &err)
	t := v.Catalog().TableByID(id)
	if t == nil || id < catalog.FirstUserTable {
		return nil, nil //nolint:nilnil // nothing to fence
	}
	return manifest.Fence(v, t)
}

// forgetDropped removes the manifests of tables that are gone, then their files.
func (f *Flusher) forgetDropped(ctx context.Context) error {
	batches, paths, err := f.dropped()
	if err != nil {
		return err
	}
	for _, b := range batches {
		if _, err := f.options.Writer.Write(ctx, b); err != nil {
			return err
		}
	}
	return f.removeFiles(ctx, paths)
}

func (f *Flusher) dropped() (batches []*mutation.Batch, paths []string, err error) {
	v, err := f.options.State.View()
	if err != nil {
		return nil, nil, fmt.Errorf("open view: %w", err)
	}
	defer closeView(v, &err)
	tables, err := manifest.Tables(v)
	if err != nil {
		return nil, nil, err
	}
	for _, id := range tables {
		if !v.Catalog().WasDropped(id) {
			continue
		}
		files, err := manifest.Files(v, id)
		if err != nil {
			return nil, nil, err
		}
		for i := range files {
			paths = append(paths, files[i].Path)
		}
		bs, err := manifest.Forget(v, id, manifest.DefaultBatchBytes)
		if err != nil {
			return nil, nil, err
		}
		batches = append(batches, bs...)
	}
	return batches, paths, nil
}

// redoJobs ends the jobs that an earlier run or another leader left active, and starts each again
// if its table still exists. A leader that does not know yet that it is none may still be at work
// on one: of the two commits one is refused.
func (f *Flusher) redoJobs(ctx context.Context) error {
	f.redoing.Lock()
	defer f.redoing.Unlock()
	interrupted, err := f.interrupted()
	if err != nil || !f.options.Leads() { // they may be the jobs of a newer leader
		return err
	}
	for _, s := range interrupted {
		s.State, s.Finished, s.Error = Failed, clock.Micros(f.options.Clock), "interrupted by a restart or a change of leader"
		if s.table == nil {
			s.Error += "; its table is gone"
		} else if id, err := f.start(ctx, startJob{kind: s.Kind, full: s.Kind == kindCompact, table: s.table}); err == nil {
			s.Error += "; redone as job " + id
		} else if !problem.Is(err, problem.DiskFull) { // that must not keep retention from running
			return err
		}
		if err := f.record(ctx, &s.Status); err != nil {
			return err
		}
	}
	return nil
}

// interruptedJob is an active job that no node runs.
type interruptedJob struct {
	Status
	table *catalog.Table // nil if it was dropped
}

// interrupted lists the jobs that system.jobs has as active although this node does not run them.
func (f *Flusher) interrupted() (list []interruptedJob, err error) {
	v, err := f.options.State.View()
	if err != nil {
		return nil, fmt.Errorf("open view: %w", err)
	}
	defer closeView(v, &err)
	for r, err := range v.Scan(v.Catalog().TableByID(catalog.SystemJobs), 0, storage.Range{}) {
		if err != nil {
			return nil, fmt.Errorf("read system.jobs: %w", err)
		}
		s := decodeStatus(r.Row)
		if s.Kind != kindFlush && s.Kind != kindCompact && s.Kind != kindRepair || s.State.Ended() {
			continue
		}
		own, err := ask(f.life, f, func(reply chan<- *Status) message { return readStatus{id: s.ID, reply: reply} })
		if err != nil {
			return nil, errors.Join(err, context.Cause(f.life))
		}
		if own == nil || own.deposed {
			list = append(list, interruptedJob{s, manifest.ReadJob(v.Catalog(), r.Row.Column).Table(v.Catalog())})
		}
	}
	return list, nil
}
