package kafka

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
)

// eventually waits until something holds.
func (k *stack) eventually(what string, holds func() bool) {
	k.t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			k.t.Fatalf("never: %s", what)
		}
	}
}

func (k *stack) known(id string) *txn.Transaction { return must(k.server.transactions.Read(id))(k.t) }

// A newer producer of a transactional id takes over: what the older one has left is aborted, and it
// writes no more.
func TestProducersAreFenced(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	older, newer := k.client(kgo.TransactionalID("t")), k.client(kgo.TransactionalID("t"))
	begin := func(c *kgo.Client) error {
		if err := c.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		return c.ProduceSync(t.Context(), &kgo.Record{Topic: "fenced", Value: []byte("v")}).FirstErr()
	}
	if err := errors.Join(begin(older), begin(newer)); err != nil {
		t.Fatal(err)
	}
	if err := older.EndTransaction(t.Context(), kgo.TryCommit); !errors.Is(err, kerr.InvalidProducerEpoch) && !errors.Is(err, kerr.ProducerFenced) {
		t.Errorf("the older producer commits: %v", err)
	}
	if err := newer.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Error(err)
	}
	rows := log.Partition{Table: k.server.topics.Current().ByName("fenced").Table.ID}
	if n := k.log.End(rows); n != 1 {
		t.Errorf("%d rows", n)
	}
}

// The coordinator aborts what a producer has left, and forgets a transactional id after a week.
func TestLeftTransactions(t *testing.T) {
	t.Parallel()
	now := clock.NewManual(time.Now())
	k := startStack(t, func(o *Options) { o.Clock = now })
	c := k.client(kgo.TransactionalID("left"), kgo.TransactionTimeout(time.Minute))
	if err := c.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "left", Value: []byte("v")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	at := k.server.topics.Current().ByName("left").Partition(0)
	if stable := must(k.state.StableEnd(at))(t); stable != 0 {
		t.Errorf("stable up to %d while the transaction is open", stable)
	}
	now.Move(2 * time.Minute)
	k.eventually("the transaction is aborted", func() bool { return k.known("left").State == txn.CompleteAbort })
	if stable := must(k.state.StableEnd(at))(t); stable != 2 {
		t.Errorf("stable up to %d after the abort", stable)
	}
	now.Move(8 * 24 * time.Hour)
	k.eventually("the transactional id is forgotten", func() bool {
		now.Move(time.Minute) // the server may begin to wait for the next look only now
		return k.known("left").ProducerID < 0
	})
}

// The end of a transaction at the last epoch gives its producer a new id.
func TestEpochsRunOut(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	for _, id := range []string{"ends", "initializes"} {
		old := k.known(id)
		old.ProducerID, old.Epoch, old.Timeout = 7, txn.LastEpoch, time.Hour.Milliseconds()
		if err := k.server.transactions.Store(asRoot(t), old); err != nil {
			t.Fatal(err)
		}
	}
	k.mustRun(`
topic $t 1
Produce v12 Topic=$t TransactionID=ends Records={ProducerID=7 ProducerEpoch=32766 Transactional=true Values=a}
TxnOffsetCommit v5 TransactionalID=ends ProducerID=7 ProducerEpoch=32766 Group=g Topic=$t Offset=1
EndTxn v5 TransactionalID=ends ProducerID=7 ProducerEpoch=32766 Commit=true -> ProducerID=?p ProducerEpoch=0
restart
EndTxn v5 TransactionalID=ends ProducerID=7 ProducerEpoch=32766 Commit=true -> ProducerID=$p ProducerEpoch=0
OffsetFetch v7 Group=g Topics={Topic=$t Partitions=0} RequireStable=true -> Offset=1
Produce v12 Topic=$t TransactionID=ends Records={ProducerID=$p Transactional=true Values=b}
EndTxn v5 TransactionalID=ends ProducerID=$p ProducerEpoch=0 Commit=true -> ProducerID=$p ProducerEpoch=1
Fetch v12 Topic=$t FetchOffset=0 IsolationLevel=1 -> Values=[a b]
InitProducerID v5 TransactionalID=initializes ProducerID=7 ProducerEpoch=32766 -> ProducerID=?q ProducerEpoch=0
InitProducerID v5 TransactionalID=initializes ProducerID=7 ProducerEpoch=32766 -> ProducerID=$q ProducerEpoch=0`)
}

// A user who knows the producer id of another user's transaction cannot write into it.
func TestOnlyItsUserWritesToATransaction(t *testing.T) {
	t.Parallel()
	k := closedStack(t)
	k.sensors(1)
	for _, user := range []string{"ann", "bob"} {
		k.write(must(ddl.Edit(k.state.Catalog()).Grant(user, rights.Object{Schema: "iot"}, identity.Produce, rights.Root, 0).Result())(t))
	}
	ann := k.as("ann", "ann", kgo.TransactionalID("id"))
	producer, _, err := ann.ProducerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	batch := rowBatch(producer, 0, `{"id":1}`)
	batch[batchAttributes+1] |= 1 << 4       // transactional
	recordbatch.SetMaxTimestamp(batch, 1000) // and the checksum
	for _, c := range []struct {
		user string
		want errcode.Code
	}{{"bob", errcode.TransactionalIDAuthorization}, {"ann", errcode.None}, {"bob", errcode.TransactionalIDAuthorization}} {
		w := k.dial()
		exchange[*kmsg.SASLHandshakeResponse](w, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
		exchange[*kmsg.SASLAuthenticateResponse](w, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + c.user + "\x00" + c.user)})
		q := &kmsg.ProduceRequest{Version: 12, Acks: -1, TransactionID: new("id"), Topics: []kmsg.ProduceRequestTopic{
			{Topic: "iot.sensors", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
		}}
		if code := exchange[*kmsg.ProduceResponse](w, q).Topics[0].Partitions[0].ErrorCode; code != c.want {
			t.Errorf("%s: error %d, want %d", c.user, code, c.want)
		}
	}
}
