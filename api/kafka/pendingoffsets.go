package kafka

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/storage"
)

// Offsets that are committed in a transaction are pending until it ends: rows of
// system.pending_offsets, which another coordinator finds too. Then they become the group's, or
// vanish.

// Places of system.pending_offsets' columns; the first four are its key.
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

// servePending answers a TxnOffsetCommit of a producer whose transaction goes on and has the group,
// which the caller has checked. The offsets and the member that sends them are checked as those of
// an OffsetCommit are.
func (s *Server) servePending(ctx context.Context, t *transaction, q *kmsg.TxnOffsetCommitRequest) *kmsg.TxnOffsetCommitResponse {
	r := pendingResponse(q, errcode.None)
	var offered []offeredOffset
	for i := range q.Topics {
		for j := range q.Topics[i].Partitions {
			p := &q.Topics[i].Partitions[j]
			offered = append(offered, offeredOffset{
				topic: q.Topics[i].Topic, partition: p.Partition, epoch: p.LeaderEpoch, offset: p.Offset, metadata: p.Metadata,
				code: &r.Topics[i].Partitions[j].ErrorCode,
			})
		}
	}
	by := &committer{group: q.Group, member: q.MemberID, instance: q.InstanceID, generation: q.Generation, inTransaction: true}
	offsets, end, code := s.beginCommit(ctx, by, offered)
	if code == errcode.None {
		defer end()
		code = s.pendOffsets(ctx, q.Group, t, offsets)
	}
	if code == errcode.None {
		// A member that was replaced during the write must abort: its successor may have read the
		// group's offsets before these were pending.
		if _, end, code = s.beginCommit(ctx, by, offered); code == errcode.None {
			end()
		}
	}
	if code != errcode.None {
		return pendingResponse(q, code)
	}
	return r
}

