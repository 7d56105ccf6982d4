package archive

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// The functions of this file locate changes that a purge or local_retention has taken out of the log. They fail with
// problem.Trimmed for those that were removed from it without their positions.

// EndsAt returns the offsets at which the partitions of t ended at a position.
func (a *Archive) EndsAt(t *catalog.Table, at log.Position) ([]log.Offset, error) {
	return manifest.InView(a.options.State, func(v *materializer.View) ([]log.Offset, error) {
		return manifest.EndsAt(v, a.options.Log, t, at)
	})
}

func (a *Archive) spanOf(p log.Partition, at log.Offset) (manifest.Span, error) {
	return manifest.InView(a.options.State, func(v *materializer.View) (manifest.Span, error) {
		return manifest.SpanOf(v, p, at)
	})
}

// indexOf returns the Raft index of a change.
func (a *Archive) indexOf(p log.Partition, at log.Offset) (log.Index, error) {
	if records, err := a.options.Log.Read(p, at, 1); len(records) > 0 {
		return records[0].Index, nil
	} else if !problem.Is(err, problem.Trimmed) {
		return 0, err
	}
	s, err := a.spanOf(p, at)
	if err != nil {
		return 0, err
	}
	return s.Index(at), nil
}

// PositionBefore returns the position before a change of a table with one partition.
func (a *Archive) PositionBefore(t *catalog.Table, at log.Offset) (none log.Position, err error) {
	p := log.Partition{Table: t.ID}
	index, err := a.indexOf(p, at)
	if err != nil {
		return none, err
	}
	group := a.options.Log.GroupOf(p)
	before := log.PositionOf(log.Part{Group: group, Index: index - 1})
	ends, err := a.EndsAt(t, before)
	if err != nil || ends[0] == at {
		return before, err
	}
	return log.PositionOf(log.Part{Group: group, Index: index, Seen: uint32(at - ends[0])}), nil
}

// PositionAtTime returns the position after the last kept change of a table before a time.
func (a *Archive) PositionAtTime(ctx context.Context, id log.TableID, micros int64) (at log.Position, err error) {
	t, err := a.Table(id)
	if err != nil {
		return at, err
	}
	for i, cut := range t.cut {
		p := log.Partition{Table: id, ID: log.PartitionID(i)}
		if max(cut, t.definition.FirstOffset) < a.options.Log.Start(p) { // avoids reading files in vain
			return at, errRemoved()
		}
		_, before, err := t.AtTime(ctx, p.ID, a.options.Log.End(p), micros)
		part := log.Part{Group: a.options.Log.GroupOf(p)}
		if before != nil {
			part.Index, err = a.indexOf(p, before.Offset)
		}
		if err != nil {
			return at, err
		}
		at = at.Max(log.PositionOf(part))
	}
	return at, nil
}
