package kafka

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// sessionRequest lists the first partitions of the topic "wide".
func sessionRequest(id, epoch int32, partitions int) *kmsg.FetchRequest {
	q := kmsg.NewPtrFetchRequest()
	q.Version, q.SessionID, q.SessionEpoch = 12, id, epoch
	q.Topics = []kmsg.FetchRequestTopic{{Topic: "wide"}}
	for p := range int32(partitions) {
		q.Topics[0].Partitions = append(q.Topics[0].Partitions, fetchPartitionRequest(p, 0))
	}
	return q
}

func (k *stack) createWide(partitions int) {
	k.t.Helper()
	change := catalog.TopicChange{Name: "wide", Topic: catalog.Topic{Partitions: partitions}}
	if err := (definitions{k}).CreateTopic(k.t.Context(), change); err != nil {
		k.t.Fatal(err)
	}
}

// countingLog counts how often the end of a partition is read.
type countingLog struct {
	Log
	ends atomic.Int64
}

func (l *countingLog) End(p log.Partition) log.Offset {
	if p.ID >= log.FirstBatches {
		l.ends.Add(1)
	}
	return l.Log.End(p)
}

func TestSessionIgnoresIdlePartitions(t *testing.T) {
	t.Parallel()
	counted, now := &countingLog{}, clock.NewManual(time.Now())
	k := startStack(t, func(o *Options) { counted.Log, o.Log, o.Clock = o.Log, counted, now })
	k.createWide(1000)
	w := k.dial()
	id := exchange[*kmsg.FetchResponse](w, sessionRequest(0, 0, 1000)).SessionID
	counted.ends.Store(0)
	err := k.runScript(fmt.Sprintf(`Produce v9 Topic=wide Partition=700 Records={Values=a Timestamps=1}
Fetch v12 SessionID=%[1]d SessionEpoch=1 MinBytes=1 MaxWaitMillis=50000 -> Partition=700 Values=a
Fetch v12 SessionID=%[1]d SessionEpoch=2 Topic=wide Partition=700 FetchOffset=1 -> Partition=[]
DeleteRecords v2 Topic=wide Partition=700 Offset=1`, id))
	if n := counted.ends.Load(); err != nil || n > 50 {
		t.Fatalf("one record took %d reads of partition ends: %v", n, err)
	}
	now.Move(5 * time.Second) // the session examines its idle partitions again
	err = k.runScript(fmt.Sprintf("Fetch v12 SessionID=%d SessionEpoch=3 -> Partition=700 LogStartOffset=1", id))
	if err != nil {
		t.Error(err)
	}
}

// Small responses leave most partitions behind, and a small budget leaves a consumer without a session.
func TestConsumerGetsEveryRecordOnce(t *testing.T) {
	t.Parallel()
	for _, budget := range []int{0, 1} {
		k := startStack(t, func(o *Options) { o.SessionBytes = budget })
		k.createWide(50)
		consumer := k.client(kgo.ConsumeTopics("wide"), kgo.FetchMaxBytes(200))
		producer := k.client(kgo.DefaultProduceTopic("wide"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
		random, next := rand.New(rand.NewPCG(1, 2)), map[int32]int64{}
		for round := range 12 {
			for range round + 1 {
				producer.Produce(t.Context(), &kgo.Record{Partition: random.Int32N(50), Value: []byte("x")}, nil)
			}
			for _, r := range poll(t, consumer, round+1) {
				if r.Offset != next[r.Partition] {
					t.Fatalf("partition %d: offset %d, want %d", r.Partition, r.Offset, next[r.Partition])
				}
				next[r.Partition]++
			}
		}
		if n := k.server.fetch.Stats().Sessions; n != 1-budget {
			t.Errorf("budget %d: %d sessions", budget, n)
		}
	}
}

// BenchmarkIdlePartitions produces and consumes one record at a time while the consumer's other
// partitions are idle. The time includes the producer's write.
func BenchmarkIdlePartitions(b *testing.B) {
	for _, session := range []bool{true, false} {
		for _, partitions := range []int{1, 1000, 10_000} {
			b.Run(fmt.Sprintf("session=%v/partitions=%d", session, partitions), func(b *testing.B) {
				k := startStack(b, func(o *Options) { o.Logger = slog.New(slog.DiscardHandler) })
				k.createWide(partitions)
				producer := k.client(kgo.DefaultProduceTopic("narrow"), kgo.ProducerLinger(0))
				must(producer.ProduceSync(b.Context(), kgo.StringRecord("x")).First())(b)
				w, q := k.dial(), sessionRequest(0, -1, partitions)
				if session {
					q.SessionEpoch = 0 // opens a session
					q = sessionRequest(exchange[*kmsg.FetchResponse](w, q).SessionID, 1, 0)
				}
				busy := []kmsg.FetchRequestTopicPartition{fetchPartitionRequest(0, 0)}
				q.Topics = append(q.Topics, kmsg.FetchRequestTopic{Topic: "narrow", Partitions: busy})
				q.MinBytes, q.MaxWaitMillis = 1, 60_000
				for b.Loop() {
					busy[0].FetchOffset++
					id := w.request(q)
					must(producer.ProduceSync(b.Context(), kgo.StringRecord("x")).First())(b)
					if r := receive[*kmsg.FetchResponse](w, q, id); r.ErrorCode != errcode.None {
						b.Fatalf("error %d", r.ErrorCode)
					}
					if session {
						q.SessionEpoch++
					}
				}
			})
		}
	}
}
