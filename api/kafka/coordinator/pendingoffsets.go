package coordinator

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
)

// Offsets that are committed in a transaction are pending until it ends. They are stored in
// system.pending_offsets, where the next coordinator also finds them. When the transaction ends,
// they either become the group's offsets or are discarded.

// Column positions in system.pending_offsets. The first four columns are the key.
const (
	pendingGroup = iota
	pendingProducer
	pendingTopic
	pendingPartition
	pendingProducerEpoch
	pendingOffset
	pendingLeaderEpoch
	pendingMetadata
	pendingUpdated
	pendingColumns
)

const pendingKeyColumns = 4

// Transaction identifies the transaction to which pending offsets belong.
type Transaction struct {
	ProducerID int64
	Epoch      int16 // the producer epoch under which the offsets are sent

	// Unchanged returns the condition that the stored transaction has not changed since it was
	// read. Every write for the transaction includes it.
	Unchanged func() (mutation.Mutation, error)
}

// CommitPending serves a TxnOffsetCommit request. The caller must have checked that t is ongoing
// and includes the group. The offsets and their sender are validated as for OffsetCommit.
func (c *Coordinator) CommitPending(ctx context.Context, t *Transaction, q *kmsg.TxnOffsetCommitRequest) *kmsg.TxnOffsetCommitResponse {
	r := PendingResponse(q, errcode.None)
	var requested []requestedOffset
	for i := range q.Topics {
		for j := range q.Topics[i].Partitions {
			p := &q.Topics[i].Partitions[j]
			requested = append(requested, requestedOffset{
				topic: q.Topics[i].Topic, partition: p.Partition, epoch: p.LeaderEpoch, offset: p.Offset, metadata: p.Metadata,
				code: &r.Topics[i].Partitions[j].ErrorCode,
			})
		}
	}
	by := &committer{group: q.Group, member: q.MemberID, instance: q.InstanceID, generation: q.Generation, inTransaction: true}
	offsets, end, code := c.beginCommit(ctx, by, requested)
	if code == errcode.None {
		defer end()
		code = c.storePending(ctx, q.Group, t, offsets)
	}
	if code == errcode.None {
		// A member that was replaced during the write must abort: its successor may have read the
		// group's offsets before these were pending.
		if _, end, code = c.beginCommit(ctx, by, requested); code == errcode.None {
			end()
		}
	}
	if code != errcode.None {
		return PendingResponse(q, code)
	}
	return r
}

