package kafka

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/security/identity"
)

// transactionOf stores a transaction of a producer.
func (k *stack) transactionOf(producer int64, epoch int16, state txn.State) *txn.Transaction {
	k.t.Helper()
	t := k.known(fmt.Sprint("of ", producer))
	t.ProducerID, t.Epoch, t.State = producer, epoch, txn.Empty // which the server leaves alone
	if err := k.server.transactions.Store(asRoot(k.t), t); err != nil {
		k.t.Fatal(err)
	}
	t.State = state
	return t
}

// pend commits an offset of iot.sensors in a producer's transaction.
func (k *stack) pend(group string, producer int64, epoch int16, partition int32, offset int64, edit ...func(*kmsg.TxnOffsetCommitRequest)) errcode.Code {
	k.t.Helper()
	q := kmsg.NewPtrTxnOffsetCommitRequest()
	q.Version, q.Group, q.ProducerID, q.ProducerEpoch = 3, group, producer, epoch
	t, p := kmsg.NewTxnOffsetCommitRequestTopic(), kmsg.NewTxnOffsetCommitRequestTopicPartition()
	t.Topic, p.Partition, p.Offset = "iot.sensors", partition, offset
	t.Partitions = append(t.Partitions, p)
	q.Topics = append(q.Topics, t)
	for _, e := range edit {
		e(q)
	}
	return k.server.transactions.StoreOffsets(asRoot(k.t), k.transactionOf(producer, epoch, txn.Ongoing), q).Topics[0].Partitions[0].ErrorCode
}

func (k *stack) end(group string, producer int64, epoch int16, commit bool) {
	k.t.Helper()
	state := txn.PrepareAbort
	if commit {
		state = txn.PrepareCommit
	}
	if code := k.server.transactions.EndOffsets(asRoot(k.t), group, k.transactionOf(producer, epoch, state)); code != errcode.None {
		k.t.Fatalf("end of a transaction's offsets: error %d", code)
	}
}

// stableOffsets asks for stable offsets: "-1" with the code 88 is what a pending one reads as.
func (k *stack) stableOffsets(group string, partitions ...int32) (offsets []int64, codes []errcode.Code) {
	k.t.Helper()
	q := kmsg.NewPtrOffsetFetchRequest()
	q.Version, q.Group, q.RequireStable = 7, group, true
	q.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "iot.sensors", Partitions: partitions}}
	for _, p := range exchange[*kmsg.OffsetFetchResponse](k.dial(), q).Topics[0].Partitions {
		offsets, codes = append(offsets, p.Offset), append(codes, p.ErrorCode)
	}
	return offsets, codes
}

func TestOffsetsOfTransactions(t *testing.T) {
	t.Parallel()
	c := &setting{leader: 1, term: 5}
	k := startStack(t, func(o *Options) { o.Cluster = c })
	k.sensors(3)
	k.simpleCommit("g", "iot.sensors", 0, 1, "")
	want := func(what string, all ...string) {
		t.Helper()
		if got := k.offsets(7, "g", nil); !slices.Equal(got, all) {
			t.Errorf("%s: %q, want %q", what, got, all)
		}
	}
	for partition, offset := range []int64{10, 20} {
		if code := k.pend("g", 7, 2, int32(partition), offset); code != errcode.None {
			t.Fatalf("pend: error %d", code)
		}
	}
	k.pend("g", 8, 0, 2, 30)
	k.pend("other", 7, 2, 2, 40)
	want("pending", "iot.sensors/0=1 ")
	if offsets, codes := k.stableOffsets("g", 0, 1, 2); !slices.Equal(codes, []errcode.Code{88, 88, 88}) || offsets[0] != -1 {
		t.Errorf("stable offsets while some are pending: %v, errors %v", offsets, codes)
	}
	c.change(func() { c.term++ }) // another coordinator goes on
	overtaken := k.transactionOf(7, 2, txn.PrepareCommit)
	k.transactionOf(7, 2, txn.Ongoing)
	if code := k.server.transactions.EndOffsets(asRoot(t), "g", overtaken); code == errcode.None {
		t.Error("an earlier transaction has ended the offsets")
	}
	want("after the end of an earlier transaction", "iot.sensors/0=1 ")
	for range 2 {
		k.end("g", 7, 2, true)
		want("committed", "iot.sensors/0=10 ", "iot.sensors/1=20 ")
	}
	if offsets, codes := k.stableOffsets("g", 0, 2); !slices.Equal(offsets, []int64{10, -1}) || codes[0] != errcode.None || codes[1] != 88 {
		t.Errorf("stable offsets after one of two transactions: %v, errors %v", offsets, codes)
	}
	k.restart()
	for range 2 {
		k.end("g", 8, 0, false)
		want("aborted", "iot.sensors/0=10 ", "iot.sensors/1=20 ")
	}
	k.pend("g", 7, 2, 0, 11)
	k.end("g", 7, 3, true) // the producer was fenced: its transaction can only have been aborted
	want("of a fenced producer", "iot.sensors/0=10 ", "iot.sensors/1=20 ")
	k.end("other", 7, 2, true)
	if got := k.offsets(7, "other", nil); !slices.Equal(got, []string{"iot.sensors/2=40 "}) {
		t.Errorf("the other group: %q", got)
	}
}

