package kafka

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// A client that does not wait gets its answers in order, and whoever asks next for the offsets is told
// the last.
func TestCommitsWithoutWaiting(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.sensors(2)
	const n = 100
	w := k.dial()
	var commits []*kmsg.OffsetCommitRequest
	for i := range int64(n) {
		q := commitRequest("g", "iot.sensors", int32(i%3), i) // the third partition does not exist
		commits = append(commits, q)
		w.request(q)
	}
	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.Version, fetch.Group = 7, "g"
	fetch.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "iot.sensors", Partitions: []int32{0, 1}}}
	last := w.request(fetch)
	for i, q := range commits {
		p := receive[*kmsg.OffsetCommitResponse](w, q, int32(i+1)).Topics[0].Partitions[0]
		want := errcode.None
		if i%3 == 2 {
			want = errcode.UnknownTopicOrPartition
		}
		if p.Partition != int32(i%3) || p.ErrorCode != want {
			t.Errorf("commit %d: partition %d, error %d", i, p.Partition, p.ErrorCode)
		}
	}
	var got []int64
	for _, p := range receive[*kmsg.OffsetFetchResponse](w, fetch, last).Topics[0].Partitions {
		got = append(got, p.Offset)
	}
	if !slices.Equal(got, []int64{99, 97}) {
		t.Errorf("offsets %v", got)
	}
}

// fullDisk takes no offsets.
type fullDisk struct{ node.Writer }

func (d fullDisk) Write(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error) {
	for i := range b.Mutations {
		if b.Mutations[i].Partition.Table == catalog.SystemConsumerGroups {
			return materializer.WriteReceipt{}, problem.New(problem.DiskFull, "the disk is full")
		}
	}
	return d.Writer.Write(ctx, b)
}

// What is not durable is not acknowledged.
func TestCommitsThatCannotBeWritten(t *testing.T) {
	t.Parallel()
	k := startStack(t, func(o *Options) { o.Writer = fullDisk{o.Writer} })
	k.sensors(2)
	w := k.dial()
	var commits []*kmsg.OffsetCommitRequest
	for i := range int64(10) {
		commits = append(commits, commitRequest("g", "iot.sensors", int32(i%2), i))
		w.request(commits[i])
	}
	for i, q := range commits {
		if code := receive[*kmsg.OffsetCommitResponse](w, q, int32(i+1)).Topics[0].Partitions[0].ErrorCode; code != errcode.CoordinatorNotAvailable {
			t.Errorf("commit %d: error %d", i, code)
		}
	}
	if got := k.offsets(8, "g", nil); got != nil {
		t.Errorf("offsets %q", got)
	}
}
