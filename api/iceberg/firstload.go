package iceberg

import (
	"context"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// flushForFirstLoad flushes a table that has no snapshot, so that a new or rebuilt table is published
// with all of its rows. If that fails or takes too long, an earlier flush will do.
func (s *Catalog) flushForFirstLoad(ctx context.Context, t *catalog.Table) error {
	if published, err := s.Publisher.HasSnapshot(t); published || err != nil {
		return err
	}
	ends := map[log.PartitionID]log.Offset{}
	for id := range log.PartitionID(t.Partitions) {
		ends[id] = s.Log.End(log.Partition{Table: t.ID, ID: id})
	}
	for pause := firstPause; ; pause *= 2 {
		some, all, err := s.flushedUpTo(t, ends)
		if all || err != nil {
			return err
		}
		job, err := s.Flush(ctx, t) // the active job, if any, which may have started too early
		if err == nil && (pause > lastPause || !clock.Sleep(ctx, pause)) {
			err = problem.New(problem.NotReady, "%s is being flushed for the first time", t.QualifiedName()).
				WithHint("try again when %s has completed", job)
		}
		if err == nil {
			continue
		}
		if some {
			return context.Cause(ctx)
		}
		return err
	}
}

// flushedUpTo reports whether any changes of t are flushed, and whether all before ends are.
func (s *Catalog) flushedUpTo(t *catalog.Table, ends map[log.PartitionID]log.Offset) (some, all bool, err error) {
	v, err := s.State.View()
	if err != nil {
		return false, false, fmt.Errorf("open view: %w", err)
	}
	defer v.Close()
	if v.Catalog().TableByID(t.ID) == nil {
		return false, false, problem.New(problem.UnknownTable, "the table was dropped")
	}
	flushed, err := manifest.Ends(v, t)
	all = true
	for id, end := range ends {
		some, all = some || flushed[id] > 0, all && flushed[id] >= end
	}
	return some, all, err
}
