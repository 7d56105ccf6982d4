// Package produce validates and writes the batches of producers. A batch for a Kafka topic is stored
// whole. A batch for a table becomes rows, which are staged until the commit if it is part of a
// transaction. The batches of a connection are written in order. See DESIGN.md.
package produce

import (
	"context"
	"log/slog"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/acl"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/kafka/offsets"
	"kalamlog.dev/kalam/api/kafka/rowrecord"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Log is the part of *log.Log that this package uses.
type Log interface {
	Read(p log.Partition, from log.Offset, maxBytes int) ([]log.Record, error)
}

// Materializer is the part of *materializer.Materializer that this package uses.
type Materializer interface {
	Catalog() *catalog.Catalog
	NewPreview(now int64) *materializer.Preview
	Preview(b *mutation.Batch, now int64) (*materializer.Preview, error)
	Held(p log.Partition, producer int64, f func(log.BatchAt)) error
}

// Definitions creates the topics for dead letters and staged rows.
type Definitions interface {
	CreateTopic(ctx context.Context, t catalog.TopicChange) error
}

// BeginLarge locks tables for a commit of any size by the caller in ctx.
type BeginLarge func(ctx context.Context, tables []log.TableID) (Destination, error)

// Options configures a Service. Fields are required unless nil is documented.
type Options struct {
	Node         *node.Node
	Topics       *topic.Directory
	Offsets      *offsets.Service
	ACLs         *acl.Authorizer
	Log          Log
	Materializer Materializer
	Definitions  Definitions           // nil: topics cannot be created
	Rows         node.Writer           // writes rows as the caller, subject to row policies
	BeginLarge   BeginLarge            // nil: transactions of more than one log entry cannot commit
	Registerer   prometheus.Registerer // may be nil
	Drafts       *admission.Gate       // bytes of the rows that are being written; nil: no limit
	Schemas      rowrecord.Payloads
	IDs          *drafting.IDs
	Clock        clock.Clock
	Logger       *slog.Logger
}

// Service serves the producers of a node. It is safe for concurrent use.
type Service struct {
	o            Options
	transactions *txn.Coordinator
	deadLetters  prometheus.Counter
	staging      stagingReader
}

// New returns a Service and its transaction coordinator, which depend on each other. It sets t.Rows.
func New(o Options, t txn.Options) (*Service, *txn.Coordinator) {
	s := &Service{o: o}
	s.staging = newStagingReader(&s.o)
	s.deadLetters = metric.New(o.Registerer, "kalam_kafka_").
		Counter("dead_letters_total", "Invalid records that were written to the dead-letter topics of tables.")
	t.Rows = stagedRows{s}
	s.transactions = txn.New(t)
	return s, s.transactions
}

// recordBatchVersion is the first version whose records are batches.
const recordBatchVersion = 3

// Produce starts to write the batches of q. The response is complete when done is closed; a
// majority then has the batches, regardless of acks. The caller may pass further requests of c
// meanwhile. retains reports whether rows may still refer to the bytes of q afterwards.
func (s *Service) Produce(ctx context.Context, c *Connection, q *kmsg.ProduceRequest) (r *kmsg.ProduceResponse, done <-chan struct{}, retains bool) {
	r = kmsg.NewPtrProduceResponse()
	turn := c.next()
	topics := s.o.Topics.For(ctx, identity.Produce)
	var writes sync.WaitGroup
	for i := range q.Topics {
		t := kmsg.NewProduceResponseTopic()
		t.Topic = q.Topics[i].Topic
		t.Partitions = make([]kmsg.ProduceResponseTopicPartition, len(q.Topics[i].Partitions))
		found, code := topics.Find(t.Topic)
		if code == errcode.None && !topics.MayProduce(found, 0) {
			code = errcode.TopicAuthorization
		}
		for j := range q.Topics[i].Partitions {
			p := produced{
				s: s, topic: found, sentTo: t.Topic, q: q, part: &q.Topics[i].Partitions[j],
				turn: turn, memory: &c.memory, order: &c.order,
			}
			t.Partitions[j] = kmsg.NewProduceResponseTopicPartition()
			to := &t.Partitions[j]
			to.Partition, to.BaseOffset, to.ErrorCode = p.part.Partition, -1, code
			if code == errcode.None {
				retains = retains || !found.HoldsBatches()
				queued := turn.batch()
				writes.Go(func() {
					defer queued()
					p.queued = queued
					p.write(ctx, to)
				})
			}
		}
		r.Topics = append(r.Topics, t)
	}
	turn.announced()
	go func() {
		writes.Wait()
		turn.end()
	}()
	return r, turn.done, retains
}

// InitProducerID assigns a new ID to an idempotent producer. A transactional producer gets the
// producer ID that the coordinator stores for its transactional ID.
func (s *Service) InitProducerID(ctx context.Context, q *kmsg.InitProducerIDRequest) *kmsg.InitProducerIDResponse {
	r := kmsg.NewPtrInitProducerIDResponse()
	r.ProducerID, r.ProducerEpoch = -1, -1
	switch {
	case (q.ProducerID == -1) != (q.ProducerEpoch == -1):
		r.ErrorCode = errcode.InvalidRequest
	case q.TransactionalID == nil:
		r.ProducerID, r.ProducerEpoch = s.o.IDs.Snowflake(clock.Micros(s.o.Clock)), 0
	default:
		var p txn.Producer
		if p, r.ErrorCode = s.transactions.InitProducer(ctx, q); r.ErrorCode == errcode.None {
			r.ProducerID, r.ProducerEpoch = p.ID, p.Epoch
		}
	}
	return r
}
