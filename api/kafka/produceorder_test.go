package kafka

import (
	"context"
	"encoding/binary"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

// Positions in the header of a batch.
const (
	batchLength     = 8
	batchEpoch      = 12
	batchAttributes = 21
)

// oneRecord makes a batch of one record of a producer, -1 for one that is not idempotent.
func oneRecord(producer int64, sequence int32) []byte {
	r := kmsg.Record{Value: []byte{byte(sequence)}}
	r.Length = int32(len(r.AppendTo(nil)) - 1)
	now := time.Now().UnixMilli()
	b := kmsg.RecordBatch{
		Magic: 2, ProducerID: producer, FirstSequence: sequence, NumRecords: 1, Records: r.AppendTo(nil), FirstTimestamp: now, MaxTimestamp: now,
	}
	raw := b.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[batchLength:], uint32(len(raw)-batchEpoch))
	recordbatch.SetMaxTimestamp(raw, now) // and the checksum
	return raw
}

// A producer that does not wait for answers has its batches written once and in order, more at a
// time than the disk is written to.
func TestProducersSendAhead(t *testing.T) {
	t.Parallel()
	sendAhead(t, startStack(t, nil))
}

func sendAhead(t *testing.T, k *stack) {
	if err := (definitions{k}).CreateTopic(t.Context(), catalog.TopicChange{Name: "ahead", Topic: catalog.Topic{Partitions: 1}}); err != nil {
		t.Fatal(err)
	}
	offset := int64(0)
	for _, producer := range []int64{7, -1} {
		w := k.dial()
		q := kmsg.NewPtrProduceRequest()
		q.Version, q.Acks = 9, -1
		const n = 200

		go func() {
			for i := range int32(n) {
				p := kmsg.ProduceRequestTopicPartition{Records: oneRecord(producer, i)}
				q.Topics = []kmsg.ProduceRequestTopic{{Topic: "ahead", Partitions: []kmsg.ProduceRequestTopicPartition{p}}}
				w.request(q)
			}
		}()
		for i := range int32(n) {
			r := receive[*kmsg.ProduceResponse](w, q, i+1).Topics[0].Partitions[0]
			if r.ErrorCode != errcode.None || r.BaseOffset != offset {
				t.Fatalf("producer %d, batch %d: %+v, want offset %d", producer, i, r, offset)
			}
			offset++
		}
	}
}

// revokingLog completes a revocation between the authorization and the proposal of some batches.
type revokingLog struct {
	*log.Log
	batches atomic.Int32
	before  func(batch int32)
}

func (l *revokingLog) ProposeTo(ctx context.Context, g log.GroupID, batch []byte, o log.ProposeOptions) (log.Receipt, error) {
	if b, _ := mutation.DecodeBatch(batch); b.Revision != 0 {
		l.before(l.batches.Add(1))
	}
	return l.Log.ProposeTo(ctx, g, batch, o)
}

// overtake restarts the server. For each proposed batch, change returns a revocation or nil.
func (k *stack) overtake(change func(batch int32) []mutation.Mutation) *revokingLog {
	version := []datum.Value{datum.TextOf(materializer.FeatureProperty), datum.TextOf("6")}
	k.write([]mutation.Mutation{must(k.state.Catalog().TableByID(catalog.SystemCluster).RowMutation(mutation.Upsert, version))(k.t)})
	l := &revokingLog{Log: k.log, before: func(batch int32) {
		if ms := change(batch); ms != nil {
			k.write(ms)
			must(0, k.writer.Revoke(k.t.Context(), k.log.AwaitLeases))(k.t)
		}
	}}
	k.stopServer()
	k.writer = k.state.Writer(l)
	k.serve(k.addr)
	return l
}

func TestOvertakenBatchesKeepTheirOrder(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	l := k.overtake(func(batch int32) []mutation.Mutation {
		if batch%40 != 0 {
			return nil
		}
		return []mutation.Mutation{}
	})
	sendAhead(t, k)
	if n := l.batches.Load(); n <= 400 {
		t.Errorf("%d proposals include no retry", n)
	}
}

func TestBatchIsNotAppliedAfterARevocation(t *testing.T) {
	t.Parallel()
	k := closedStack(t)
	must(0, definitions{k}.CreateTopic(t.Context(), catalog.TopicChange{Name: "events", Topic: catalog.Topic{Partitions: 1}}))(t)
	on := must(k.state.Catalog().Table(catalog.TopicNamespace, "events"))(t).Object()
	k.write(must(ddl.Edit(k.state.Catalog()).Grant("ann", on, identity.Produce, rights.Root, 0).Result())(t))
	revocation := must(ddl.Edit(k.state.Catalog()).Revoke("ann", on, identity.Produce, rights.Root).Result())(t)
	l := k.overtake(func(int32) []mutation.Mutation { return revocation })
	q := produceTo("events")
	q.Topics[0].Partitions[0].Records = oneRecord(-1, 0)
	r := must(q.RequestWith(t.Context(), k.as("ann", "ann").SeedBrokers()[0]))(t).Topics[0].Partitions[0]
	if r.ErrorCode != errcode.TopicAuthorization || l.batches.Load() != 1 {
		t.Errorf("%+v after %d proposals", r, l.batches.Load())
	}
}
