package readiness

import (
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
)

// Backlog returns the largest backlog of the views and queues that read a table, directly or not.
func (r *Tracker) Backlog(id log.TableID) (largest int64) {
	c, ids := r.state.Catalog(), []log.TableID{id}
	for i := 0; i < len(ids); i++ { // ids grows
		for _, t := range c.Readers(ids[i]) {
			if slices.Contains(ids, t.ID) {
				continue
			}
			ids = append(ids, t.ID)
			for _, g := range t.Derived.Generations() {
				largest = max(largest, r.backlogOf(c, t, g))
			}
		}
	}
	return largest
}

// backlogOf omits what slower writers would not reduce: the existing rows in a build, and changes
// that wait for a stopped view. A failed read counts as no backlog.
func (r *Tracker) backlogOf(c *catalog.Catalog, t *catalog.Table, g *catalog.Generation) int64 {
	s, err := r.ViewStatus(t, g)
	if err != nil {
		return 0
	}
	if g != t.Derived.Active || g.Refresh > 0 || !s.Filled(g) {
		return s.Backlog
	}
	n := s.Backlog
	for i, in := range matview.Inputs(c, t, g) {
		if r.ViewFailure(in.Table) != nil {
			return s.Backlog
		}
		if in.Table == nil || in.Direct {
			continue
		}
		if ends, err := in.Table.Ends(r.state.VisibleEnd); err == nil {
			n += s.Unfed(i, ends)
		}
	}
	return n
}
