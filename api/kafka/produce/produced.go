package produce

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/api/kafka/topicconfig"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/revision"
	"kalamlog.dev/kalam/materializer/row"
)

// produced is a batch that a client has sent for a partition.
type produced struct {
	s      *Service
	topic  *topic.Topic
	sentTo string // the topic's name in the request, for which the client counts sequence numbers
	q      *kmsg.ProduceRequest
	part   *kmsg.ProduceRequestTopicPartition
	header recordbatch.Header // once the batch is checked
	digest recordsDigest      // once the records are checked
	memory *producerMemory
	turn   *produceTurn
	queued func() // to be called when the batch is on its way

	order   *revision.Order         // nil for staged rows, which were authorized when they arrived
	needs   identity.Access         // in addition to INSERT
	columns *authorize.ColumnRights // with which the rows were drafted
}

// write appends the batch and stores the result in r.
func (p *produced) write(ctx context.Context, r *kmsg.ProduceResponseTopicPartition) {
	offset, err := p.append(ctx)
	if err != nil {
		r.ErrorCode, r.ErrorMessage = protocol.ErrorFields(err)
		if r.ErrorCode == errcode.RequestTimedOut && ctx.Err() != nil && p.header.ProducerID < 0 {
			p.turn.late.Store(true)
		}
		if bad, ok := errors.AsType[badRecords](err); ok {
			r.ErrorCode, r.ErrorMessage = errcode.InvalidRecord, new(bad.Error())
			bad.enter(r)
		}
		if p.header.ProducerID < 0 && problem.HasReason(err, problem.OutcomeUnknown) {
			p.s.o.Logger.Warn("kafka: a producer may repeat records that were written", "topic", p.topic.Name, "partition", p.part.Partition, "error", err)
		}
		if r.ErrorCode == errcode.UnknownServer {
			p.s.o.Logger.Error("kafka: produce failed", "topic", p.topic.Name, "partition", p.part.Partition, "error", err)
		}
		return
	}
	if p.header.ProducerID >= 0 {
		p.memory.acknowledge(p.at(), &p.header)
	}
	serving := p.s.o.Node.Serving()
	start := p.s.o.Offsets.Start(p.topic, p.topic.Partition(p.part.Partition))
	r.BaseOffset, r.LogStartOffset = offset, int64(start)
	if !serving.Has(p.topic.Table.ID) {
		r.LogStartOffset = -1
	}
	if p.topic.HoldsBatches() && topicconfig.Value(p.topic.Table, topicconfig.TimestampType) == topicconfig.LogAppendTime {
		r.LogAppendTime = clock.Micros(p.s.o.Clock) / 1000
	}
}

// append returns the offset of the first record, -1 if it is not known.
func (p *produced) append(ctx context.Context) (int64, error) {
	switch fed := p.s.o.Materializer.Catalog().CheckUnfed(p.topic.Table); {
	case p.q.Version < recordBatchVersion:
		return 0, errcode.New(errcode.UnsupportedVersion, "records of the old formats are not taken")
	case p.q.Acks < -1 || p.q.Acks > 1:
		return 0, errcode.New(errcode.InvalidRequiredAcks, "acks are -1, 0 or 1")
	case !p.topic.Has(p.part.Partition):
		return 0, errcode.New(errcode.UnknownTopicOrPartition, "")
	case p.topic.Changes:
		return 0, errcode.New(errcode.PolicyViolation, "topics of changes are read-only: write to "+p.topic.Table.QualifiedName())
	case fed != nil:
		return 0, errcode.New(errcode.PolicyViolation, problem.As(fed).Message)
	case !p.s.o.Node.Serves(p.topic.Table.ID):
		return 0, errcode.New(errcode.NotLeaderOrFollower, "")
	case !p.topic.HoldsBatches():
		return p.appendRows(ctx)
	}
	var err error
	if p.header, err = p.check(); err != nil {
		return 0, err
	}
	if topicconfig.Value(p.topic.Table, topicconfig.TimestampType) == topicconfig.LogAppendTime {
		recordbatch.SetAppendTime(p.part.Records, clock.Micros(p.s.o.Clock)/1000)
	}
	return p.publish(ctx, p.topic.Table)
}

func (p *produced) at() topicPartition { return topicPartition{p.sentTo, p.part.Partition} }

// publish appends the batch to a topic and returns its offset.
func (p *produced) publish(ctx context.Context, to *catalog.Table) (int64, error) {
	receipt, err := p.propose(ctx, to)
	if err != nil {
		return p.verifyRetry(ctx, to, err)
	}
	return int64(receipt.Applied[0].Offset), nil
}

// propose writes the batch to the log, behind those that came before it on the connection.
func (p *produced) propose(ctx context.Context, to *catalog.Table) (materializer.WriteReceipt, error) {
	m := kafkarecord.PublishBatch(to, p.part.Partition, p.part.Records)
	b := &mutation.Batch{Mutations: []mutation.Mutation{m}, Authorize: p.authorize, Order: p.order}
	write := func() (materializer.WriteReceipt, error) {
		switch {
		case p.header.Transactional:
			t, err := p.transaction(ctx)
			if err != nil {
				return materializer.WriteReceipt{}, err
			}
			b.Mutations[0] = m.WithOrigin(p.origin(t.History.Number))
		case p.header.ProducerID >= 0:
			b.Mutations[0] = m.WithOrigin(p.origin(0))
		}
		if to.Topic.Staging { // the client was sent to the nodes of the table
			return p.s.o.Node.WriteAnywhere(ctx, b)
		}
		return p.s.o.Node.Write(ctx, b)
	}
	receipt, err := p.writeInOrder(b, write)
	if !p.header.Transactional || !problem.Is(err, kafkastate.OutsideTransaction) {
		return receipt, err
	}
	if code := p.s.o.Node.CatchUp(ctx); code != errcode.None { // this node may have read an earlier transaction
		return receipt, errcode.New(code, "")
	}
	return write()
}

