package kafka

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// topicPartition is what an offset is committed for.
type topicPartition struct {
	topic     string // canonical
	partition int32
}

// committed is a stored offset.
type committed struct {
	offset   int64
	epoch    int32
	metadata string
	unstable bool // a transaction that goes on may replace it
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
	keys := make([]topicPartition, 0, len(o))
	for k := range o {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, func(a, b topicPartition) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	})
	return keys
}

// response is the offset of a partition, -1 (which is no error) if there is none.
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

// Places of system.consumer_groups' columns; the first three are its key.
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

// storeTimeout bounds a commit, which does not end with its connection: half-done is not a state it
// can be in, but unknown is.
const storeTimeout = 10 * time.Second

// outcome is the code of a write of offsets that ended with err. Who may not write any more ends
// its term.
func (s *Server) outcome(group string, err error) errcode.Code {
	switch {
	case err == nil:
		return errcode.None
	case deposed(err):
		s.resign()
		return errcode.NotCoordinator
	}
	s.o.Logger.Error("kafka: offsets cannot be written", "group", group, "error", err)
	return errcode.CoordinatorNotAvailable
}

func (s *Server) groupsTable() *materializer.Table {
	return s.o.Materializer.Catalog().TableByID(materializer.SystemConsumerGroups)
}

func offsetRow(group string, o *groupOffset, now int64) []expr.Value {
	values := make([]expr.Value, groupColumns)
	values[columnGroup] = expr.TextOf(group)
	values[columnTopic] = expr.TextOf(o.topic)
	values[columnPartition] = expr.IntOf(expr.Integer, int64(o.partition))
	values[columnOffset] = expr.IntOf(expr.BigInt, o.offset)
	values[columnEpoch] = expr.IntOf(expr.Integer, int64(o.epoch))
	values[columnMetadata] = expr.TextOf(o.metadata)
	// an offset older than its table does not count, and clocks differ
	values[columnUpdated] = expr.IntOf(expr.TimestampTZ, max(now, o.created))
	return values
}

func (s *Server) write(ctx context.Context, mutations []materializer.Mutation, o log.ProposeOptions) error {
	caller, _ := identity.FromContext(ctx)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout)
	defer cancel()
	_, err := s.o.Writer.Write(ctx, &materializer.Batch{Caller: caller.Name, Mutations: mutations, Propose: o})
	return err
}

// groupOffsets reads what a group has committed.
func (s *Server) groupOffsets(group string) (storedOffsets, error) {
	now := s.epoch()
	offsets := make(storedOffsets)
	for stored, err := range s.scanOffsets(group) {
		if err != nil {
			return nil, err
		}
		row := stored.Row
		at := topicPartition{row.Column(columnTopic).Str(), int32(row.Column(columnPartition).Int())}
		offsets[at] = committed{
			offset: row.Column(columnOffset).Int(),
			// a client that hears of a later one takes no metadata any more
			epoch:    min(int32(row.Column(columnEpoch).Int()), now),
			metadata: row.Column(columnMetadata).Str(),
		}
	}
	return offsets, nil
}

// hasOffsets reports whether a group has committed an offset.
func (s *Server) hasOffsets(group string) bool {
	for _, err := range s.scanOffsets(group) {
		return err == nil
	}
	return false
}

// groupIDs lists the groups that have committed, in order.
func (s *Server) groupIDs() ([]string, error) {
	var ids []string
	for row, err := range s.scanOffsets("") {
		if err != nil {
			return nil, err
		}
		if id := row.Row.Column(columnGroup).Str(); len(ids) == 0 || ids[len(ids)-1] != id {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

// removeOffsets forgets the offsets of a group that which names, also those that are pending, and
// returns how many there were.
func (s *Server) removeOffsets(ctx context.Context, group string, which func(topicPartition) bool) (int, error) {
	mutations, err := s.fence()
	if err != nil {
		return 0, fmt.Errorf("make the condition of a removal: %w", err)
	}
	fences := len(mutations)
	for _, from := range []struct {
		table            *materializer.Table
		topic, partition int // columns
	}{{s.groupsTable(), columnTopic, columnPartition}, {s.pendingTable(), pendingTopic, pendingPartition}} {
		for row, err := range s.scanSystem(from.table.ID, expr.TextOf(group)) {
			if err != nil {
				return 0, err
			}
			if !which(topicPartition{row.Row.Column(from.topic).Str(), int32(row.Row.Column(from.partition).Int())}) {
				continue
			}
			mutations = append(mutations, materializer.Mutation{
				Op: materializer.Remove, Partition: log.Partition{Table: from.table.ID}, Schema: from.table.Schema().Version,
				Key: row.Key, Version: materializer.AnyVersion, Miss: materializer.Skip,
			})
		}
	}
	if len(mutations) == fences {
		return 0, nil
	}
	return len(mutations) - fences, s.write(ctx, mutations, log.ProposeOptions{FreesSpace: true})
}

// scanOffsets gives the rows of a group, or of all groups for "", in the order of group, topic and
// partition. Offsets in topics that do not exist, or whose name belonged to another table at the time
// of the commit, are left out.
func (s *Server) scanOffsets(group string) iter.Seq2[materializer.KeyedRow, error] {
	var prefix []expr.Value
	if group != "" {
		prefix = append(prefix, expr.TextOf(group))
	}
	return func(yield func(materializer.KeyedRow, error) bool) {
		for row, err := range s.scanSystem(materializer.SystemConsumerGroups, prefix...) {
			if (err != nil || s.isCurrentOffset(&row)) && !yield(row, err) {
				return
			}
		}
	}
}

// afterPrefix is the least key above all that begin with prefix, nil if there is none.
func afterPrefix(prefix []byte) []byte {
	end := slices.Clone(prefix)
	for i := len(end) - 1; i >= 0; i-- {
		if end[i] < 0xff {
			end[i]++
			return end[:i+1]
		}
	}
	return nil
}
