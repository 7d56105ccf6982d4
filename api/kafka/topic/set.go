package topic

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/api/kafka/topicconfig"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/concurrent/cow"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Set holds all topics of one catalog version. It is immutable, and checks no privileges.
type Set struct {
	Version  uint64
	byName   cow.Map[string, *Topic]
	byID     cow.Map[string, *Topic]         // by the bytes of the id
	tables   cow.IntMap[log.TableID, *Topic] // that of each table's rows
	shadowed bool                            // two topics would share a name, and one has it
}

// neverWritten reports whether a Kafka topic has never had a record.
func neverWritten(m *catalog.Table, end func(log.Partition) log.Offset) bool {
	for p := range m.Topic.Partitions {
		if end(m.BatchPartition(int32(p))) > 0 {
			return false
		}
	}
	return true
}

// follow returns the topics of another catalog. It reuses those of unchanged tables, because
// building a topic costs much more than comparing tables.
func (t *Set) follow(catalog *catalog.Catalog, origin string, end func(log.Partition) log.Offset) *Set {
	if t == nil || t.shadowed {
		return NewSet(catalog, origin, end)
	}
	n := &Set{Version: catalog.Version(), byName: t.byName.Clone(), byID: t.byID.Clone(), tables: t.tables.Clone()}
	for _, old := range t.tables.Values() {
		if catalog.TableByID(old.Table.ID) != old.Table {
			n.remove(old)
		}
	}
	for _, m := range catalog.Tables() {
		if _, same := n.tables.Get(m.ID); !same && !isHidden(m) {
			n.shadowed = n.shadowed || contested(catalog, m)
			n.addRows(m, catalog, origin)
			n.addChanges(m, origin)
			n.addFormats(m, origin)
		}
	}
	if n.shadowed { // who has the name depends on all tables
		return NewSet(catalog, origin, end)
	}
	return n
}

// isHidden reports whether clients do not see a table as a topic.
func isHidden(m *catalog.Table) bool {
	return m.Namespace == catalog.SystemNamespace || identity.IsTemporary(m.Namespace) || m.Topic != nil && m.Topic.Staging
}

// NewSet returns the topics of a catalog. Their IDs derive from origin, the ID of the cluster in
// which the tables were created. end returns the end offset of a partition.
func NewSet(cat *catalog.Catalog, origin string, end func(log.Partition) log.Offset) *Set {
	t := &Set{Version: cat.Version()}
	tables := cat.Tables()
	// Older releases allowed names to collide. The older table has such a name, and rows go before
	// changes.
	slices.SortFunc(tables, func(a, b *catalog.Table) int { return cmp.Compare(a.ID, b.ID) })
	tables = slices.DeleteFunc(tables, func(m *catalog.Table) bool {
		if isHidden(m) {
			return true
		}
		// Older releases kept an unused topic when a table took its name.
		yields := m.Topic != nil && m.Topic.Found && contested(cat, m) && neverWritten(m, end)
		t.shadowed = t.shadowed || yields
		return yields
	})
	t.addInternal(origin)
	for _, m := range tables {
		t.addRows(m, cat, origin)
	}
	for _, m := range tables {
		t.addChanges(m, origin)
	}
	for _, m := range tables {
		t.addFormats(m, origin)
	}
	return t
}

// contested reports whether m is one of a SQL table and a client's topic that share a name.
func contested(c *catalog.Catalog, m *catalog.Table) bool {
	if m.Topic != nil {
		return c.Topics().IsTopicOfTable(m.Name)
	}
	return slices.ContainsFunc(m.TopicNames(), func(name string) bool { return c.Topics().TopicNamed(name) != nil })
}

func (t *Set) addRows(m *catalog.Table, catalog *catalog.Catalog, origin string) {
	rows := &Topic{Name: NameOf(m), ID: newTopicID(origin, m, ""), Table: m}
	if !rows.HoldsBatches() {
		rows.Rows = newRowShape(m, catalog.GroupOf(log.Partition{Table: m.ID}))
	}
	t.tables.Set(m.ID, rows)
	t.add(rows)
}

