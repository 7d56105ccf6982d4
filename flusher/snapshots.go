package flusher

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
)

// snapshotExpiry removes the Iceberg snapshots that package lake has published.
type snapshotExpiry struct {
	checked time.Time
	pause   time.Duration
}

// run removes expired snapshots. On a full disk, it also removes those that may pin replaced files,
// so that readers never keep writers waiting.
func (e *snapshotExpiry) run(ctx context.Context, f *Flusher) error {
	now, full := f.options.Clock.Now(), f.full()
	if !full && !clock.Elapsed(e.checked, now, e.pause) {
		return nil
	}
	v, err := f.options.State.View()
	if err != nil {
		return fmt.Errorf("open view: %w", err)
	}
	batches, next, err := manifest.ExpireSnapshots(v, now.UnixMicro(), full)
	if closeView(v, &err); err != nil {
		return err
	}
	for _, b := range batches {
		if err := f.attempt(ctx, b); err != nil {
			return fmt.Errorf("expire snapshots: %w", err)
		}
	}
	if e.checked, e.pause = now, 0; next != math.MaxInt64 {
		e.pause = min(time.UnixMicro(next).Sub(now), time.Minute)
	}
	return nil
}

// readTrimmable is like readTableFiles, but no log start lies after the end of a snapshot. The rows
// that are current in a snapshot therefore stay in the history.
func readTrimmable(v *materializer.View, t *catalog.Table) (*tableFiles, error) {
	files, err := readTableFiles(v, t)
	if err != nil || !files.mayTrim() {
		return files, err
	}
	snapshots, err := manifest.Snapshots(v, t.ID)
	for _, s := range snapshots {
		for p, start := range files.logStarts {
			files.logStarts[p] = min(start, s.Ends[log.PartitionID(p)])
		}
	}
	return files, err
}

// lacksElementIDs reports whether a run has lists in the form of earlier releases, which Iceberg
// readers cannot read. It is false if the run cannot be read.
func (f *Flusher) lacksElementIDs(ctx context.Context, t *catalog.Table, run *manifest.Run) bool {
	schema := t.SchemaAt(run.Files[0].Schema)
	if schema == nil || !slices.ContainsFunc(schema.Columns, func(c row.Column) bool { return c.Type.Kind == datum.List }) {
		return false
	}
	layout, err := datafile.NewLayout(schema)
	if err != nil {
		return false
	}
	object, err := f.store(ctx).Open(run.Files[0].Path)
	if err != nil {
		return false
	}
	defer object.Close()
	r, err := datafile.NewReader(layout, object, object.Size())
	return err == nil && !r.HasElementIDs()
}
