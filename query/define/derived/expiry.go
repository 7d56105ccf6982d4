package derived

import (
	"cmp"
	"math"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/view/viewplan"
)

// setExpiryOption applies lateness, idle_timeout or event_time.
func (d *derivation) setExpiryOption(o parse.Option) (err error) {
	switch e := &d.generation.Expiry; o.Name {
	case "lateness":
		e.Lateness, err = option.DurationWithin(o, time.Millisecond)
	case "idle_timeout":
		e.IdleTimeout, err = option.DurationWithin(o, time.Second)
	default:
		e.EventTime = append(e.EventTime, option.Names(o)...)
	}
	return err
}

// checkExpiry rejects options that would have no effect on the planned query.
func (d *derivation) checkExpiry() error {
	switch g := &d.generation; {
	case g.Lateness > 0 && g.Refresh > 0:
		return problem.New(problem.InvalidDefinition, "lateness cannot be combined with refresh, which keeps no state")
	case g.Lateness == 0 && (g.IdleTimeout > 0 || g.EventTime != nil):
		return problem.New(problem.InvalidDefinition, "event_time and idle_timeout need the option lateness")
	}
	return nil
}

// planWithExpiry plans the query. Retention enforces the ttl of a stream. That of any other view becomes
// a part of the plan, and the default of its lateness.
func (d *derivation) planWithExpiry(o viewplan.Options) (viewplan.Result, error) {
	g, t := &d.generation, d.table
	if t.Options.TTL > 0 && t.Kind != catalog.Stream {
		plain, err := viewplan.Build(g.Query, o)
		if err != nil {
			return plain, err
		}
		if !plain.AppendOnly || t.Kind != "" || d.Table.Key != nil {
			g.TTL, g.Lateness, t.Options.TTL = t.Options.TTL, cmp.Or(g.Lateness, min(t.Options.TTL, limit.Duration(option.Longest))), 0
		}
	}
	o.Expiry = g.Expiry
	planned, err := viewplan.Build(g.Query, o)
	if planned.KeepsEvents {
		d.warnings = append(d.warnings, "a join or window function keeps all its rows despite the lateness; EXPLAIN shows which operators are freed")
	}
	return planned, err
}

// describeEvents records how events reach the planned generation, and how they leave it.
func (d *derivation) describeEvents() {
	g := &d.generation
	g.Frontier, g.Interleaved = d.planned.Frontier, false
	for i, s := range g.Sources {
		if t := d.catalog.TableByID(s.Table); s.Events.Timed {
			g.Interleaved = g.Interleaved || kafkaPartitions(d.catalog, t, map[log.TableID]int{}) == mixed
			g.Sources[i].Events.Relayed = relays(d.catalog, t, map[log.TableID]bool{})
		}
	}
}

// relays returns catalog.EventTime.Relayed for the source t.
func relays(c *catalog.Catalog, t *catalog.Table, seen map[log.TableID]bool) bool {
	if !t.IsMaterialized() || seen[t.ID] {
		return false
	}
	seen[t.ID] = true
	g := t.Derived.Generations()[0]
	return slices.ContainsFunc(g.Sources, func(s catalog.Source) bool {
		from := c.TableByID(s.Table)
		return (s.Events.Timed || g.Lateness == 0) && from.IsMaterialized() &&
			(!dataflow.IsStateless(from.Derived.Generations()[0].Plan) || relays(c, from, seen))
	})
}

// warnOfExpiry points out options that leave the state or the disk growing, or that shrink the result.
func (d *derivation) warnOfExpiry() {
	g := &d.generation
	for _, s := range g.Sources {
		switch t := d.catalog.TableByID(s.Table); {
		case matview.FollowsHorizon(t, s.Events) && matview.NeverCloses(t, s.Events, dataflow.IsStateless(t.Derived.Active.Plan)):
			d.warnings = append(d.warnings, "the lateness frees no state, because rows of any age can change in "+t.QualifiedName()+
				"; give that a lateness for the same time, or read its sources")
		case revisesEvents(t, s.Events):
			d.warnings = append(d.warnings, "a change of a table that "+t.QualifiedName()+" joins can be late here; name the same time in the event_time of "+t.QualifiedName())
		case g.Lateness == 0 && !d.Queue && t.IsMaterialized() && t.Derived.Generations()[0].TTL > 0:
			d.warnings = append(d.warnings, "rows that expire from "+t.QualifiedName()+" also leave this view, unless it has a lateness")
		}
	}
	if g.Lateness > 0 && d.old != nil && d.old.Kind != catalog.Stream && d.table.Options.History == 0 {
		d.warnings = append(d.warnings, "replaced and deleted rows stay on disk until you set the option history")
	}
}

// revisesEvents reports whether t joins its events with tables, and has no horizon for their time.
func revisesEvents(t *catalog.Table, e catalog.EventTime) bool {
	if !matview.FollowsHorizon(t, e) {
		return false
	}
	g := t.Derived.Active
	_, bounded := g.Frontier.LagOf(t, e)
	return !bounded && g.Lateness > 0 && slices.ContainsFunc(g.Sources, func(s catalog.Source) bool { return !s.Events.Timed })
}

// mixed exceeds the partitions of any table.
const mixed = math.MaxInt32

// kafkaPartitions returns the number of partitions of topics whose records reach t, or mixed if t
// loses the order that each of them has.
func kafkaPartitions(c *catalog.Catalog, t *catalog.Table, known map[log.TableID]int) int {
	n, ok := known[t.ID]
	if ok {
		return n
	}
	if t.Topic != nil {
		n = t.Topic.Partitions
	} else if t.Derived != nil {
		for _, s := range t.Derived.Generations()[0].Sources {
			n += kafkaPartitions(c, c.TableByID(s.Table), known)
		}
	}
	if n > 1 && (t.Kind != catalog.Stream || n > t.Partitions) {
		n = mixed
	}
	known[t.ID] = n
	return n
}

// lanesOf returns the most partitions of a topic that g reads, directly or through streams, or 0.
func lanesOf(c *catalog.Catalog, g *catalog.Generation, seen map[log.TableID]bool) (lanes int) {
	for _, s := range g.Sources {
		if t := c.TableByID(s.Table); t.Topic != nil {
			lanes = max(lanes, t.Partitions)
		} else if t.Derived != nil && t.Kind == catalog.Stream && !seen[t.ID] {
			seen[t.ID] = true
			lanes = max(lanes, lanesOf(c, t.Derived.Generations()[0], seen))
		}
	}
	return lanes
}
