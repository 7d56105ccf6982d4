package lake

import (
	"errors"
	"fmt"
	"math"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
)

var errNoPosition = errors.New("lake: the flushed changes end at no position")

// positionOf returns the position of the last flushed change. The error wraps errNoPosition if a
// change up to that position is not flushed, as after the partial flushes on a full disk.
func (p *Publisher) positionOf(v *materializer.View, t *catalog.Table, flushed map[log.PartitionID]log.Offset) (log.Position, error) {
	last, next := log.Index(0), log.Index(math.MaxUint64)
	for id := range log.PartitionID(t.Partitions) {
		before, after, err := p.indexesAround(v, log.Partition{Table: t.ID, ID: id}, flushed[id])
		if err != nil {
			return log.Position{}, err
		}
		last, next = max(last, before), min(next, after)
	}
	span, err := p.options.State.Readiness().FirstSpan(t.ID, func(s matview.Span) bool { return s.To >= last })
	if err != nil {
		return log.Position{}, err
	}
	if span.From <= last { // a view's result is complete only at the end of its span
		last = span.To
	}
	group := v.Catalog().GroupOf(log.Partition{Table: t.ID})
	if next <= last || last > v.Position().Part(group).Index {
		return log.Position{}, problem.New(problem.NotReady, "%s is only partly flushed", t.QualifiedName()).
			WithHint("run FLUSH TABLE, or wait for the next flush").Because(errNoPosition)
	}
	return log.PositionOf(log.Part{Group: group, Index: last}), nil
}

// indexesAround returns the Raft indexes of the changes before and at an offset.
func (p *Publisher) indexesAround(v *materializer.View, part log.Partition, at log.Offset) (before, after log.Index, err error) {
	start, err := v.Start(part)
	end, failed := v.End(part)
	before, after, err = start.Index, math.MaxUint64, errors.Join(err, failed)
	if err == nil && at > start.Offset {
		before, err = p.indexAt(part, at-1)
	}
	if err == nil && at < end {
		after, err = p.indexAt(part, at)
	}
	return before, after, err
}

func (p *Publisher) indexAt(part log.Partition, at log.Offset) (log.Index, error) {
	records, err := p.options.Log.Read(part, at, 1)
	if err != nil {
		return 0, err
	}
	if len(records) == 0 {
		return 0, fmt.Errorf("read log of partition %d: it ends before offset %d", part.ID, at)
	}
	return records[0].Index, nil
}
