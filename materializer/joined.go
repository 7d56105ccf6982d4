package materializer

import (
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// publish stores c as the catalog of g and rebuilds the catalog that readers see. That one consists
// of the first group's catalog and of the newer definitions that other groups have copies of: their
// rows may have a schema that this node has not applied in the first group yet. changed are the
// tables in which c differs from the catalog that g had before.
func (m *Materializer) publish(g *groupState, c *catalog.Catalog, changed []log.TableID) {
	m.joining.Lock()
	defer m.joining.Unlock()
	g.catalog.Store(c)
	m.joinLocked(changed)
}

// replace is publish for a catalog that does not continue the one that g had before. It looks at
// all tables: only with the first group's catalog it shows which are lost.
func (m *Materializer) replace(g *groupState, c *catalog.Catalog) {
	m.joining.Lock()
	defer m.joining.Unlock()
	if old := g.Catalog().Version(); g.id > 1 && c.Version() < old { // its state was emptied
		m.versions += old - c.Version() + 1
	}
	g.catalog.Store(c)
	m.rejoinLocked()
}

func (m *Materializer) rejoinLocked() {
	known := m.joined.Load().StoredTables()
	for _, other := range m.states() {
		known = append(known, other.Catalog().StoredTables()...)
	}
	m.joinLocked(idsOf(known))
}

func (m *Materializer) joinLocked(changed []log.TableID) {
	first, states := m.groupState.Catalog(), m.states()
	if len(states) == 1 {
		m.joined.Store(first)
		return
	}
	o := catalog.Others{Copies: make([]*catalog.Catalog, 0, len(states)-1), Versions: m.versions}
	for _, other := range states[1:] {
		o.Copies = append(o.Copies, other.Catalog())
		if other.placed.Load() {
			o.Placed = o.Placed.With(other.id)
		}
		if other.unserved.Load() {
			o.Unserved = o.Unserved.With(other.id)
		}
	}
	all := first.Join(o, m.joined.Load(), changed)
	for _, id := range changed {
		m.noteCopy(id)
	}
	m.joined.Store(all)
}

// idsOf returns the ids of tables, each once.
func idsOf(tables []*catalog.Table) (ids []log.TableID) {
	for _, t := range tables {
		ids = append(ids, t.ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// noteCopy notes whether the copy that a table's group has of its definition is outdated. The
// caller holds joining.
func (m *Materializer) noteCopy(id log.TableID) {
	g, first := m.groupOf(log.Partition{Table: id}), m.groupState.Catalog()
	if t := first.StoredTable(id); id >= catalog.FirstUserTable && g.id > 1 && !g.unserved.Load() && (t != nil && !g.Catalog().HasCopy(t) || isStaleCopy(first, id, g.Catalog())) {
		m.outdated[id] = true
	} else {
		delete(m.outdated, id)
	}
}

// OutdatedGroups returns the groups that have not applied the newest definition of one of their tables.
func (m *Materializer) OutdatedGroups() (all log.GroupSet) {
	m.joining.Lock()
	defer m.joining.Unlock()
	for id := range m.outdated {
		all = all.With(m.groupOf(log.Partition{Table: id}).id)
	}
	return all
}

// uncopied returns the tables of which a group has no copy, or an outdated one.
func (m *Materializer) uncopied(group log.GroupID) (ids []log.TableID) {
	m.joining.Lock()
	defer m.joining.Unlock()
	for id := range m.outdated {
		if m.groupOf(log.Partition{Table: id}).id == group {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}
