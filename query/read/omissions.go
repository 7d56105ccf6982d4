package read

import (
	"context"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/duck"
)

// warnOfOmissions returns out with a warning for each materialized view of p that omits rows.
func (e *Engine) warnOfOmissions(c *call.Call, p *Plan, out result.Sink) result.Sink {
	for _, t := range p.currentViews() {
		if e.showsOmissions(c.Caller, t) {
			out = warned{out, "materialized view " + t.QualifiedName() + " omits rows because of errors; its owner can see them in system.view_errors"}
		}
	}
	return out
}

// warnOfMissingParts returns out with a warning for each table that p reads at a position of other Raft groups.
func (e *Engine) warnOfMissingParts(ctx context.Context, c *call.Call, p *Plan, out result.Sink) result.Sink {
	if len(p.past) == 0 || e.Materializer.Catalog().Groups() == 1 {
		return out
	}
	all, _ := e.moments(ctx, c, p.past) // the query gets the error again
	for _, past := range all {
		moments := []*duck.Moment{&past.Moment}
		if past.Changes != nil {
			moments = []*duck.Moment{past.Changes.Since, past.Changes.Until}
		}
		group := e.Materializer.Catalog().GroupOf(log.Partition{Table: past.Table.ID})
		if slices.ContainsFunc(moments, func(m *duck.Moment) bool {
			return m != nil && !m.ByTime && !m.Position.IsZero() && m.Position.Part(group).Index == 0
		}) {
			out = warned{out, fmt.Sprintf("the position has no part for Raft group %d, so it precedes all rows of %s; use a time, or the position of a query",
				group, past.Table.QualifiedName())}
		}
	}
	return out
}

// showsOmissions reports whether t or a view that it reads has errors of which the caller may learn. A
// failed row has no values that a policy could check, so no policy on its way may restrict the caller.
func (e *Engine) showsOmissions(caller identity.Caller, t *catalog.Table) bool {
	omits := false
	for _, s := range e.Materializer.Readiness().Upstream(t) {
		omits = omits || s.Errors > 0
	}
	if !omits {
		return false
	}
	c := e.Materializer.Catalog()
	k := authorize.For(c, caller)
	restricts := func(s catalog.Source) bool {
		source := c.TableByID(s.Table)
		return source == nil || !k.ShowsAllRows(source)
	}
	for view := range e.Materializer.Readiness().Upstream(t) {
		if !k.ShowsAllRows(view) || slices.ContainsFunc(view.Derived.Active.Sources, restricts) {
			return false
		}
	}
	return k.Require(identity.Select, t) == nil
}

// warned adds a warning to a result.
type warned struct {
	result.Sink
	warning string
}

func (w warned) End(s result.Summary) error {
	s.Warnings = append(s.Warnings, w.warning)
	return w.Sink.End(s)
}
