package kafka

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"
	"sync/atomic"

	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/concurrent/cow"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// changesSuffix ends the name of the topic that carries whole changes.
const changesSuffix = ".changes"

// topicID is what the protocol calls a topic's UUID.
type topicID = [16]byte

// topic is a table as Kafka clients see it: one of SQL's, or what holds the records of a topic that
// a Kafka client has made. Immutable.
type topic struct {
	name    string // as listed: namespace.table, namespace.table.changes, or the name it was made with
	id      topicID
	table   *catalog.Table
	changes bool // whole changes, not new rows
	rows    *rowShape
	as      schema.Type // the format of the rows; empty: JSON without a schema
}

// made reports whether a Kafka client has made the topic. It then has the batches of producers, and
// not rows of a table.
func (t *topic) made() bool { return t.table.Topic != nil }

func (t *topic) partitions() int {
	if t.made() {
		return t.table.Topic.Partitions
	}
	return t.table.Partitions
}

// has reports whether the topic has a partition of that number.
func (t *topic) has(partition int32) bool {
	return partition >= 0 && int(partition) < t.partitions()
}

// partition is the log's name for the topic's partition.
func (t *topic) partition(number int32) log.Partition {
	if t.made() {
		return t.table.BatchPartition(number)
	}
	return log.Partition{Table: t.table.ID, ID: log.PartitionID(number)}
}

// topics are all topics of one catalog version. Immutable.
type topics struct {
	version  uint64
	byName   cow.Map[string, *topic]
	byID     cow.Map[string, *topic]      // by the bytes of the id
	tables   cow.Map[log.TableID, *topic] // that of each table's rows
	shadowed bool                         // two topics would share a name, and one has it
}

// topicCache keeps the topics of the newest catalog. Safe for concurrent use.
type topicCache struct{ newest atomic.Pointer[topics] }

// topics returns the topics of the newest catalog.
func (s *Server) currentTopics() *topics {
	catalog := s.o.Materializer.Catalog()
	before := s.topics.newest.Load()
	if before != nil && before.version == catalog.Version() {
		return before
	}
	t := before.follow(catalog, s.o.Origin, s.neverWritten)
	s.topics.newest.Store(t)
	return t
}

// neverWritten reports whether a topic that a client has made never had a record.
func (s *Server) neverWritten(m *catalog.Table) bool { return neverWritten(m, s.o.Log.End) }

func neverWritten(m *catalog.Table, end func(log.Partition) log.Offset) bool {
	for p := range m.Topic.Partitions {
		if end(m.BatchPartition(int32(p))) > 0 {
			return false
		}
	}
	return true
}