// pendingResponse answers every partition of q with the code.
func pendingResponse(q *kmsg.TxnOffsetCommitRequest, code errcode.Code) *kmsg.TxnOffsetCommitResponse {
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

// pendOffsets makes offsets of a producer's transaction durable. They do not count for the group
// before endOffsets. It may be repeated.
func (s *Server) pendOffsets(ctx context.Context, group string, t *transaction, offsets []groupOffset) errcode.Code {
	if len(offsets) == 0 {
		return errcode.None
	}
	if code := s.coordinate(ctx); code != errcode.None {
		return code
	}
	mutations, err := s.fenceFor(t)
	now := clock.Micros(s.o.Clock)
	for i := range offsets {
		o := &offsets[i]
		values := make([]expr.Value, pendingColumns)
		values[pendingGroup], values[pendingProducer] = expr.TextOf(group), expr.IntOf(expr.BigInt, t.producer)
		values[pendingTopic], values[pendingPartition] = expr.TextOf(o.topic), expr.IntOf(expr.Integer, int64(o.partition))
		values[pendingProducerEpoch] = expr.IntOf(expr.Integer, int64(t.epoch))
		values[pendingOffset], values[pendingLeaderEpoch] = expr.IntOf(expr.BigInt, o.offset), expr.IntOf(expr.Integer, int64(o.epoch))
		values[pendingMetadata], values[pendingUpdated] = expr.TextOf(o.metadata), expr.IntOf(expr.TimestampTZ, max(now, o.created))
		m, failed := s.pendingTable().RowMutation(materializer.Upsert, values)
		mutations, err = append(mutations, m), errors.Join(err, failed)
	}
	if err == nil {
		err = s.write(ctx, mutations, log.ProposeOptions{})
	}
	return s.outcome(group, err)
}

// fenceFor returns the conditions of a write for t: this node coordinates, and t is unchanged.
func (s *Server) fenceFor(t *transaction) ([]materializer.Mutation, error) {
	fence, err := s.fence()
	unchanged, failed := s.unchanged(t)
	return append(fence, unchanged), errors.Join(err, failed)
}

// endOffsets ends the offsets that t has pending for a group. If t commits they become the group's;
// otherwise they are dropped. It may be repeated.
func (s *Server) endOffsets(ctx context.Context, group string, t *transaction) errcode.Code {
	for {
		if code := s.coordinate(ctx); code != errcode.None {
			return code
		}
		if s.catchUp(ctx) != errcode.None { // the coordinator before may have kept some
			return errcode.CoordinatorNotAvailable
		}
		fence, err := s.fenceFor(t)
		if err != nil {
			return s.outcome(group, err)
		}
		ends, err := s.endMutations(group, t)
		if err == nil && len(ends) == 0 {
			return errcode.None
		}
		if err == nil {
			err = s.write(ctx, append(fence, ends...), log.ProposeOptions{FreesSpace: true})
		}
		if r, ok := errors.AsType[*materializer.Refusal](err); !ok || !conflicting(err) || r.Mutation < len(fence) {
			return s.outcome(group, err)
		}
		// a pending offset was superseded or removed meanwhile
	}
}

// endMutations returns the changes that endOffsets makes. They are refused if the pending offsets
// have changed meanwhile.
func (s *Server) endMutations(group string, t *transaction) ([]materializer.Mutation, error) {
	epoch := t.epoch // of the offsets
	if t.history.Previous != nil {
		epoch = t.history.Previous.Epoch
	}
	var mutations []materializer.Mutation
	commits := map[topicPartition]log.Offset{}
	for row, err := range s.scanSystem(materializer.SystemPendingOffsets, expr.TextOf(group), expr.IntOf(expr.BigInt, t.producer)) {
		if err != nil {
			return nil, err
		}
		values := row.Row.Values()
		remove, err := s.pendingTable().KeyMutation(materializer.Remove, values[:pendingKeyColumns])
		if err != nil {
			return nil, fmt.Errorf("end pending offsets: %w", err)
		}
		remove.Version = int64(row.Version)
		mutations = append(mutations, remove)
		if t.state != committing || int16(values[pendingProducerEpoch].Int()) != epoch {
			continue
		}
		offset := committedRow(values)
		s.redate(offset)
		put, err := s.groupsTable().RowMutation(materializer.Upsert, offset)
		if err != nil {
			return nil, fmt.Errorf("commit pending offsets: %w", err)
		}
		mutations, commits[pendingAt(&row)] = append(mutations, put), row.Version
	}
	older, err := s.supersede(group, commits)
	return append(mutations, older...), err
}

// supersededEpoch replaces the producer epoch of a pending offset after a later offset has been
// committed for its partition. It is dropped when its transaction ends.
const supersededEpoch = -1

// supersede returns the mutations that keep pending offsets of a group from overwriting newer
// commits. A commit supersedes the rows of its partition that have a version below the given one.
func (s *Server) supersede(group string, commits map[topicPartition]log.Offset) (all []materializer.Mutation, _ error) {
	for row, err := range s.scanSystem(materializer.SystemPendingOffsets, expr.TextOf(group)) {
		if err != nil {
			return nil, err
		}
		if row.Version >= commits[pendingAt(&row)] || row.Row.Column(pendingProducerEpoch).Int() == supersededEpoch {
			continue
		}
		values := row.Row.Values()
		values[pendingProducerEpoch] = expr.IntOf(expr.Integer, supersededEpoch)
		m, err := s.pendingTable().RowMutation(materializer.Upsert, values)
		if err != nil {
			return nil, fmt.Errorf("supersede a pending offset: %w", err)
		}
		m.Version, m.Miss = int64(row.Version), materializer.Skip
		all = append(all, m)
	}
	return all, nil
}

func pendingAt(row *materializer.KeyedRow) topicPartition {
	return topicPartition{row.Row.Column(pendingTopic).Str(), int32(row.Row.Column(pendingPartition).Int())}
}

// committedRow is the row of system.consumer_groups that a pending offset becomes.
func committedRow(pending []expr.Value) []expr.Value {
	values := make([]expr.Value, groupColumns)
	for to, from := range [groupColumns]int{
		columnGroup: pendingGroup, columnTopic: pendingTopic, columnPartition: pendingPartition, columnOffset: pendingOffset,
		columnEpoch: pendingLeaderEpoch, columnMetadata: pendingMetadata, columnUpdated: pendingUpdated,
	} {
		values[to] = pending[from]
	}
	return values
}

// unstable returns the partitions of which a group has offsets pending.
func (s *Server) unstable(group string) (map[topicPartition]struct{}, error) {
	found := make(map[topicPartition]struct{})
	for row, err := range s.scanSystem(materializer.SystemPendingOffsets, expr.TextOf(group)) {
		if err != nil {
			return nil, err
		}
		found[pendingAt(&row)] = struct{}{}
	}
	return found, nil
}

func (s *Server) pendingTable() *materializer.Table {
	return s.o.Materializer.Catalog().TableByID(materializer.SystemPendingOffsets)
}

// scanSystem gives the rows of a system table whose keys begin with the values, in order.
func (s *Server) scanSystem(id log.TableID, prefix ...expr.Value) iter.Seq2[materializer.KeyedRow, error] {
	r, err := prefixRange(prefix)
	if err != nil {
		return func(yield func(materializer.KeyedRow, error) bool) { yield(materializer.KeyedRow{}, err) }
	}
	return s.scanRange(id, r)
}

// scanRange gives the rows of a system table in a range of keys, in order.
func (s *Server) scanRange(id log.TableID, r storage.Range) iter.Seq2[materializer.KeyedRow, error] {
	return func(yield func(materializer.KeyedRow, error) bool) {
		view, err := s.o.Materializer.View()
		if err != nil {
			yield(materializer.KeyedRow{}, fmt.Errorf("open view of committed offsets: %w", err))
			return
		}
		defer func() { _ = view.Close() }()
		for row, err := range view.Scan(view.Catalog().TableByID(id), 0, r) {
			if err != nil {
				err = fmt.Errorf("read committed offsets: %w", err)
			}
			if !yield(row, err) || err != nil {
				return
			}
		}
	}
}

// prefixRange covers the keys that begin with the values. Encodings of a column are prefix-free, so
// those of a group are a prefix of no other's.
func prefixRange(prefix []expr.Value) (storage.Range, error) {
	if len(prefix) == 0 {
		return storage.Range{}, nil
	}
	start, err := materializer.EncodeKey(nil, prefix)
	if err != nil {
		return storage.Range{}, fmt.Errorf("encode group id: %w", err)
	}
	return storage.Range{Start: start, End: afterPrefix(start)}, nil
}
