package dataflow

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/internal/eventtime"
)

// Horizon is the earliest event time that a future change of a view can have. The watermark of a plan
// that reads the view never passes it, so none of these changes is late. The numbers are stored.
type Horizon eventtime.Instant

// The horizons that are not times.
const (
	Interleaved Horizon = -1 // like NoHorizon, but they may come from Kafka partitions that are not in step
	NoHorizon   Horizon = 0  // the changes are new events, which the reader judges
	AllOpen     Horizon = 1  // any row may still change
)

// Horizon returns the horizon of a column of the published result, given its catalog.ResultTime.Lag.
func (p *Program) Horizon(progress *Progress, lag int64) Horizon {
	at := progress.Watermark.at
	if at == 0 || progress.phase > computing { // the watermark is ahead of the result
		return AllOpen
	}
	if slices.ContainsFunc(p.operators, func(op *operator) bool { return op.Forgets }) {
		for _, name := range [][]byte{progress.Watermark.firstTimer, *p.oldestSession(progress)} {
			if len(name) > 0 {
				at = min(at, eventtime.Read(name))
			}
		}
	}
	return max(AllOpen, Horizon(at.Plus(-lag)))
}

// Trails reports whether a source has a later horizon than in the last transaction that has started.
func (p *Program) Trails(progress *Progress, horizons []Horizon) bool {
	return len(horizons) > 0 && slices.ContainsFunc(p.lanes, func(admit *operator) bool {
		return horizons[admit.firstSource()] > max(AllOpen, Horizon(progress.slots[admit.number].matches))
	})
}

// IsPast reports whether a date or timestamp plus an offset is not after now.
func IsPast(v datum.Value, offset, now int64) bool {
	return eventtime.Of(v).Plus(offset) <= eventtime.UnixEpoch.Plus(now)
}

// expired returns where a Source counts the rows that the ttl of its view has removed.
func (p *Progress) expired(source *operator) *int64 { return &p.slots[source.number].matches }

// firstSource returns the number of the source below the first inputs of op.
func (op *operator) firstSource() int {
	for len(op.inputs) > 0 {
		op = op.inputs[0]
	}
	return op.Source
}
