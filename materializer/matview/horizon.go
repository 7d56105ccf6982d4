package matview

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
)

// FollowsHorizon reports whether the watermark of a reader may have to wait for its source t.
func FollowsHorizon(t *catalog.Table, e catalog.EventTime) bool {
	return e.Timed && e.Column != catalog.SourceTimestamp && t.IsMaterialized() && t.Derived.Active != nil
}

// IsFollowed reports whether the generation g of t has a ttl, and a reader that keeps the expired rows.
func IsFollowed(c *catalog.Catalog, t *catalog.Table, g *catalog.Generation) bool {
	return g.TTL > 0 && slices.ContainsFunc(c.Readers(t.ID), func(reader *catalog.Table) bool {
		return slices.ContainsFunc(reader.Sources(), func(s catalog.Source) bool { return s.Table == t.ID && FollowsHorizon(t, s.Events) })
	})
}

func (u *update) isFollowed() bool { return u.generation.followed || u.status.Followed }

// NeverCloses reports whether the view t can change rows with any event time, however old. stateless
// describes its plan.
func NeverCloses(t *catalog.Table, e catalog.EventTime, stateless bool) bool {
	f := t.Derived.Active.Frontier
	_, bounded := f.LagOf(t, e)
	prompt := stateless || f != nil && f.Prompt
	return !bounded && (!prompt || e.Relayed)
}

// Horizon returns the horizon of the view t, whose active generation has the status s and the program p.
func (s *Status) Horizon(t *catalog.Table, p *dataflow.Program, e catalog.EventTime) dataflow.Horizon {
	switch lag, bounded := t.Derived.Active.Frontier.LagOf(t, e); {
	case s.Role == Waiting, NeverCloses(t, e, p.IsStateless()):
		return dataflow.AllOpen
	case bounded:
		return p.Horizon(&s.Progress, lag)
	case p.IsStateless():
		return dataflow.NoHorizon
	}
	return dataflow.Interleaved // a join loses the order of partitions
}

// hasExpired reports whether the ttl of a view explains why it has deleted a row with an event time.
func (in *Input) hasExpired(r datum.Row, now int64) (expired bool) {
	if !FollowsHorizon(in.Table, in.Events) || in.Table.Derived.Active.Frontier == nil {
		return false
	}
	for _, t := range in.Table.Derived.Active.Frontier.Times {
		if t.Leaves == nil {
			continue
		}
		place := in.Table.Schema().ColumnByID(in.Table.QueryColumns()[t.Column].ID)
		if !dataflow.IsPast(r.Column(place), *t.Leaves, now) {
			return false
		}
		expired = true
	}
	return expired
}

// horizons returns dataflow.Transaction.Horizons.
func (u *update) horizons() (all []dataflow.Horizon, _ error) {
	if u.generation.Lateness == 0 || u.generation.layout != nil { // see backdated
		return nil, nil
	}
	interleaved := u.generation.Interleaved || u.feature.step.Produced()
	for i := range u.generation.inputs {
		h, err := u.horizon(i)
		if err != nil {
			return nil, err
		}
		if h == dataflow.NoHorizon && interleaved {
			h = dataflow.Interleaved
		}
		if h == dataflow.NoHorizon {
			continue
		}
		if all == nil {
			all = make([]dataflow.Horizon, len(u.generation.inputs))
		}
		all[i] = h
	}
	return all, nil
}

// followHorizons handles a batch without a task or deltas, in which a source may have closed windows.
func (u *update) followHorizons(out log.Appender) error {
	all, err := u.horizons()
	if err != nil {
		return err
	}
	u.trails = u.status.Serves() && u.generation.program.Trails(&u.status.Progress, all)
	if !u.trails && u.status.Current() {
		return nil
	}
	return u.advance(nil, out)
}

// horizon returns the horizon of source i. A direct one has already been updated for this batch.
func (u *update) horizon(i int) (dataflow.Horizon, error) {
	in := &u.generation.inputs[i]
	if !in.Direct || !FollowsHorizon(in.Table, in.Events) {
		return u.status.Cursors[i].Horizon, nil
	}
	source, err := u.feature.prepare(in.Table)
	if err != nil {
		return dataflow.NoHorizon, err
	}
	active := source.generations[0]
	s, err := ReadStatus(u.feature.step.Ordered(active.state))
	return s.Horizon(in.Table, active.program, in.Events), err
}
