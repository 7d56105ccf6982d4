package ddl

import (
	"cmp"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// PlaceWithSchema makes CreateTable put def into the Raft group of its schema, or of its other tables.
// The first table of a schema goes to the group near, unless that is 0, and otherwise if possible not to
// one of the groups down. All tables of the default schema go to the group of the catalog. Topics keep the
// group that was chosen for them, and otherwise take the groups in turn.
func PlaceWithSchema(c *catalog.Catalog, def *catalog.Table, near log.GroupID, down log.GroupSet) {
	if def.Topic != nil {
		for g, i := nextInTurn(c), 0; def.Group == 0 && down != 0 && i < c.Groups(); g, i = groupAfter(c, g), i+1 {
			if !down.Has(g) {
				def.Group = g
			}
		}
		return
	}
	if def.Group = c.GroupOfSchema(def.Namespace); def.Group != 0 {
		return
	}
	def.Group = near
	if identity.IsTemporary(def.Namespace) || def.Namespace == catalog.DefaultNamespace {
		def.Group = c.GroupOf(log.Partition{Table: catalog.SystemTables})
	}
	if def.Namespace == catalog.DefaultNamespace {
		return
	}
	oldest := c.LastID() + 1
	for t := range c.TablesIn(def.Namespace) {
		if t.Derived == nil && t.ID < oldest && !catalog.IsTemporaryID(t.ID) {
			oldest, def.Group = t.ID, c.GroupOf(log.Partition{Table: t.ID})
		}
	}
	if def.Group == 0 && c.Groups() > 1 {
		def.Group = groupWithFewestSchemas(c, down)
	}
}

// UseTemporaryID makes CreateTable take the ID from the temporary range if t is a temporary table. It
// requires feature.Safeguards.
func UseTemporaryID(t *catalog.Table) {
	if identity.IsTemporary(t.Namespace) {
		t.ID = catalog.FirstTemporaryID
	}
}

// nextID returns the ID for a new table, which determines its Raft group. A derived table is placed
// with its first source that is not a topic, and a table with a foreign key with its parent. A view of a
// placed topic avoids the first group.
func nextID(c *catalog.Catalog, t *catalog.Table, now int64) log.TableID {
	id, group := c.LastID()+1, cmp.Or(t.Group, c.GroupOfSchema(t.Namespace))
	for _, k := range t.Keys {
		if k.References != nil && k.References.Table != 0 {
			group = c.GroupOf(log.Partition{Table: k.References.Table})
		}
	}
	for _, s := range t.Sources() {
		source, in := c.TableByID(s.Table), c.GroupOf(log.Partition{Table: s.Table})
		if source != nil && source.Topic == nil {
			group = in
			break
		}
		if group == 1 && c.Placed().Has(in) && t.IsMaterialized() { // every node would need a copy of the topic
			group = in
		}
	}
	if catalog.IsTemporaryID(t.ID) && identity.IsTemporary(t.Namespace) && int(group) <= c.InitialGroups() {
		return nextTemporaryID(c, t, group, now)
	}
	if group == 0 && (len(c.AddedGroups()) > 0 || c.Placed() != 0) {
		group = nextInTurn(c)
	}
	if int(group) > c.InitialGroups() {
		id = max(id, log.FirstPlacedTable)
	}
	for group != 0 && c.GroupOf(log.Partition{Table: id}) != group {
		id++
	}
	return id
}

// nextTemporaryID returns an unused ID in a Raft group, by default that of the catalog. A statement
// gets the same one each time it asks. The name of the schema is random.
func nextTemporaryID(c *catalog.Catalog, t *catalog.Table, group log.GroupID, now int64) log.TableID {
	group = cmp.Or(group, c.GroupOf(log.Partition{Table: catalog.SystemTables}))
	for n := xxhash.Sum64(fmt.Appendln(nil, t.Namespace, t.Name, now)); ; n++ {
		id := catalog.FirstTemporaryID + log.TableID(n%catalog.TemporaryIDCount)
		if !c.WasAssigned(id) && c.GroupOf(log.Partition{Table: id}) == group {
			return id
		}
	}
}

// nextInTurn returns the group after that of the newest table.
func nextInTurn(c *catalog.Catalog) log.GroupID {
	if len(c.AddedGroups()) == 0 {
		return max(c.GroupOf(log.Partition{Table: c.LastID() + 1}), lowestChoice(c))
	}
	return groupAfter(c, c.GroupOf(log.Partition{Table: max(c.LastID(), catalog.FirstUserTable)}))
}

func groupAfter(c *catalog.Catalog, g log.GroupID) log.GroupID {
	return max(g%log.GroupID(c.Groups())+1, lowestChoice(c))
}

// lowestChoice leaves out the first group once others are placed, because every node stores its tables.
func lowestChoice(c *catalog.Catalog) log.GroupID {
	if c.Placed() != 0 {
		return 2
	}
	return 1
}

// groupWithFewestSchemas returns the group in which the fewest schemas have tables, not counting the
// default schema and topics. Of several, it returns the next in turn. The groups down come last.
func groupWithFewestSchemas(c *catalog.Catalog, down log.GroupSet) log.GroupID {
	type placed struct {
		schema string
		group  log.GroupID
	}
	seen, counts := map[placed]bool{}, make([]int, c.Groups()+1)
	for _, t := range c.Tables() {
		p := placed{t.Namespace, c.GroupOf(log.Partition{Table: t.ID})}
		if t.ID >= catalog.FirstUserTable && t.Topic == nil && t.Namespace != catalog.DefaultNamespace && !identity.IsTemporary(t.Namespace) && !seen[p] {
			seen[p] = true
			counts[p.group]++
		}
	}
	best := nextInTurn(c)
	for g, i := best, 0; i < c.Groups(); g, i = groupAfter(c, g), i+1 {
		if same := down.Has(g) == down.Has(best); same && counts[g] < counts[best] || !same && down.Has(best) {
			best = g
		}
	}
	return best
}
