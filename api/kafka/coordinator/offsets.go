package coordinator

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// topicPartition identifies the partition of a committed offset.
type topicPartition struct {
	topic     string // the canonical name
	partition int32
}

// committed is a stored offset.
type committed struct {
	offset   int64
	epoch    int32
	metadata string
	unstable bool // an ongoing transaction may replace it
}

// groupOffset is one offset of a commit.
type groupOffset struct {
	topicPartition
	committed
	created int64 // when the table got its name, by the clock of the node that named it
}

// storedOffsets are the offsets of one group.
type storedOffsets map[topicPartition]committed

func (o storedOffsets) sorted() []topicPartition {
	return slices.SortedFunc(maps.Keys(o), func(a, b topicPartition) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	})
}

// response returns the offset of a partition. If there is none, the offset is -1, which is not an
// error.
func (o storedOffsets) response(topic string, partition int32) kmsg.OffsetFetchResponseGroupTopicPartition {
	r := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	r.Partition = partition
	r.Offset, r.LeaderEpoch = -1, -1
	c, found := o[topicPartition{topic, partition}]
	if found {
		r.Offset, r.LeaderEpoch = c.offset, c.epoch
	}
	if c.unstable {
		r.ErrorCode = errcode.UnstableOffsetCommit
	}
	r.Metadata = new(c.metadata)
	return r
}

// Column positions in system.consumer_groups. The first three columns are the key.
const (
	columnGroup = iota
	columnTopic
	columnPartition
	columnOffset
	columnEpoch
	columnMetadata
	columnUpdated
	groupColumns
)

func (s *systemTables) groupsTable() *catalog.Table {
	return s.state.Catalog().TableByID(catalog.SystemConsumerGroups)
}

func offsetRow(group string, o *groupOffset, now int64) []datum.Value {
	values := make([]datum.Value, groupColumns)
	values[columnGroup] = datum.TextOf(group)
	values[columnTopic] = datum.TextOf(o.topic)
	values[columnPartition] = datum.IntOf(datum.Integer, int64(o.partition))
	values[columnOffset] = datum.IntOf(datum.BigInt, o.offset)
	values[columnEpoch] = datum.IntOf(datum.Integer, int64(o.epoch))
	values[columnMetadata] = datum.TextOf(o.metadata)
	// An offset that is older than its table is ignored, and clocks can differ.
	values[columnUpdated] = datum.IntOf(datum.TimestampTZ, max(now, o.created))
	return values
}

// groupOffsets reads the committed offsets of a group.
func (c *Coordinator) groupOffsets(group string) (storedOffsets, error) {
	topics := c.o.Topics.Current()
	offsets := make(storedOffsets)
	for stored, err := range c.tables.scanOffsets(group) {
		if err != nil {
			return nil, err
		}
		row := stored.Row
		at := topicPartition{row.Column(columnTopic).Str(), int32(row.Column(columnPartition).Int())}
		now := c.o.Node.LeaderEpoch()
		if t := topics.ByName(at.topic); t != nil {
			now = c.o.Node.PartitionEpoch(t.Table.ID)
		}
		offsets[at] = committed{
			offset: row.Column(columnOffset).Int(),
			// A client that sees a later epoch would ignore all further metadata.
			epoch:    min(int32(row.Column(columnEpoch).Int()), now),
			metadata: row.Column(columnMetadata).Str(),
		}
	}
	return offsets, nil
}

// hasOffsets reports whether a group has committed an offset.
func (s *systemTables) hasOffsets(group string) bool {
	for _, err := range s.scanOffsets(group) {
		return err == nil
	}
	return false
}

// GroupsWithOffsets returns the sorted IDs of the groups that have committed offsets.
func (c *Coordinator) GroupsWithOffsets() ([]string, error) {
	var ids []string
	for row, err := range c.tables.scanOffsets("") {
		if err != nil {
			return nil, err
		}
		if id := row.Row.Column(columnGroup).Str(); len(ids) == 0 || ids[len(ids)-1] != id {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

// scanOffsets yields the offset rows of a group, or of all groups for "", ordered by group, topic
// and partition. It omits offsets whose topic does not exist, or whose topic name belonged to
// another table at the time of the commit.
func (s *systemTables) scanOffsets(group string) iter.Seq2[materializer.KeyedRow, error] {
	var prefix []datum.Value
	if group != "" {
		prefix = append(prefix, datum.TextOf(group))
	}
	return func(yield func(materializer.KeyedRow, error) bool) {
		for row, err := range s.scanSystem(catalog.SystemConsumerGroups, prefix...) {
			if (err != nil || s.isCurrentOffset(&row)) && !yield(row, err) {
				return
			}
		}
	}
}
