package read

import (
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/result"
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
