package archiving

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kalamlog.dev/kalam/log"
)

// history is a sequence of runs, oldest first, each of which ends where the next begins.
type history []run

// historiesOf returns a history for each run that no other continues, in the order of these runs.
func historiesOf(runs []run) (all []history) {
	byID, continued := liveRuns(runs), map[string]bool{}
	for _, r := range byID {
		if byID[r.Parent].precedes(r) {
			continued[r.Parent] = true
		}
	}
	for _, r := range runs {
		if !r.Expired && !continued[r.ID] {
			all = append(all, ancestry(byID, r))
		}
	}
	return all
}

// liveRuns returns the runs that are not being deleted, by ID.
func liveRuns(runs []run) map[string]run {
	byID := map[string]run{}
	for _, r := range runs {
		if !r.Expired {
			byID[r.ID] = r
		}
	}
	return byID
}

// ancestry omits what a parent has archived after its child began.
func ancestry(byID map[string]run, last run) history {
	h := history{last}
	for parent, ok := byID[last.Parent]; ok && len(h) < len(byID); parent, ok = byID[parent.Parent] {
		parent.To = h.last().From
		if parent.Base != nil && parent.Base.Time > parent.To.Time {
			parent.Base = nil
		}
		h = append(h, parent)
	}
	slices.Reverse(h)
	return h
}

func (h history) last() run { return h[len(h)-1] }

// bases returns the points of the base backups, oldest first.
func (h history) bases() (all []point) {
	for _, r := range h {
		if r.Base != nil {
			all = append(all, *r.Base)
		}
	}
	return all
}

func (h history) has(id string) bool {
	return slices.ContainsFunc(h, func(r run) bool { return r.ID == id })
}

// replaces reports whether h has taken over from other, after a gap or a restore. Otherwise they are
// different databases.
func (h history) replaces(other history) bool {
	own := slices.IndexFunc(h, func(r run) bool { return !other.has(r.ID) })
	return own >= 0 && h.last().Origin == other.last().Origin && other.last().precedes(h[own])
}

// Range is a period without gaps in the archive of one cluster.
type Range struct {
	Name    string // see history.name
	Cluster string
	Backups int     // the number of base backups; without one, nothing can be restored
	Damage  error   // why the range cannot be described, or nil
	Holes   []error // missing objects, without which some of its moments cannot be restored

	From, To    time.Time
	First, Last log.Position
}

// name returns the ID of the oldest run that no other history has, so that new runs do not change it.
func (h history) name(all []history) string {
	for _, r := range h {
		if !slices.ContainsFunc(all, func(other history) bool { return other.last().ID != h.last().ID && other.has(r.ID) }) {
			return r.ID
		}
	}
	return h.last().ID
}

func (h history) describe(all []history) Range {
	last, bases, first := h.last(), h.bases(), h[0].From
	if len(bases) > 0 {
		first = bases[0]
	}
	return Range{
		Name: h.name(all), Cluster: last.Cluster, Backups: len(bases), Damage: last.damage,
		From: time.UnixMicro(first.Time).UTC(), To: time.UnixMicro(last.To.Time).UTC(), First: first.position(), Last: last.To.position(),
	}
}

// String describes the range in one line.
func (r Range) String() string {
	name := fmt.Sprintf("range %s of cluster %s", r.Name, r.Cluster)
	switch {
	case r.Damage != nil:
		return fmt.Sprintf("%s: %v", name, r.Damage)
	case r.Backups == 0:
		return fmt.Sprintf("%s: up to %s, but without a base backup", name, r.To.Format(TimeLayout))
	}
	return fmt.Sprintf("%s: %s to %s, positions %s to %s", name, r.From.Format(TimeLayout), r.To.Format(TimeLayout), r.First, r.Last)
}

// Ranges returns the ranges of the archive, ordered by their ends. A location that is no archive has none.
func (a *Archive) Ranges(ctx context.Context) (all []Range, _ error) {
	runs, err := a.runs(ctx, "")
	histories := historiesOf(runs)
	for _, h := range slices.Backward(histories) {
		all = append(all, h.describe(histories))
	}
	return all, err
}