// Who commits in a transaction is checked as any other member is, if it says who it is.
func TestWhoCommitsInATransaction(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.put(k.sensors(1), 1)
	c := k.consumer(inGroup("g", "iot.sensors")...)
	poll(t, c, 1)
	member, generation := c.GroupMetadata()
	as := func(member string, generation int32) func(*kmsg.TxnOffsetCommitRequest) {
		return func(q *kmsg.TxnOffsetCommitRequest) { q.MemberID, q.Generation = member, generation }
	}
	for _, c := range []struct {
		name  string
		by    func(*kmsg.TxnOffsetCommitRequest)
		group string
		want  errcode.Code
	}{
		{"a member", as(member, generation), "g", errcode.None},
		{"a member of the generation before", as(member, generation-1), "g", errcode.IllegalGeneration},
		{"nobody known", as("somebody", generation), "g", errcode.UnknownMemberID},
		{"a member whose instance is not known", func(q *kmsg.TxnOffsetCommitRequest) {
			as(member, generation)(q)
			q.InstanceID = new("one")
		}, "g", errcode.UnknownMemberID},
		{"a producer that does not say", as("", -1), "g", errcode.None},
		{"a producer that does not say, to an empty group", as("", -1), "empty", errcode.None},
		{"a producer without group", as("", -1), "", errcode.InvalidGroupID},
		{"an unknown topic", func(q *kmsg.TxnOffsetCommitRequest) { q.Topics[0].Topic = "nope" }, "g", errcode.UnknownTopicOrPartition},
	} {
		if code := k.pend(c.group, 1, 0, 0, 1, c.by); code != c.want {
			t.Errorf("%s: error %d, want %d", c.name, code, c.want)
		}
	}
}

func asRoot(t testing.TB) context.Context { return identity.NewContext(t.Context(), identity.Root) }

// Who asks for stable offsets while a transaction commits some is told the new ones or to come again,
// never those from before: it would read again what the transaction has taken.
func TestStableOffsetsWhileATransactionEnds(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.sensors(1)
	for offset := int64(1); offset <= 50; offset++ {
		if code := k.pend("g", 7, 0, 0, offset); code != errcode.None {
			t.Fatalf("pend: error %d", code)
		}
		var readers sync.WaitGroup
		for range 4 {
			readers.Go(func() {
				for done := false; !done; {
					q := kmsg.NewOffsetFetchRequestGroup()
					q.Group = "g"
					q.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: "iot.sensors", Partitions: []int32{0}}}
					r := k.server.groups.FetchOffsets(asRoot(t), &q, true)
					at := r.Topics[0].Partitions[0]
					if done = at.ErrorCode != errcode.UnstableOffsetCommit; r.ErrorCode != errcode.None || done && at.Offset != offset {
						t.Errorf("error %d, offset %d is stable while %d is committed", r.ErrorCode, at.Offset, offset)
						return
					}
				}
			})
		}
		k.end("g", 7, 0, true)
		readers.Wait()
	}
}
