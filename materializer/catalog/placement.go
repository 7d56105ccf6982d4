package catalog

import (
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
)

// PlaceWithSchema makes CreateTable put def into the Raft group of the other tables of its schema.
// With nearCatalog, the first table of a schema goes to the group of the catalog, as all tables of
// the default schema do. Topics are always spread over the groups.
func (c *Catalog) PlaceWithSchema(def *Table, nearCatalog bool) {
	if def.group = 0; def.Topic != nil {
		return
	}
	if nearCatalog || identity.IsTemporary(def.Namespace) || def.Namespace == DefaultNamespace {
		def.group = c.GroupOf(log.Partition{Table: SystemTables})
	}
	if def.Namespace == DefaultNamespace {
		return
	}
	oldest := c.lastID + 1
	for t := range c.tables.in(def.Namespace) {
		if t.Derived == nil && t.ID < oldest {
			oldest, def.group = t.ID, c.GroupOf(log.Partition{Table: t.ID})
		}
	}
}

// nextID returns the ID for a new table, which determines its Raft group. A derived table is placed
// with its first source that is not a topic, and a table with a foreign key with its parent.
func (c *Catalog) nextID(t *Table, now int64) log.TableID {
	id, group := c.lastID+1, t.group
	for _, k := range t.Keys {
		if k.References != nil && k.References.Table != 0 {
			group = c.GroupOf(log.Partition{Table: k.References.Table})
		}
	}
	for _, s := range t.sources() {
		if source := c.TableByID(s.Table); source != nil && source.Topic == nil {
			group = c.GroupOf(log.Partition{Table: s.Table})
			break
		}
	}
	if isTemporaryID(t.ID) && identity.IsTemporary(t.Namespace) {
		return c.nextTemporaryID(t, group, now)
	}
	for group != 0 && c.GroupOf(log.Partition{Table: id}) != group {
		id++
	}
	return id
}
