package kafka

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
)

// produced is a batch that a client has sent for a partition.
type produced struct {
	server *Server
	topic  *topic
	sentTo string // the topic's name in the request, for which the client counts sequence numbers
	q      *kmsg.ProduceRequest
	part   *kmsg.ProduceRequestTopicPartition
	header recordbatch.Header // once the batch is checked
	digest recordsDigest      // once the records are checked
	memory *producerMemory
	turn   *produceTurn
	queued func() // to be called when the batch is on its way
}

// write appends the batch and enters what came of it.
func (p *produced) write(ctx context.Context, r *kmsg.ProduceResponseTopicPartition) {
	offset, err := p.append(ctx)
	if err != nil {
		r.ErrorCode, r.ErrorMessage = refusalOf(err)
		if bad, ok := errors.AsType[badRecords](err); ok {
			bad.enter(r)
		}
		if r.ErrorCode == errcode.UnknownServer {
			p.server.o.Logger.Error("kafka: produce failed", "topic", p.topic.name, "partition", p.part.Partition, "error", err)
		}
		return
	}
	if p.header.ProducerID >= 0 {
		p.memory.acknowledge(p.at(), &p.header)
	}
	r.BaseOffset, r.LogStartOffset = offset, int64(p.server.startOf(p.topic, p.topic.partition(p.part.Partition)))
	if p.topic.made() && p.topic.config(configTimestampType) == appendTime {
		r.LogAppendTime = clock.Micros(p.server.o.Clock) / 1000
	}
}

// append returns the offset of the first record, -1 if it is not known.
func (p *produced) append(ctx context.Context) (int64, error) {
	switch {
	case p.q.Version < recordBatchVersion:
		return 0, errcode.New(errcode.UnsupportedVersion, "records of the old formats are not taken")
	case p.q.Acks < -1 || p.q.Acks > 1:
		return 0, errcode.New(errcode.InvalidRequiredAcks, "acks are -1, 0 or 1")
	case !p.topic.has(p.part.Partition):
		return 0, errcode.New(errcode.UnknownTopicOrPartition, "")
	case p.topic.changes:
		return 0, errcode.New(errcode.PolicyViolation, "topics of changes are read-only: write to "+p.topic.table.QualifiedName())
	case !p.topic.made():
		return p.appendRows(ctx)
	}
	var err error
	if p.header, err = p.check(); err != nil {
		return 0, err
	}
	if p.topic.config(configTimestampType) == appendTime {
		recordbatch.SetAppendTime(p.part.Records, clock.Micros(p.server.o.Clock)/1000)
	}
	return p.publish(ctx, p.topic.table)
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
	b := &mutation.Batch{Mutations: []mutation.Mutation{m}}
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
		return p.server.publishBatch(ctx, b)
	}
	receipt, err := p.ahead(b, write)
	if !p.header.Transactional || !problem.Is(err, kafkastate.OutsideTransaction) {
		return receipt, err
	}
	if code := p.server.catchUp(ctx); code != errcode.None { // this node may have read an earlier transaction
		return receipt, errcode.New(code, "")
	}
	return write()
}

// ahead writes b behind the batches that came before on the connection, while these and later ones may
// be on their way too.
func (p *produced) ahead(b *mutation.Batch, write func() (materializer.WriteReceipt, error)) (materializer.WriteReceipt, error) {
	p.turn.waitInLine()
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

// storeTimeout bounds a write, which is not canceled when its connection closes.
const storeTimeout = 10 * time.Second

// publishBatch writes to topics and system tables. A write is not canceled when its connection
// closes, because that would needlessly leave its outcome unknown.
func (s *Server) publishBatch(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout)
	defer cancel()
	return s.o.Writer.Write(ctx, b)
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
	if most := p.topic.number(configMaxBytes); int64(len(p.part.Records)) > most {
		return h, errcode.New(errcode.MessageTooLarge, "the batch is larger than max.message.bytes of the topic")
	}
	keyed, latest := p.topic.table.Topic.Compacts(), p.latest()
	earliest := kafkarecord.EarliestTimestamp(p.topic.table.Topic, clock.Micros(p.server.o.Clock)/1000)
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
	now, ahead := clock.Micros(p.server.o.Clock)/1000, p.topic.number(configTimestampAhead)
	if ahead > math.MaxInt64-now || p.topic.config(configTimestampType) == appendTime {
		return math.MaxInt64
	}
	return now + ahead
}

// refusalOf translates an error into what a client is told.
func refusalOf(err error) (errcode.Code, *string) {
	if r, ok := errors.AsType[*errcode.Error](err); ok {
		return r.Fields()
	}
	if bad, ok := errors.AsType[badRecords](err); ok {
		return errcode.InvalidRecord, new(bad.Error())
	}
	switch {
	case errors.Is(err, recordbatch.ErrChecksum):
		return errcode.CorruptMessage, new(err.Error())
	case errors.Is(err, recordbatch.ErrCodec):
		return errcode.UnsupportedCompression, new(err.Error())
	case errors.Is(err, recordbatch.ErrTooLarge):
		return errcode.MessageTooLarge, new(err.Error())
	case errors.Is(err, recordbatch.ErrFormat):
		return errcode.InvalidRecord, new(err.Error())
	}
	if p := problem.As(err); p != nil {
		return codeOfProblem(p), new(p.Message)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return errcode.RequestTimedOut, nil
	}
	return errcode.UnknownServer, nil
}

// codeOfProblem gives a client the code on which it does what is right: most try again by themselves
// where that may help.
func codeOfProblem(p *problem.Error) errcode.Code {
	switch p.Code {
	case kafkastate.ProducerFenced:
		return errcode.InvalidProducerEpoch
	case kafkastate.OutOfSequence, kafkastate.DuplicateSequence:
		return errcode.OutOfOrderSequence // clients report DUPLICATE_SEQUENCE_NUMBER as success
	case kafkastate.UnverifiedRetry:
		return errcode.UnknownServer // after OUT_OF_ORDER_SEQUENCE_NUMBER a client may write the batch again
	case kafkastate.OutsideTransaction:
		return errcode.InvalidTransactionState
	case problem.UnknownTable, problem.UnknownNamespace:
		return errcode.UnknownTopicOrPartition
	case problem.DuplicateTable:
		return errcode.TopicAlreadyExists
	case problem.Forbidden:
		return errcode.TopicAuthorization
	case problem.Timeout, problem.Overloaded, problem.VersionConflict, problem.Serialization:
		return errcode.RequestTimedOut
	case problem.ShuttingDown:
		return errcode.NotLeaderOrFollower
	case problem.DiskFull:
		return errcode.Storage
	case problem.BodyTooLarge, problem.NotAtomic, problem.TooExpensive:
		return errcode.MessageTooLarge
	case problem.InvalidDefinition, problem.InvalidValue, problem.BadRequest, problem.Unsupported, problem.OutOfRange, problem.DependentObjects:
		return errcode.InvalidRequest
	default:
		return errcode.UnknownServer
	}
}
