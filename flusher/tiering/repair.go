package tiering

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/flusher/repair"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
)

// Repair replaces the lost segments of the table of a repair job. restore looks for an identical copy of a
// file. Batches that the log lacks too are given up only if the job accepts a loss.
func (m *Manager) Repair(ctx context.Context, r *job.Run, restore func(context.Context, manifest.File) (repair.FileState, error)) error {
	s, err := m.begin(r.Table)
	if err != nil {
		return err
	}
	lost := map[string]bool{}
	for segments := range maps.Values(s.segments) {
		for i := range segments {
			state, err := restore(ctx, segments[i].File)
			if err == nil && state == repair.FileUnreachable {
				err = errors.New("a node that does not answer may have the only copy of a segment: start or remove that node")
			}
			if err != nil {
				return err
			}
			if state == repair.FileLost {
				lost[segments[i].Path] = true
			}
		}
	}
	if len(lost) == 0 {
		return nil
	}
	return m.options.Locks.With(ctx, r.Table, func() error { return m.replace(ctx, r, lost) })
}

func (m *Manager) replace(ctx context.Context, r *job.Run, lost map[string]bool) error {
	s, err := m.begin(r.Table)
	if err != nil {
		return err
	}
	var gaps []string
	var missing []remnant
	for _, id := range slices.Sorted(maps.Keys(s.segments)) {
		start, err := m.node.State.RowsStart(log.Partition{Table: r.Table, ID: id})
		if err != nil {
			return err
		}
		for _, segment := range s.segments[id] {
			if lost[segment.Path] && segment.First >= start.Offset {
				s.rebuilds = append(s.rebuilds, segment)
			} else if lost[segment.Path] {
				missing = append(missing, remnant{segment, min(start.Offset, segment.Last+1)})
				gaps = append(gaps, fmt.Sprintf("the offsets %d to %d of partition %d", segment.First, min(start.Offset-1, segment.Last), id-log.FirstBatches))
			}
		}
	}
	loss := strings.Join(gaps, ", ") + " for Kafka consumers"
	if r.Full && len(missing) > 0 {
		s.emptied, r.Status.Error = missing, strings.TrimPrefix(r.Status.Error+"; lost "+loss, "; ")
	}
	if !s.isEmpty() {
		err = s.run(ctx)
	}
	if err != nil || len(missing) == len(s.emptied) {
		return err
	}
	return fmt.Errorf("there is no intact copy of %s: copy it from a backup into the data directory, or run REPAIR TABLE %s ACCEPT DATA LOSS to give up %s",
		missing[0].Path, s.table.QualifiedName(), loss)
}
