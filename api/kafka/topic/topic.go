// Package topic presents the tables of the catalog as Kafka topics. It assigns their names and IDs,
// and decides which of them a caller may see and use. It reads no records.
package topic

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"

	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// changesSuffix ends the name of the topic that carries whole changes.
const changesSuffix = ".changes"

// ID is the UUID of a topic.
type ID = [16]byte

// Topic is a table as Kafka clients see it: either a SQL table or the table of a Kafka topic. It is
// immutable.
type Topic struct {
	Name    string // as listed: namespace.table, namespace.table.changes, or the name it was made with
	ID      ID
	Table   *catalog.Table
	Changes bool // whole changes, not new rows
	Rows    *RowShape
	Format  schema.Type // the format of the rows; empty: JSON without a schema
}

// HoldsBatches reports whether t is a Kafka topic, which stores the batches of its producers. Other
// topics present the rows of a SQL table.
func (t *Topic) HoldsBatches() bool { return t.Table.Topic != nil }

// Partitions returns the number of partitions.
func (t *Topic) Partitions() int {
	if t.HoldsBatches() {
		return t.Table.Topic.Partitions
	}
	return t.Table.Partitions
}

// Has reports whether the topic has a partition of that number.
func (t *Topic) Has(partition int32) bool {
	return partition >= 0 && int(partition) < t.Partitions()
}

// Partition returns the partition of the log that has the records.
func (t *Topic) Partition(number int32) log.Partition {
	if t.HoldsBatches() {
		return t.Table.BatchPartition(number)
	}
	return log.Partition{Table: t.Table.ID, ID: log.PartitionID(number)}
}

// Earlier returns t as the topic of old, which is from catalog.Catalog.Earlier. Its records have the current
// columns, and the key of the table keyed.
func (t *Topic) Earlier(old, keyed *catalog.Table) *Topic {
	earlier := *t
	earlier.Table, earlier.Rows = old, newRowShape(old, t.Rows.group)
	earlier.Rows.schema = keyed.Schema()
	return &earlier
}

// NameOf is the name under which the rows of a table are listed.
func NameOf(m *catalog.Table) string {
	if m.Topic != nil {
		return m.Name
	}
	return m.QualifiedName()
}

// newTopicID derives a UUID (version 8) that is the same at every node and start, also after a
// restore, and differs between clusters. Table ids are never reused, so a topic made anew under an
// old name has a new one. So has a renamed table: the Java client fails if two names have one id.
// suffix tells the topics of a table apart.
func newTopicID(origin string, table *catalog.Table, suffix string) ID {
	seed := binary.BigEndian.AppendUint32([]byte("kalam topic\x00"+origin+"\x00"), uint32(table.TopicOrigin()))
	if !hasFirstName(table) {
		suffix += "\x00" + table.Name
	}
	if len(table.FormerNames) > 0 && table.FormerNames[0].In(table) != table.Namespace {
		suffix += "\x00\x00" + table.Namespace
	}
	sum := sha256.Sum256(append(seed, suffix...))
	id := ID(sum[:16])
	id[6] = id[6]&0x0f | 0x80
	id[8] = id[8]&0x3f | 0x80
	return id
}

// withoutSuffix removes the suffix that distinguishes the topics of one table.
func withoutSuffix(name string) string {
	if table, ok := strings.CutSuffix(name, changesSuffix); ok {
		return table
	}
	for _, as := range schema.Types() {
		if table, ok := strings.CutSuffix(name, schemaregistry.TopicSuffix(as)); ok {
			return table
		}
	}
	return name
}

// IsInternal reports whether name is that of one of Kafka's internal topics.
func IsInternal(name string) bool { return slices.Contains(catalog.InternalTopics, name) }

// InSchema reports whether a topic's name begins with that of a schema.
func InSchema(c *catalog.Catalog, topic string) bool {
	for i := range topic {
		if topic[i] == '.' && c.HasNamespace(topic[:i]) {
			return true
		}
	}
	return false
}

// hasFirstName reports whether t has the name that it had before its first recorded rename.
func hasFirstName(t *catalog.Table) bool {
	return len(t.FormerNames) == 0 || t.FormerNames[0].Name == t.Name
}