// addChanges comes after addRows.
func (t *Set) addChanges(m *catalog.Table, origin string) {
	if m.Topic != nil {
		return
	}
	rows, _ := t.tables.Get(m.ID)
	t.add(&Topic{Name: m.QualifiedName() + changesSuffix, ID: newTopicID(origin, m, changesSuffix), Table: m, Changes: true, Rows: rows.Rows})
}

func (t *Set) add(n *Topic) {
	if _, taken := t.byName.Get(n.Name); taken {
		t.shadowed = true
		return
	}
	t.byName.Set(n.Name, n)
	t.byID.Set(string(n.ID[:]), n)
}

// remove takes out all topics of a table, given that of its rows.
func (t *Set) remove(rows *Topic) {
	t.tables.Delete(rows.Table.ID)
	names := []string{rows.Name, rows.Name + changesSuffix}
	for _, as := range schema.Types() {
		names = append(names, rows.Name+schemaregistry.TopicSuffix(as))
	}
	for _, name := range names {
		if old, ok := t.byName.Get(name); ok && old.Table == rows.Table {
			t.byName.Delete(name)
			t.byID.Delete(string(old.ID[:]))
		}
	}
}

// ByID returns the topic with an id, or nil.
func (t *Set) ByID(id ID) *Topic {
	found, _ := t.byID.Get(string(id[:]))
	return found
}

// ByName returns the topic with a name, or nil. A table's name without a schema refers to the
// default schema.
func (t *Set) ByName(name string) *Topic {
	found, ok := t.byName.Get(name)
	if !ok && !strings.Contains(withoutSuffix(name), ".") {
		found, _ = t.byName.Get(catalog.DefaultNamespace + "." + name)
	}
	return found
}

// OfTable returns the topic of a table's rows.
func (t *Set) OfTable(id log.TableID) (*Topic, bool) { return t.tables.Get(id) }

// All returns all topics in the order of their names.
func (t *Set) All() []*Topic { return t.byName.Values() }

// Listed returns the topics for a client that requests all of them. It omits the other formats of a
// table, because a client that copies all topics would get each row several times.
func (t *Set) Listed() []*Topic {
	return slices.DeleteFunc(t.byName.Values(), func(t *Topic) bool { return t.Format != "" })
}

// FormerNames returns a function that reports whether a topic had the given name before its table
// was renamed.
func (t *Set) FormerNames() func(name string) bool {
	names := map[string]bool{} // without suffixes
	for _, rows := range t.tables.Values() {
		for _, f := range rows.Table.FormerNames {
			if rows.HoldsBatches() {
				names[f.Name] = true
			} else {
				names[f.In(rows.Table)+"."+f.Name] = true
			}
		}
	}
	return func(name string) bool { return names[name] || names[withoutSuffix(name)] }
}

// addFormats adds the topics that have a table's rows in the formats of the schema registry. It
// comes after addRows and addChanges, whose names go before.
func (t *Set) addFormats(m *catalog.Table, origin string) {
	if m.Topic != nil {
		return
	}
	rows, _ := t.tables.Get(m.ID)
	for _, as := range schema.Types() {
		suffix := schemaregistry.TopicSuffix(as)
		t.add(&Topic{Name: m.QualifiedName() + suffix, ID: newTopicID(origin, m, suffix), Table: m, Rows: rows.Rows, Format: as})
	}
}

// addInternal adds Kafka's internal topics. Kalam keeps that state in system tables, but clients look
// for the topics, so they exist and are empty. Their tables are in no catalog, so only administrators
// see them.
func (t *Set) addInternal(origin string) {
	for i, name := range catalog.InternalTopics {
		table := catalog.NewTopicTable(name, catalog.Topic{Partitions: 1, Config: map[string]string{topicconfig.CleanupPolicy: "compact"}})
		table.ID = catalog.FirstUserTable - log.TableID(i) - 1
		t.add(&Topic{Name: name, ID: newTopicID(origin, table, ""), Table: table})
	}
}