// authorize is the mutation.Batch.Authorize of the batch.
func (p *produced) authorize(ctx context.Context) error {
	caller, _ := identity.FromContext(ctx)
	c, t := p.s.o.Materializer.Catalog(), p.topic.Table
	if err := c.Rights().Confirm(&caller, clock.Micros(p.s.o.Clock)); err != nil {
		return errcode.New(errcode.TopicAuthorization, problem.As(err).Message)
	}
	if caller.Admin {
		return nil
	}
	if c.TableByID(t.ID) == nil {
		return errcode.New(errcode.UnknownTopicOrPartition, "")
	}
	checker := authorize.For(c, caller)
	may, err := checker.RequireProduce(identity.Insert|p.needs, t)
	lost := func(column row.Column) bool {
		return p.columns.Has(identity.Insert, &column) && !may.Has(identity.Insert, &column) ||
			p.needs&identity.Update != 0 && p.columns.Has(identity.Update, &column) && !may.Has(identity.Update, &column)
	}
	unguarded := p.topic.HoldsBatches() || p.header.Transactional // no policy is applied to these
	if err != nil || may != nil && slices.ContainsFunc(t.Schema().Columns, lost) || unguarded && !checker.ShowsAllRows(t) {
		return errcode.New(errcode.TopicAuthorization, "a privilege was revoked while the request ran")
	}
	return nil
}

// writeInOrder queues b after the earlier batches of the connection, without waiting for their
// results.
func (p *produced) writeInOrder(b *mutation.Batch, write func() (materializer.WriteReceipt, error)) (materializer.WriteReceipt, error) {
	if err := p.turn.waitInLine(); err != nil {
		return materializer.WriteReceipt{}, err
	}
	queued := p.queued
	if p.header.BaseSequence == 0 {
		// A partition that may have forgotten the producer accepts any sequence number, so the next
		// batch must not come first.
		queued = nil
	}
	b.Propose = log.ProposeOptions{Queued: queued}
	receipt, err := write()
	if problem.Is(err, kafkastate.OutOfSequence) && p.turn.waitBefore() { // it may have overtaken the one before
		return write()
	}
	return receipt, err
}

// checkHeader refuses a batch that no topic or table takes.
func (p *produced) checkHeader() (recordbatch.Header, error) {
	h, err := recordbatch.Check(p.part.Records)
	switch {
	case err != nil:
		return h, err
	case h.Control:
		return h, errcode.New(errcode.InvalidRecord, "clients send no control batches")
	case h.ProducerID >= 0 && h.BaseSequence < 0:
		return h, errcode.New(errcode.InvalidRecord, "a batch with a producer id has a negative sequence number")
	}
	return h, nil
}

// check refuses a batch that readers could not read, or that the topic does not take.
func (p *produced) check() (recordbatch.Header, error) {
	h, err := p.checkHeader()
	if err != nil {
		return h, err
	}
	if most := topicconfig.Number(p.topic.Table, topicconfig.MaxMessageBytes); int64(len(p.part.Records)) > most {
		return h, errcode.New(errcode.MessageTooLarge, "the batch is larger than max.message.bytes of the topic")
	}
	keyed, latest := p.topic.Table.Topic.Compacts(), p.latest()
	earliest := kafkarecord.EarliestTimestamp(p.topic.Table.Topic, clock.Micros(p.s.o.Clock)/1000)
	newest := int64(math.MinInt64)
	err = recordbatch.Each(p.part.Records, catalog.MaxUnpacked, func(r *recordbatch.Record) error {
		if keyed && r.Key == nil {
			return errcode.New(errcode.InvalidRecord, "records of a compacted topic need a key")
		}
		if r.Timestamp > latest {
			return errcode.New(errcode.InvalidTimestamp, "a record's timestamp lies further ahead than message.timestamp.after.max.ms of the topic")
		}
		if r.Timestamp < earliest && r.Timestamp != -1 {
			return errcode.New(errcode.InvalidTimestamp, "a record's timestamp is older than message.timestamp.before.max.ms of the topic allows")
		}
		newest = max(newest, r.Timestamp)
		if h.ProducerID >= 0 {
			p.digest.add(r)
		}
		return nil
	})
	if err == nil && newest != h.MaxTimestamp { // by which times are looked up
		recordbatch.SetMaxTimestamp(p.part.Records, newest)
	}
	return h, err
}

// latest is the latest time in milliseconds that a record may have.
func (p *produced) latest() int64 {
	now, ahead := clock.Micros(p.s.o.Clock)/1000, topicconfig.Number(p.topic.Table, topicconfig.TimestampAhead)
	if ahead > math.MaxInt64-now || topicconfig.Value(p.topic.Table, topicconfig.TimestampType) == topicconfig.LogAppendTime {
		return math.MaxInt64
	}
	return now + ahead
}
