package read

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/align"
	"kalamlog.dev/kalam/query/call"
)

// If a view does not catch up in time, a SELECT gets the warning, and a live query the error.
const lagWarning = "a materialized view stays behind the other tables of the query"

var errViewLags = problem.New(problem.Overloaded, lagWarning).WithHint("subscribe again")

// aligned returns the plan for one execution that sees its views at the position of their sources. In a
// REPEATABLE READ transaction, checkUnchanged rejects a view that has lagged.
func (e *Engine) aligned(c *call.Call, p *Plan) *Plan {
	if len(p.Tables) < 2 || c.Snapshot != nil || !slices.ContainsFunc(p.Tables, (*catalog.Table).IsMaterialized) {
		return p
	}
	q := *p
	q.align = align.New(e.Log, e.Materializer, p.appendCurrent(nil))
	return &q
}

// appendCurrent appends the tables that p reads without AS OF.
func (p *Plan) appendCurrent(ids []log.TableID) []log.TableID {
	for _, t := range p.Tables {
		if p.readsCurrent(t) {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// canRead reports whether a live query can read the snapshot of a set instead of the present.
func (e *Engine) canRead(s *call.Snapshot, p *Plan) bool {
	v := s.Hold()
	defer s.Unhold()
	unusable := func(t *catalog.Table) bool {
		return e.Materializer.ViewFailure(t) != nil || !e.Materializer.WasWhole(t.ID, s.Position)
	}
	return s.Catalog.Version() == p.catalog && !slices.ContainsFunc(p.Tables, unusable) && (v == nil || p.align.Check(v) == nil)
}
