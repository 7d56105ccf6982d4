package derived

import (
	"cmp"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/viewplan"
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

// warnOfExpiry points out a lateness that drops events which arrive in order, or that leaves the disk growing.
func (d *derivation) warnOfExpiry() {
	g := &d.generation
	for _, i := range dataflow.TimedSources(g.Plan) {
		if t := d.catalog.TableByID(g.Sources[i].Table); t.IsMaterialized() {
			if why := dataflow.ReaderWarning(t.Derived.Generations()[0].Plan); why != "" {
				d.warnings = append(d.warnings, "source "+t.QualifiedName()+": "+why)
			}
		}
	}
	if g.Lateness > 0 && d.old != nil && d.old.Kind != catalog.Stream && d.table.Options.History == 0 {
		d.warnings = append(d.warnings, "replaced and deleted rows stay on disk until you set the option history")
	}
}

// kafkaPartitions returns the number of partitions of topics whose records reach t, and whether t
// loses the order that each of them has.
func kafkaPartitions(c *catalog.Catalog, t *catalog.Table) (n int, mixed bool) {
	if t.Topic != nil {
		n = t.Topic.Partitions
	} else if t.Derived != nil {
		for _, s := range t.Derived.Generations()[0].Sources {
			more, before := kafkaPartitions(c, c.TableByID(s.Table))
			n, mixed = n+more, mixed || before
		}
	}
	return n, mixed || n > 1 && (t.Kind != catalog.Stream || n > t.Partitions)
}

// lanesOf returns the most partitions of a topic that g reads, directly or through streams, or 0.
func lanesOf(c *catalog.Catalog, g *catalog.Generation) (lanes int) {
	for _, s := range g.Sources {
		if t := c.TableByID(s.Table); t.Topic != nil {
			lanes = max(lanes, t.Partitions)
		} else if t.Derived != nil && t.Kind == catalog.Stream {
			lanes = max(lanes, lanesOf(c, t.Derived.Generations()[0]))
		}
	}
	return lanes
}
