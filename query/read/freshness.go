package read

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/read/freshness"
)

// Freshness returns the tables of a plan that do not follow their source according to c.
func (e *Engine) Freshness(c *catalog.Catalog, caller identity.Caller, p *Plan) freshness.Report {
	if !freshness.AnyMarked(c) {
		return nil
	}
	return freshness.Inspect(c, e.Policies, caller, p.names()...)
}

// ForMaintenance returns the plan of a query that no user reads. It also reads the views of abandoned tables,
// so that these stay correct until the mark is cleared.
func (p *Plan) ForMaintenance() *Plan {
	q := *p
	q.maintains = true
	return &q
}

// checkFreshness returns out with a warning for each table of p that does not follow its source. It fails like
// freshness.Report.Check.
func (e *Engine) checkFreshness(ctx context.Context, st call.Statement, p *Plan, out result.Sink) (result.Sink, error) {
	if p.maintains || st.Caller.Maintains {
		return out, nil
	}
	report := e.Freshness(st.Catalog(e.Materializer), st.Caller, p)
	for _, text := range report.Warnings() {
		out = warned{out, text}
	}
	return out, report.Check(ctx)
}

// names returns the tables and views that the text of the query names.
func (p *Plan) names() (all []freshness.Name) {
	for _, r := range p.readings {
		var name freshness.Name
		switch {
		case r.within != nil || r.computed != nil:
			continue
		case r.table != nil:
			name = freshness.NameOf(r.table)
		default:
			name = freshness.Name{r.view.Namespace, r.view.Name}
		}
		if !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}
