package derived

import (
	"cmp"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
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
