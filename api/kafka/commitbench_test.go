package kafka

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/mutation"
)

func commitRequest(group, topic string, partition int32, offset int64) *kmsg.OffsetCommitRequest {
	q := kmsg.NewPtrOffsetCommitRequest()
	q.Version, q.Group, q.Generation = 8, group, -1
	t, p := kmsg.NewOffsetCommitRequestTopic(), kmsg.NewOffsetCommitRequestTopicPartition()
	t.Topic, p.Partition, p.Offset = topic, partition, offset
	t.Partitions = append(t.Partitions, p)
	q.Topics = append(q.Topics, t)
	return q
}

// BenchmarkCommit is what a client waits that commits each record, beside a write of one row, which
// is as durable.
func BenchmarkCommit(b *testing.B) {
	k := startStack(b, nil)
	sensors := k.sensors(1)
	b.Run("row", func(b *testing.B) {
		d := k.drafter(sensors)
		for b.Loop() {
			m, _, err := d.Put(mutation.Upsert,
				[]datum.Value{datum.IntOf(datum.BigInt, 1), datum.TextOf("one"), datum.FloatOf(datum.Double, 1)}, []bool{true, true, true})
			if err != nil {
				b.Fatal(err)
			}
			k.write([]mutation.Mutation{m})
		}
	})
	for _, clients := range []int{1, 16, 64} {
		b.Run(fmt.Sprintf("clients=%d", clients), func(b *testing.B) {
			var wires []*wire
			for range clients {
				wires = append(wires, k.dial())
			}
			var offset atomic.Int64
			var wg sync.WaitGroup
			b.ResetTimer()
			for i, w := range wires {
				wg.Go(func() {
					for {
						n := offset.Add(1)
						if n > int64(b.N) {
							return
						}
						r := exchange[*kmsg.OffsetCommitResponse](w, commitRequest(fmt.Sprintf("g%d", i), "iot.sensors", 0, n))
						if code := r.Topics[0].Partitions[0].ErrorCode; code != errcode.None {
							b.Errorf("error %d", code)
						}
					}
				})
			}
			wg.Wait()
		})
	}
	b.Run("pipelined", func(b *testing.B) { // as librdkafka does that commits without waiting
		w := k.dial()
		go func() {
			for n := range b.N {
				w.request(commitRequest("g", "iot.sensors", 0, int64(n)))
			}
		}()
		for range b.N {
			w.response()
		}
	})
}