// PendingResponse returns a response with code for every partition of q.
func PendingResponse(q *kmsg.TxnOffsetCommitRequest, code errcode.Code) *kmsg.TxnOffsetCommitResponse {
	r := kmsg.NewPtrTxnOffsetCommitResponse()
	for i := range q.Topics {
		t := kmsg.NewTxnOffsetCommitResponseTopic()
		t.Topic = q.Topics[i].Topic
		for j := range q.Topics[i].Partitions {
			p := kmsg.NewTxnOffsetCommitResponseTopicPartition()
			p.Partition, p.ErrorCode = q.Topics[i].Partitions[j].Partition, code
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	return r
}

// storePending writes the offsets of a transaction. They do not take effect until EndPending
// commits them. It is idempotent.
func (c *Coordinator) storePending(ctx context.Context, group string, t *Transaction, offsets []groupOffset) errcode.Code {
	if len(offsets) == 0 {
		return errcode.None
	}
	if code := c.Coordinate(ctx); code != errcode.None {
		return code
	}
	mutations, err := c.fenceFor(t)
	now := clock.Micros(c.o.Clock)
	for i := range offsets {
		o := &offsets[i]
		values := make([]datum.Value, pendingColumns)
		values[pendingGroup], values[pendingProducer] = datum.TextOf(group), datum.IntOf(datum.BigInt, t.ProducerID)
		values[pendingTopic], values[pendingPartition] = datum.TextOf(o.topic), datum.IntOf(datum.Integer, int64(o.partition))
		values[pendingProducerEpoch] = datum.IntOf(datum.Integer, int64(t.Epoch))
		values[pendingOffset], values[pendingLeaderEpoch] = datum.IntOf(datum.BigInt, o.offset), datum.IntOf(datum.Integer, int64(o.epoch))
		values[pendingMetadata], values[pendingUpdated] = datum.TextOf(o.metadata), datum.IntOf(datum.TimestampTZ, max(now, o.created))
		m, failed := c.tables.pendingTable().RowMutation(mutation.Upsert, values)
		mutations, err = append(mutations, m), errors.Join(err, failed)
	}
	if err == nil {
		err = c.write(ctx, mutations, log.ProposeOptions{})
	}
	return c.writeCode(group, err)
}

// fenceFor returns the conditions of a write for t: this node is the coordinator, and t is
// unchanged.
func (c *Coordinator) fenceFor(t *Transaction) ([]mutation.Mutation, error) {
	fence, err := c.fence()
	unchanged, failed := t.Unchanged()
	return append(fence, unchanged), errors.Join(err, failed)
}

// EndPending resolves the pending offsets of t in a group. If commit is set, those of the epoch of
// t become the group's offsets. All others are discarded. It is idempotent.
func (c *Coordinator) EndPending(ctx context.Context, group string, t *Transaction, commit bool) errcode.Code {
	for {
		if code := c.Coordinate(ctx); code != errcode.None {
			return code
		}
		if c.o.Node.CatchUp(ctx) != errcode.None { // the previous coordinator may have stored some
			return errcode.CoordinatorNotAvailable
		}
		fence, err := c.fenceFor(t)
		if err != nil {
			return c.writeCode(group, err)
		}
		ends, err := c.tables.endMutations(group, t, commit)
		if err == nil && len(ends) == 0 {
			return errcode.None
		}
		if err == nil {
			err = c.write(ctx, append(fence, ends...), log.ProposeOptions{FreesSpace: true})
		}
		if r, ok := errors.AsType[*rejection.Refusal](err); !ok || !conflicting(err) || r.Mutation < len(fence) {
			return c.writeCode(group, err)
		}
		// A pending offset was superseded or removed in the meantime, so retry.
	}
}

// endMutations returns the mutations for EndPending. They are rejected if the pending offsets have
// changed in the meantime.
func (s *systemTables) endMutations(group string, t *Transaction, commit bool) ([]mutation.Mutation, error) {
	var mutations []mutation.Mutation
	commits := map[topicPartition]log.Offset{}
	for row, err := range s.scanSystem(catalog.SystemPendingOffsets, datum.TextOf(group), datum.IntOf(datum.BigInt, t.ProducerID)) {
		if err != nil {
			return nil, err
		}
		values := row.Row.Values()
		remove, err := s.pendingTable().KeyMutation(mutation.Remove, values[:pendingKeyColumns])
		if err != nil {
			return nil, fmt.Errorf("end pending offsets: %w", err)
		}
		remove.Version = int64(row.Version)
		mutations = append(mutations, remove)
		if !commit || int16(values[pendingProducerEpoch].Int()) != t.Epoch {
			continue
		}
		offset := committedRow(values)
		s.redate(offset)
		put, err := s.groupsTable().RowMutation(mutation.Upsert, offset)
		if err != nil {
			return nil, fmt.Errorf("commit pending offsets: %w", err)
		}
		mutations, commits[pendingAt(&row)] = append(mutations, put), row.Version
	}
	older, err := s.supersede(group, commits)
	return append(mutations, older...), err
}

// supersededEpoch replaces the producer epoch of a pending offset after a later offset has been
// committed for its partition. The pending offset is discarded when its transaction ends.
const supersededEpoch = -1

// supersede returns the mutations that prevent a group's pending offsets from overwriting newer
// commits. A commit supersedes the rows of its partition whose version is below the given one.
func (s *systemTables) supersede(group string, commits map[topicPartition]log.Offset) (all []mutation.Mutation, _ error) {
	for row, err := range s.scanSystem(catalog.SystemPendingOffsets, datum.TextOf(group)) {
		if err != nil {
			return nil, err
		}
		if row.Version >= commits[pendingAt(&row)] || row.Row.Column(pendingProducerEpoch).Int() == supersededEpoch {
			continue
		}
		values := row.Row.Values()
		values[pendingProducerEpoch] = datum.IntOf(datum.Integer, supersededEpoch)
		m, err := s.pendingTable().RowMutation(mutation.Upsert, values)
		if err != nil {
			return nil, fmt.Errorf("supersede a pending offset: %w", err)
		}
		m.Version, m.Miss = int64(row.Version), mutation.Skip
		all = append(all, m)
	}
	return all, nil
}

func pendingAt(row *materializer.KeyedRow) topicPartition {
	return topicPartition{row.Row.Column(pendingTopic).Str(), int32(row.Row.Column(pendingPartition).Int())}
}

// committedRow converts a pending offset to a row of system.consumer_groups.
func committedRow(pending []datum.Value) []datum.Value {
	values := make([]datum.Value, groupColumns)
	for to, from := range [groupColumns]int{
		columnGroup: pendingGroup, columnTopic: pendingTopic, columnPartition: pendingPartition, columnOffset: pendingOffset,
		columnEpoch: pendingLeaderEpoch, columnMetadata: pendingMetadata, columnUpdated: pendingUpdated,
	} {
		values[to] = pending[from]
	}
	return values
}

// pendingPartitions returns the partitions for which a group has pending offsets.
func (s *systemTables) pendingPartitions(group string) (map[topicPartition]struct{}, error) {
	found := make(map[topicPartition]struct{})
	for row, err := range s.scanSystem(catalog.SystemPendingOffsets, datum.TextOf(group)) {
		if err != nil {
			return nil, err
		}
		found[pendingAt(&row)] = struct{}{}
	}
	return found, nil
}

func (s *systemTables) pendingTable() *catalog.Table {
	return s.state.Catalog().TableByID(catalog.SystemPendingOffsets)
}
