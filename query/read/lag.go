package read

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/query/call"
)

var errViewLags = problem.New(problem.Serialization, "a materialized view stays behind the other tables of the query").WithHint("subscribe again")

// checkLag returns errViewLags if, in v, a materialized view of p lacks a transaction that another of
// its tables may show. The lag behind a topic or another Raft group does not count, because it may never end.
func (e *Engine) checkLag(v *materializer.View, p *Plan) error {
	if len(p.Tables) < 2 || !slices.ContainsFunc(p.Tables, (*catalog.Table).IsMaterialized) {
		return nil
	}
	c := v.Catalog()
	for _, view := range withSources(c, nil, p.Tables...) {
		if !view.IsMaterialized() || view.Derived.Active == nil {
			continue
		}
		ahead, err := e.sourcesAhead(v, view)
		if err != nil {
			return err
		}
		others := withSources(c, view, p.Tables...)
		if slices.ContainsFunc(withSources(c, nil, ahead...), func(t *catalog.Table) bool { return slices.Contains(others, t) }) {
			return errViewLags
		}
	}
	return nil
}

// sourcesAhead returns the direct sources of a view that have changed since its published result.
func (e *Engine) sourcesAhead(v *materializer.View, view *catalog.Table) (ahead []*catalog.Table, _ error) {
	c, g := v.Catalog(), view.Derived.Active
	s, err := v.ViewStatus(view, g)
	if err != nil || s.Current() || g.Refresh > 0 {
		return nil, err
	}
	published := log.PositionOf(log.Part{Group: c.GroupOf(log.Partition{Table: view.ID}), Index: log.Index(max(s.Index, 1) - 1)})
	for _, in := range matview.Inputs(c, view, g) {
		if !in.Direct {
			continue
		}
		now, err := v.Ends(in.Table)
		if err != nil {
			return nil, err
		}
		if then, err := e.Log.EndsAt(in.Table.ID, in.Table.Partitions, published); err != nil || !slices.Equal(then, now) {
			ahead = append(ahead, in.Table)
		}
	}
	return ahead, nil
}

// withSources returns the definitions in c of tables, and of all from which they derive. It does not
// look at or through except, which may be nil.
func withSources(c *catalog.Catalog, except *catalog.Table, tables ...*catalog.Table) (all []*catalog.Table) {
	var visit func(log.TableID)
	visit = func(id log.TableID) {
		t := c.TableByID(id)
		if t == nil || t == except || slices.Contains(all, t) {
			return
		}
		all = append(all, t)
		if t.Derived != nil && t.Derived.Active != nil {
			for _, s := range t.Derived.Active.Sources {
				visit(s.Table)
			}
		}
	}
	for _, t := range tables {
		visit(t.ID)
	}
	return all
}

// canRead reports whether a live query can read the snapshot of a set instead of the present.
func (e *Engine) canRead(s *call.Snapshot, p *Plan) bool {
	v := s.Hold()
	defer s.Unhold()
	return s.Catalog.Version() == p.catalog && (v == nil || e.checkLag(v, p) == nil)
}
