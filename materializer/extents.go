package materializer

import "kalamlog.dev/kalam/materializer/extent"

// This file maintains the extents of columns. Each group stores those of its own tables, and readers get
// their union.

// Extents returns extents that cover all rows which this node has applied.
func (m *Materializer) Extents() *extent.Set { return m.allExtents.Load() }

// Extents returns extents that cover the rows which p has evaluated, even those that were undone.
func (p *Preview) Extents() *extent.Set { return p.extents }

// setExtents publishes the extents of the group. That must precede the rows that need them.
func (m *groupState) setExtents(next *extent.Set) {
	for next != m.extents {
		old := m.all.allExtents.Load()
		all := old.Union(next)
		for _, id := range m.extents.Removed(next) {
			all = all.Without(id)
		}
		if m.all.allExtents.CompareAndSwap(old, all) {
			m.extents = next
		}
	}
}
