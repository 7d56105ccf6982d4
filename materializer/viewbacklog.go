package materializer

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/mutation"
)

// awaitViews delays a batch that writes rows to tables whose views are far behind.
func (w *Writer) awaitViews(ctx context.Context, b *mutation.Batch) error {
	if w.throttle == nil {
		return nil
	}
	rows := 0
	for i := range b.Mutations {
		m := &b.Mutations[i]
		if m.Op.IsRowOp() && m.Op != mutation.Check {
			rows++
		}
		if rows == 0 || i+1 < len(b.Mutations) && b.Mutations[i+1].Partition.Table == m.Partition.Table {
			continue
		}
		if len(w.catalog().Readers(m.Partition.Table)) > 0 {
			if err := w.throttle.Wait(ctx, m.Partition.Table, rows); err != nil {
				return err
			}
		}
		rows = 0
	}
	return nil
}

// viewBacklog returns the largest backlog of the views and queues that read a table, directly or not.
func (m *Materializer) viewBacklog(id log.TableID) (largest int64) {
	c, ids := m.Catalog(), []log.TableID{id}
	for i := 0; i < len(ids); i++ { // ids grows
		for _, t := range c.Readers(ids[i]) {
			if slices.Contains(ids, t.ID) {
				continue
			}
			ids = append(ids, t.ID)
			for _, g := range t.Derived.Generations() {
				largest = max(largest, m.backlogOf(c, t, g))
			}
		}
	}
	return largest
}

// backlogOf omits what slower writers would not reduce: the existing rows in a build, the records of
// topics, and changes that wait for a stopped view. A failed read counts as no backlog.
func (m *Materializer) backlogOf(c *catalog.Catalog, t *catalog.Table, g *catalog.Generation) int64 {
	s, err := m.ViewStatus(t, g)
	if err != nil {
		return 0
	}
	if g != t.Derived.Active || g.Refresh > 0 || !s.Filled(g) {
		return s.Backlog
	}
	n := s.Backlog
	for i, in := range matview.Inputs(c, t, g) {
		if m.ViewFailure(in.Table) != nil {
			return s.Backlog
		}
		if in.Table == nil || in.Direct || in.Table.Topic != nil {
			continue
		}
		if ends, err := endsOf(in.Table, m.VisibleEnd); err == nil {
			n += unfed(&s, i, ends)
		}
	}
	return n
}
