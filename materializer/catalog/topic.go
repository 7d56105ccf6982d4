package catalog

import (
	"maps"
	"math"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// TopicNamespace contains the tables of topics that Kafka clients have created. Each table has the
// exact name of its topic, including any dots.
const TopicNamespace = "kafka"

// Limits of a topic.
const (
	MaxTopicName       = 249
	MaxTopicPartitions = 10_000
	// topicRowPartitions is the maximum number of partitions for the rows of a topic.
	topicRowPartitions = 16
)

// TopicCompression is the topic setting that makes the server compress batches.
const TopicCompression = "compression.type"

// MaxUnpacked is the maximum uncompressed size of the records in one batch, in bytes.
const MaxUnpacked = 64 << 20

// Topic holds the properties of a Table that stores a topic created by a Kafka client. The record
// batches have their own partitions, numbered from log.FirstBatches. Each record is also a row.
type Topic struct {
	Partitions int               `json:"partitions"`       // as seen by Kafka clients; can only increase
	Config     map[string]string `json:"config,omitempty"` // settings by their names in Kafka

	// Found means that the topic was created automatically, and that a table may still take its
	// name. The first record clears the flag (see materializer/firstrecord.go); older releases left
	// it set.
	Found bool `json:"found,omitempty"`

	// Yielded has no effect. It is declared because apply stops at unknown fields.
	Yielded bool `json:"yielded,omitempty"`

	// Staging marks a topic that holds the rows that transactions write to a table until they
	// commit. It is hidden from clients, and its records never become rows.
	Staging bool `json:"staging,omitempty"`
}

// The columns of a topic's table.
const (
	topicKey = iota
	topicValue
	topicHeaders
	topicTimestamp
)

// topicSchema returns the schema of all topics. Its encoding appears in the rows of live queries
// and data files.
func topicSchema() *row.Schema {
	return &row.Schema{Version: 1, Columns: []row.Column{
		topicKey:       {ID: 1, Name: "key", Type: expr.Type{Kind: expr.Blob}},
		topicValue:     {ID: 2, Name: "value", Type: expr.Type{Kind: expr.Blob}},
		topicHeaders:   {ID: 3, Name: "headers", Type: expr.Type{Kind: expr.JSON}},
		topicTimestamp: {ID: 4, Name: "timestamp", Type: expr.Type{Kind: expr.TimestampTZ}, NotNull: true},
	}}
}

// NewTopicTable returns the definition of a topic's table, for Catalog.CreateTable.
func NewTopicTable(name string, t Topic) *Table {
	return &Table{
		Namespace: TopicNamespace, Name: name, Kind: Stream, Partitions: min(max(1, t.Partitions), topicRowPartitions),
		Versions: []*row.Schema{topicSchema()}, Topic: &t,
	}
}

// CheckTopicName rejects topic names that a Kafka broker would not accept.
func CheckTopicName(name string) error {
	legal := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '_' || r == '-'
	}
	switch {
	case name == "" || name == "." || name == "..":
		return invalid("a topic cannot be called %q", name)
	case len(name) > MaxTopicName:
		return invalid("a topic's name has at most %d characters, not %d", MaxTopicName, len(name))
	case strings.ContainsFunc(name, func(r rune) bool { return !legal(r) }):
		return invalid("the topic name %q has other characters than ASCII letters, digits, '.', '_' and '-'", name)
	}
	return nil
}

// validateTopic checks the parts of a topic's table that users cannot choose.
func (t *Table) validateTopic() error {
	if err := CheckTopicName(t.Name); err != nil {
		return err
	}
	if strings.HasPrefix(t.Name, stagingPrefix) != t.Topic.Staging {
		return invalid("names that begin with %s are for topics of the server", stagingPrefix)
	}
	if t.Topic.Partitions < 1 || t.Topic.Partitions > MaxTopicPartitions {
		return invalid("%d partitions: a topic has between 1 and %d", t.Topic.Partitions, MaxTopicPartitions)
	}
	if t.Namespace != TopicNamespace || t.Kind != Stream || len(t.Versions) != 1 || !sameColumns(t.Schema().Columns, topicSchema().Columns) {
		return problem.New(problem.Unsupported, "the columns of topic %s are those of all topics", t.Name)
	}
	return nil
}

// checkTopicReplacement verifies that the topic of t is a valid successor of that of old.
func checkTopicReplacement(old, t *Table) error {
	if (old.Topic == nil) != (t.Topic == nil) {
		return invalid("%s cannot become a topic or cease to be one", old.QualifiedName())
	}
	if t.Topic != nil && t.Topic.Partitions < old.Topic.Partitions {
		return invalid("topic %s has %d partitions and cannot have fewer", t.Name, old.Topic.Partitions)
	}
	return nil
}

// stagingPrefix is the name prefix of staging topics; see Topic.Staging.
const stagingPrefix = "__rows."