// follow returns the topics of another catalog. Making them costs much more than seeing which
// tables are the same, so those of the others alone are made.
func (t *topics) follow(catalog *catalog.Catalog, origin string, empty func(*catalog.Table) bool) *topics {
	if t == nil || t.shadowed {
		return newTopics(catalog, origin, empty)
	}
	n := &topics{version: catalog.Version(), byName: t.byName.Clone(), byID: t.byID.Clone(), tables: t.tables.Clone()}
	for _, old := range t.tables.Values() {
		if catalog.TableByID(old.table.ID) != old.table {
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
		return newTopics(catalog, origin, empty)
	}
	return n
}

// isHidden reports whether clients do not see a table as a topic.
func isHidden(m *catalog.Table) bool {
	return m.Namespace == catalog.SystemNamespace || identity.IsTemporary(m.Namespace) || m.Topic != nil && m.Topic.Staging
}

func newTopics(cat *catalog.Catalog, origin string, empty func(*catalog.Table) bool) *topics {
	t := &topics{version: cat.Version()}
	tables := cat.Tables()
	// Older releases allowed names to collide. The older table has such a name, and rows go before
	// changes.
	slices.SortFunc(tables, func(a, b *catalog.Table) int { return cmp.Compare(a.ID, b.ID) })
	tables = slices.DeleteFunc(tables, func(m *catalog.Table) bool {
		if isHidden(m) {
			return true
		}
		// Older releases kept an unused topic when a table took its name.
		yields := m.Topic != nil && m.Topic.Found && contested(cat, m) && empty(m)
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
		return c.IsTopicOfTable(m.Name)
	}
	return slices.ContainsFunc(m.TopicNames(), func(name string) bool { return c.TopicNamed(name) != nil })
}

func (t *topics) addRows(m *catalog.Table, catalog *catalog.Catalog, origin string) {
	rows := &topic{name: topicName(m), id: newTopicID(origin, m, ""), table: m}
	if !rows.made() {
		rows.rows = newRowShape(m, catalog.GroupOf(log.Partition{Table: m.ID}))
	}
	t.tables.Set(m.ID, rows)
	t.add(rows)
}

// topicName is the name under which the rows of a table are listed.
func topicName(m *catalog.Table) string {
	if m.Topic != nil {
		return m.Name
	}
	return m.QualifiedName()
}

// addChanges comes after addRows.
func (t *topics) addChanges(m *catalog.Table, origin string) {
	if m.Topic != nil {
		return
	}
	rows, _ := t.tables.Get(m.ID)
	t.add(&topic{name: m.QualifiedName() + changesSuffix, id: newTopicID(origin, m, changesSuffix), table: m, changes: true, rows: rows.rows})
}

func (t *topics) add(n *topic) {
	if _, taken := t.byName.Get(n.name); taken {
		t.shadowed = true
		return
	}
	t.byName.Set(n.name, n)
	t.byID.Set(string(n.id[:]), n)
}

// remove takes out all topics of a table, given that of its rows.
func (t *topics) remove(rows *topic) {
	t.tables.Delete(rows.table.ID)
	names := []string{rows.name, rows.name + changesSuffix}
	for _, as := range schema.Types() {
		names = append(names, rows.name+schemaregistry.TopicSuffix(as))
	}
	for _, name := range names {
		if old, ok := t.byName.Get(name); ok && old.table == rows.table {
			t.byName.Delete(name)
			t.byID.Delete(string(old.id[:]))
		}
	}
}

// withID returns the topic with an id, or nil.
func (t *topics) withID(id topicID) *topic {
	found, _ := t.byID.Get(string(id[:]))
	return found
}

// topic finds a topic by its name. A name without a dot, but for that of a suffix, lives in the
// default namespace. nil if there is none.
func (t *topics) topic(name string) *topic {
	found, ok := t.byName.Get(name)
	if !ok && !strings.Contains(withoutSuffix(name), ".") {
		found, _ = t.byName.Get(catalog.DefaultNamespace + "." + name)
	}
	return found
}

// newTopicID derives a UUID (version 8) that is the same at every node and start, also after a
// restore, and differs between clusters. Table ids are never reused, so a topic made anew under an
// old name has a new one. So has a renamed table: the Java client fails if two names have one id.
// suffix tells the topics of a table apart.
func newTopicID(origin string, table *catalog.Table, suffix string) topicID {
	seed := binary.BigEndian.AppendUint32([]byte("kalam topic\x00"+origin+"\x00"), uint32(table.ID))
	if !table.HasFirstName() {
		suffix += "\x00" + table.Name
	}
	sum := sha256.Sum256(append(seed, suffix...))
	id := topicID(sum[:16])
	id[6] = id[6]&0x0f | 0x80
	id[8] = id[8]&0x3f | 0x80
	return id
}

// maxTopicName is the protocol's limit in bytes.
const maxTopicName = 249

// validTopicName reports whether name could be that of a topic. Kalam's names have more letters
// than Kafka's, so only length and control characters matter.
func validTopicName(name string) bool {
	return name != "" && len(name) <= maxTopicName &&
		!strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r == 0x7f })
}
