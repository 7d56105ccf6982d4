package readable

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
			if others := r.others.Load(); others != nil && r.state.Require(t.ID) != nil {
				largest = max(largest, others.backlog(r.state.Group(t.ID), t.ID))
			} else {
				largest = max(largest, r.localBacklog(c, t))
			}
		}
	}
	return largest
}

func (r *Tracker) localBacklog(c *catalog.Catalog, t *catalog.Table) (largest int64) {
	for _, g := range t.Derived.Generations() {
		largest = max(largest, r.backlogOf(c, t, g))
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

// Unread returns, for each partition of the stream t, the first offset that a view or queue has yet to
// read. It returns nil if none reads past changes. Stopped readers do not count.
func (r *Tracker) Unread(t *catalog.Table) []log.Offset {
	var elsewhere log.GroupSet
	others := r.others.Load()
	for _, reader := range r.state.Catalog().Readers(t.ID) {
		if others != nil && r.state.Require(reader.ID) != nil {
			elsewhere = elsewhere.With(r.state.Group(reader.ID))
		}
	}
	first := r.unreadIn(t, ^elsewhere)
	for g := range elsewhere.All() {
		if more, err := others.unread(g, t.ID); err != nil || more != nil { // after an error, everything is unread
			first = lowest(first, more, t.Partitions)
		}
	}
	return first
}

// unreadIn is Unread for the readers in some groups.
func (r *Tracker) unreadIn(t *catalog.Table, groups log.GroupSet) (first []log.Offset) {
	c := r.state.Catalog()
	for _, reader := range c.Readers(t.ID) {
		if !groups.Has(r.state.Group(reader.ID)) {
			continue
		}
		for _, g := range reader.Derived.Generations() {
			s, err := r.ViewStatus(reader, g)
			if g.Refresh > 0 || err == nil && (s.Stopped || s.Role == matview.Retired) {
				continue
			}
			for i, in := range matview.Inputs(c, reader, g) {
				var cursor matview.Cursor // if it is unknown, everything is unread
				if err == nil && i < len(s.Cursors) {
					cursor = s.Cursors[i]
				}
				if in.Table != nil && in.Table.ID == t.ID && (!in.Direct || !cursor.Done) {
					first = lowest(first, cursor.Next, t.Partitions)
				}
			}
		}
	}
	return first
}

// lowest returns the least offset of each of n partitions. A nil a has no offsets, and b lacks only zeros.
func lowest(a, b []log.Offset, n int) []log.Offset {
	least := make([]log.Offset, n)
	copy(least, b)
	for p, offset := range a {
		least[p] = min(least[p], offset)
	}
	return least
}
