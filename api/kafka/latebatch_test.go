package kafka

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/produce"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
)

// A node that cannot know whether a transaction goes on says so, and the producer comes again.
func TestBatchOfATransactionWhileNobodyLeads(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.client(kgo.DefaultProduceTopic("topic")).ProduceSync(t.Context(), kgo.StringRecord("a"))
	batch := oneRecord(1, 0)
	batch[batchAttributes+1] |= 0x10 // transactional
	recordbatch.SetMaxTimestamp(batch, 1000)
	q := produceTo("topic")
	q.TransactionID, q.Topics[0].Partitions[0].Records = new("not known here yet"), batch
	noLeader, cancel := context.WithCancel(t.Context())
	cancel()
	for ctx, want := range map[context.Context]errcode.Code{noLeader: errcode.NotLeaderOrFollower, t.Context(): errcode.InvalidProducerMapping} {
		r, done, _ := k.server.produce.Produce(identity.NewContext(ctx, identity.Root), new(produce.Connection), q)
		<-done
		if code := r.Topics[0].Partitions[0].ErrorCode; code != want {
			t.Errorf("code %d, want %d", code, want)
		}
	}
}

// A coordinator may sleep while it ends a transaction. When it wakes up another one has ended it, and
// the producer may be in the next: that must go on.
func TestCoordinatorThatHasSleptEndsNothing(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	c := k.client(kgo.TransactionalID("id"), kgo.DefaultProduceTopic("slept"), kgo.MaxVersions(kversion.V3_5_0()))
	produce := func() {
		if err := errors.Join(c.BeginTransaction(), c.ProduceSync(t.Context(), kgo.StringRecord("a")).FirstErr()); err != nil {
			t.Fatal(err)
		}
	}
	produce()
	slept := must(k.server.transactions.Read("id"))(t)
	slept.State = txn.PrepareCommit
	if err := c.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	produce()
	if err := k.server.transactions.Finish(asRoot(t), slept); !problem.Is(err, problem.VersionConflict) {
		t.Errorf("the end of the transaction before: %v", err)
	}
	topic := k.server.topics.Current().ByName("slept")
	if stable, rows := must(k.state.StableEnd(topic.Partition(0)))(t), k.log.End(log.Partition{Table: topic.Table.ID}); stable != 2 || rows != 1 {
		t.Errorf("stable up to %d with %d rows, the transaction that goes on begins at 2", stable, rows)
	}
}
