package kafka

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/protocol"
)

// What is sent in pieces is what the library would encode, in every version.
func TestFetchResponseInPieces(t *testing.T) {
	t.Parallel()
	spec := bareRegistry(t).key(kmsg.Fetch.Int16())
	partition := func(n int32, records []byte, aborted ...int64) kmsg.FetchResponseTopicPartition {
		p := kmsg.NewFetchResponseTopicPartition()
		p.Partition, p.ErrorCode, p.HighWatermark, p.LastStableOffset, p.LogStartOffset = n, int16(n), 1<<40, 7, 5
		p.PreferredReadReplica, p.RecordBatches = -1, records
		if len(aborted) > 0 {
			p.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
		}
		for _, id := range aborted[min(1, len(aborted)):] {
			a := kmsg.NewFetchResponseTopicPartitionAbortedTransaction()
			a.ProducerID, a.FirstOffset = id, id+1
			p.AbortedTransactions = append(p.AbortedTransactions, a)
		}
		return p
	}
	long := bytes.Repeat([]byte("a record "), 10_000)
	r := kmsg.NewPtrFetchResponse()
	r.ThrottleMillis, r.ErrorCode = 3, 4
	for _, name := range []string{"one", "another"} {
		topic := kmsg.NewFetchResponseTopic()
		topic.Topic = name
		topic.Partitions = append(topic.Partitions, partition(0, long), partition(1, []byte{}, 0), partition(2, long[:9], 0, 8, 9), partition(3, long[3:], 0, 8))
		r.Topics = append(r.Topics, topic)
	}
	for version := spec.min; version <= spec.max; version++ {
		r.SetVersion(version)
		want := []byte{0, 0, 0, 0, 0, 0, 0, 77}
		if r.IsFlexible() {
			want = append(want, 0)
		}
		want = r.AppendTo(want)
		binary.BigEndian.PutUint32(want, uint32(len(want)-4))
		all := protocol.EncodeResponse(nil, 77, r.IsFlexible(), r)
		if !bytes.Equal(slices.Concat(all...), want) {
			t.Errorf("version %d differs", version)
		}
		var sent []byte
		for len(all) > 0 {
			var first [][]byte
			first, all = firstBytes(all, 1000)
			if n := len(slices.Concat(first...)); n != 1000 && len(all) > 0 {
				t.Fatalf("%d bytes in a write", n)
			}
			sent = append(sent, slices.Concat(first...)...)
		}
		if !bytes.Equal(sent, want) {
			t.Errorf("version %d: other bytes are sent", version)
		}
	}
}
