package archiving

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// neededSince returns the IDs of the runs that a restore to the cutoff or a later time may need.
func neededSince(runs []run, cutoff int64) map[string]bool {
	needed := map[string]bool{}
	for _, h := range historiesOf(runs) {
		if h.last().To.Time < cutoff {
			continue
		}
		for _, r := range slices.Backward(h) {
			needed[r.ID] = true
			if r.Base != nil && r.Base.Time <= cutoff {
				break
			}
		}
	}
	return needed
}

// expire deletes what the cluster of the current run no longer needs. It deletes nothing unless that
// run can be restored.
func (a *Archive) expire(ctx context.Context, current run, retention time.Duration) error {
	runs, err := a.runs(ctx, current.Cluster)
	if err != nil || !slices.ContainsFunc(historiesOf(runs), func(h history) bool { return h.has(current.ID) && len(h.bases()) > 0 }) {
		return err
	}
	return a.deleteExcept(ctx, runs, neededSince(runs, current.To.Time-retention.Microseconds()))
}

// runningWithin is how long after its last upload a cluster is assumed to be running.
const runningWithin = time.Minute

// Remove deletes everything that a cluster has archived. Without force, it refuses if the cluster seems
// to be running at the time now.
func (a *Archive) Remove(ctx context.Context, cluster string, now time.Time, force bool) error {
	runs, err := a.runs(ctx, "")
	if err != nil {
		return err
	}
	own := slices.DeleteFunc(slices.Clone(runs), func(r run) bool { return r.Cluster != cluster })
	if len(own) == 0 {
		return fmt.Errorf("nothing was deleted: select a cluster of the archive with --cluster%s", listing(historiesOf(runs)))
	}
	if end := time.UnixMicro(own[0].To.Time).UTC(); !force && now.Sub(end) < runningWithin {
		return fmt.Errorf("nothing was deleted: cluster %s seems to be running, because its archive ends at %s; "+
			"stop it and wait a minute, or use --force", cluster, end.Format(TimeLayout))
	}
	return a.deleteExcept(ctx, own, nil)
}

// deleteExcept deletes runs of one cluster. Their descriptions are marked first and deleted last, so
// the next call continues after an interruption.
func (a *Archive) deleteExcept(ctx context.Context, runs []run, needed map[string]bool) error {
	expired := slices.DeleteFunc(slices.Clone(runs), func(r run) bool { return needed[r.ID] })
	if len(expired) == 0 {
		return nil
	}
	for _, r := range slices.Backward(expired) {
		r.Expired = true
		if err := a.writeJSON(ctx, r.key(), r); err != nil {
			return err
		}
	}
	if err := a.deleteParts(ctx, runs, needed); err != nil {
		return err
	}
	for _, r := range expired {
		if err := a.deleteIn(ctx, r.folder(), func(string) bool { return true }); err != nil {
			return err
		}
		if err := a.deleteIn(ctx, path.Dir(r.key()), func(name string) bool { return name == r.ID }); err != nil {
			return err
		}
	}
	return nil
}

// deleteParts deletes the parts that only expired runs use. A part that no known run uses belongs to
// a newer run.
func (a *Archive) deleteParts(ctx context.Context, runs []run, needed map[string]bool) error {
	keep := map[string]bool{}
	for _, r := range runs {
		parts, err := a.partsOf(ctx, r)
		if err != nil && !isDamaged(err) {
			return err
		}
		for name := range parts {
			keep[name] = keep[name] || needed[r.ID]
		}
	}
	return a.deleteIn(ctx, runs[0].partsFolder(), func(name string) bool {
		kept, known := keep[name]
		return !kept && (known || len(needed) == 0)
	})
}

// deleteIn deletes the selected objects below a folder, and their incomplete uploads.
func (a *Archive) deleteIn(ctx context.Context, folder string, selected func(name string) bool) error {
	entries, err := a.store.List(ctx, folder)
	if err != nil {
		return err
	}
	deleting, ctx := errgroup.WithContext(ctx)
	deleting.SetLimit(parallelRequests)
	for _, e := range entries {
		if selected(path.Base(e.Key)) {
			deleting.Go(func() error { return a.store.Delete(ctx, e) })
		}
	}
	return deleting.Wait()
}
