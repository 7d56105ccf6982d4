package catalog

import (
	"maps"
	"math"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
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
	TopicKey = iota
	TopicValue
	TopicHeaders
	TopicTimestamp
)

// TopicSchema returns the schema of all topics. Its encoding appears in the rows of live queries
// and data files.
func TopicSchema() *row.Schema {
	return &row.Schema{Version: 1, Columns: []row.Column{
		TopicKey:       {ID: 1, Name: "key", Type: datum.Type{Kind: datum.Blob}},
		TopicValue:     {ID: 2, Name: "value", Type: datum.Type{Kind: datum.Blob}},
		TopicHeaders:   {ID: 3, Name: "headers", Type: datum.Type{Kind: datum.JSON}},
		TopicTimestamp: {ID: 4, Name: "timestamp", Type: datum.Type{Kind: datum.TimestampTZ}, NotNull: true},
	}}
}

// NewTopicTable returns the definition of a topic's table, for ddl.Editor.CreateTable.
func NewTopicTable(name string, t Topic) *Table {
	return &Table{
		Namespace: TopicNamespace, Name: name, Kind: Stream, Partitions: min(max(1, t.Partitions), topicRowPartitions),
		Versions: []*row.Schema{TopicSchema()}, Topic: &t,
	}
}

// StagingPrefix is the name prefix of staging topics; see Topic.Staging.
const StagingPrefix = "__rows."

func stagingName(id log.TableID) string { return StagingPrefix + strconv.FormatUint(uint64(id), 10) }

// StagingTopic returns the definition of the staging topic for transactional writes to t.
func (t *Table) StagingTopic() TopicChange {
	return TopicChange{Name: stagingName(t.ID), Topic: Topic{Partitions: t.Partitions, Staging: true}}
}

// StagingOf returns the staging topic of t, or nil if no transaction has written to t. A table inherits
// that of a predecessor.
func (topics TopicSet) StagingOf(t *Table) *Table {
	topic := topics.stagingFor(t.ID)
	for i := len(t.Predecessors) - 1; i >= 0 && topic == nil; i-- {
		topic = topics.stagingFor(t.Predecessors[i].Table)
	}
	return topic
}

func (topics TopicSet) stagingFor(id log.TableID) *Table {
	if topic := topics.TopicNamed(stagingName(id)); topic != nil && topic.IsVisible() && topic.Topic.Staging {
		return topic
	}
	return nil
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

	Group  log.GroupID // for a new topic, or 0 for any
	DryRun bool        // only validate the request
}

// The topic settings that control retention and compaction.
const (
	CleanupPolicy    = "cleanup.policy"
	deleteRetention  = "delete.retention.ms"
	MinCompactionLag = "min.compaction.lag.ms"
	MaxCompactionLag = "max.compaction.lag.ms"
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
	policy, set := t.Config[CleanupPolicy]
	return !set || strings.Contains(policy, "delete")
}

// KeepsAll reports whether the cleanup policy is empty, so that no retention limit applies. That needs
// feature.Conversions. t may be nil.
func (t *Topic) KeepsAll() bool { return t != nil && !t.Deletes() && !t.Compacts() }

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

// duration returns a setting that is given in milliseconds, or its default. Earlier releases
// accepted -1 for all such settings, which also selects the default.
func (t *Topic) duration(name string, otherwise time.Duration) time.Duration {
	millis := t.Number(name, -1)
	if millis < 0 {
		return otherwise
	}
	return time.Duration(min(millis, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// Number returns a numeric setting, or its default.
func (t *Topic) Number(name string, otherwise int64) int64 {
	if n, err := strconv.ParseInt(t.Config[name], 10, 64); err == nil {
		return n
	}
	return otherwise
}