// StagingTopic returns the definition of the staging topic for transactional writes to t.
func (t *Table) StagingTopic() TopicChange {
	return TopicChange{Name: stagingPrefix + strconv.FormatUint(uint64(t.ID), 10), Topic: Topic{Partitions: t.Partitions, Staging: true}}
}

// StagingOf returns the staging topic of t, or nil if no transaction has written to t.
func (c *Catalog) StagingOf(t *Table) *Table {
	name := t.StagingTopic().Name
	if !c.HasTable(TopicNamespace, name) {
		return nil
	}
	topic, err := c.Table(TopicNamespace, name)
	if err != nil || !topic.Topic.Staging {
		return nil
	}
	return topic
}

// BatchPartition returns the log partition that holds the record batches of a topic's partition.
func (t *Table) BatchPartition(number int32) log.Partition {
	return log.Partition{Table: t.ID, ID: log.FirstBatches + log.PartitionID(number)}
}

// LogPartitions returns all partitions that t has in the log.
func (t *Table) LogPartitions() []log.Partition {
	var all []log.Partition
	for p := range t.Partitions {
		all = append(all, log.Partition{Table: t.ID, ID: log.PartitionID(p)})
	}
	if t.Topic != nil {
		for p := range t.Topic.Partitions {
			all = append(all, t.BatchPartition(int32(p)))
		}
	}
	return all
}

// RowsOf returns the partition that has the rows of a batch partition's records.
func (t *Table) RowsOf(batches log.Partition) log.Partition {
	return log.Partition{Table: t.ID, ID: (batches.ID - log.FirstBatches) % log.PartitionID(t.Partitions)}
}

// Clone returns a copy that may be modified.
func (t Topic) Clone() Topic {
	t.Config = maps.Clone(t.Config)
	return t
}

// TopicChange is a Kafka client's request to create or alter a topic.
type TopicChange struct {
	Name    string
	Options TableOptions
	Topic

	DryRun bool // only validate the request
}

// The topic settings that control retention and compaction.
const (
	CleanupPolicy    = "cleanup.policy"
	deleteRetention  = "delete.retention.ms"
	MinCompactionLag = "min.compaction.lag.ms"
	MaxCompactionLag = "max.compaction.lag.ms"
)

// The topic settings that control which records are accepted.
const (
	maxMessageBytes = "max.message.bytes"
	timestampType   = "message.timestamp.type"
	timestampAhead  = "message.timestamp.after.max.ms"
	TimestampBehind = "message.timestamp.before.max.ms"

	appendTime = "LogAppendTime" // a value of timestampType
)

// Compacts reports whether the topic keeps only the newest record for each key.
func (t *Topic) Compacts() bool { return strings.Contains(t.Config[CleanupPolicy], "compact") }

// Compresses reports whether the server compresses batches that arrive uncompressed. It uses its
// own codec, regardless of which one the topic names.
func (t *Topic) Compresses() bool {
	codec := t.Config[TopicCompression]
	return codec != "" && codec != "producer" && codec != "uncompressed"
}

// Deletes reports whether the topic's records expire with age.
func (t *Topic) Deletes() bool {
	return !t.Compacts() || strings.Contains(t.Config[CleanupPolicy], "delete")
}

// KeepsTombstones returns how long a record without a value is retained, so that consumers learn
// that its key was deleted.
func (t *Topic) KeepsTombstones() time.Duration {
	return t.duration(deleteRetention, 24*time.Hour)
}

// CompactionLag returns the minimum time for which a superseded record is retained, and the maximum
// time for which a record may remain uncompacted. If there is no limit, most is the longest
// duration.
func (t *Topic) CompactionLag() (least, most time.Duration) {
	return t.duration(MinCompactionLag, 0), t.duration(MaxCompactionLag, math.MaxInt64)
}

// EarliestTimestamp returns the earliest timestamp allowed for a record that is written at now.
// Both are in milliseconds. A record without a timestamp has -1, which is always allowed.
func (t *Topic) EarliestTimestamp(now int64) int64 {
	behind := t.number(TimestampBehind, -1)
	if behind < 0 || behind == math.MaxInt64 || t.Config[timestampType] == appendTime {
		return math.MinInt64
	}
	return now - behind
}

// duration returns a setting that is given in milliseconds, or its default. Earlier releases
// accepted -1 for all such settings, which also selects the default.
func (t *Topic) duration(name string, otherwise time.Duration) time.Duration {
	millis := t.number(name, -1)
	if millis < 0 {
		return otherwise
	}
	return time.Duration(min(millis, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// DropUnusedTopic returns the mutations that drop t unless its definition has changed since c.
func (c *Catalog) DropUnusedTopic(t *Table) ([]mutation.Mutation, error) {
	all, err := c.DropTable(t)
	for i := range all {
		if all[i].Partition.Table == SystemTables {
			all[i].Version = int64(t.defined)
		}
	}
	return all, err
}
