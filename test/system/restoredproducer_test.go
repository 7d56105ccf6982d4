package system

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The backup has only the first half of a transaction, so its producer must not commit it.
func TestRestoreFencesProducers(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.peers = nil
	c.start(1)
	c.sql(1, createM)
	begin := func() *kgo.Client {
		client, err := kgo.NewClient(kgo.SeedBrokers(c.kafka[1]), kgo.TransactionalID("worker"), kgo.DefaultProduceTopic("app.m"))
		must(t, err)
		t.Cleanup(client.Close)
		must(t, client.BeginTransaction())
		return client
	}
	old, backup, restored := begin(), filepath.Join(c.dir, "backup"), filepath.Join(c.dir, "restored")
	must(t, old.ProduceSync(c.ctx, kgo.StringRecord(`{"id": 1}`)).FirstErr())
	c.runbookStep(1, "kalam backup "+backup)
	must(t, old.ProduceSync(c.ctx, kgo.StringRecord(`{"id": 2}`)).FirstErr())
	late := kmsg.NewPtrInitProducerIDRequest() // its transactional ID is not in the backup
	late.TransactionalID, late.TransactionTimeoutMillis = new("late"), 60_000
	r, err := late.RequestWith(c.ctx, old)
	must(t, err)
	late.ProducerID, late.ProducerEpoch = r.ProducerID, r.ProducerEpoch
	c.kill(1)
	c.runbookStep(1, "kalam restore "+backup+" --data "+restored)
	c.copyTree(restored, c.data(1))
	c.start(1)
	if err := old.EndTransaction(c.ctx, kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) {
		t.Fatalf("the commit returns %v", err)
	}
	if r, err := late.RequestWith(c.ctx, old); err != nil || r.ErrorCode != kerr.ProducerFenced.Code {
		t.Errorf("the later producer gets %+v, %v", r, err)
	}
	c.eventually("the transaction is aborted", func() bool { return c.rows(1, "SELECT state FROM system.transactions") == `[["CompleteAbort"]]` })
	successor := begin()
	must(t, successor.ProduceSync(c.ctx, kgo.StringRecord(`{"id": 4}`)).FirstErr())
	must(t, successor.EndTransaction(c.ctx, kgo.TryCommit))
	c.wantRows(1, "[[1 4]]")
}
