package archive

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
)

// EventsAt implements materializer.EventFiles.
func (a *Archive) EventsAt(ctx context.Context, p log.Partition, offsets []log.Offset, maxBytes int) ([]row.Change, error) {
	return a.readNewest(p.Table, func(t *Table) ([]row.Change, error) { return t.eventsAt(ctx, p.ID, offsets, maxBytes) })
}

// ChangesFrom implements materializer.EventFiles.
func (a *Archive) ChangesFrom(ctx context.Context, p log.Partition, from, end log.Offset, maxBytes int) ([]row.Change, error) {
	return a.readNewest(p.Table, func(t *Table) ([]row.Change, error) { return t.Read(ctx, p.ID, from, end, NewRows, maxBytes) })
}

// readNewest repeats a failed read if the files have changed meanwhile.
func (a *Archive) readNewest(id log.TableID, read func(*Table) ([]row.Change, error)) (changes []row.Change, failed error) {
	for version := int64(-1); ; {
		t, err := a.StoredTable(id)
		if err != nil {
			return nil, err
		}
		if t.version == version && errors.Is(failed, fs.ErrNotExist) && problem.As(failed) == nil {
			return nil, problem.New(problem.Internal, "a data file of %s is missing", t.definition.QualifiedName()).WithHint(manifest.RepairHint).Because(failed)
		} else if t.version == version {
			return nil, failed
		}
		if changes, failed = read(t); failed == nil {
			return changes, nil
		}
		version = t.version
	}
}

func (t *Table) eventsAt(ctx context.Context, p log.PartitionID, offsets []log.Offset, maxBytes int) ([]row.Change, error) {
	for {
		sorted := make([]row.Change, len(offsets))
		for i, at := range slices.Sorted(slices.Values(offsets)) {
			sorted[i].Offset = at
		}
		l := lookup{Table: t, partition: p, detail: NewRows, room: maxBytes}
		if len(offsets) == 1 {
			l.room = math.MaxInt
		}
		if err := l.load(ctx, sorted); errors.Is(err, errTooLarge) {
			offsets = offsets[:max(1, min(len(offsets), l.rows)/2)]
			continue
		} else if err != nil {
			return nil, err
		}
		events := make([]row.Change, len(offsets))
		for i, at := range offsets {
			j, _ := search(sorted, at)
			events[i] = sorted[j]
		}
		return events, nil
	}
}
