package kafka

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/ddl"
)

// Rows of a transaction are in their table when it has committed, once, and never if it is aborted.
func TestTransactionsOfRows(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	k := startStack(t, nil)
	events := k.createTable("iot", "events", 1, 0, column("n", datum.BigInt))
	k.sensors(2)
	rows := func() log.Offset { return k.log.End(log.Partition{Table: events.ID}) }
	for round := range log.Offset(3) {
		c := k.client(kgo.TransactionalID("loader"))
		for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			if err := c.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			for range 3 { // a batch each
				err := c.ProduceSync(t.Context(),
					&kgo.Record{Topic: "iot.events", Value: []byte(`{"n":1}`)},
					&kgo.Record{Topic: "iot.sensors", Value: []byte(`{"id":1}`)},
					&kgo.Record{Topic: "plain", Value: []byte(`any`)}).FirstErr()
				if err != nil {
					t.Fatal(err)
				}
			}
			if got := rows(); got != 3*round {
				t.Errorf("%d rows before the end, not %d", got, 3*round)
			}
			if err := c.EndTransaction(t.Context(), end); err != nil {
				t.Fatal(err)
			}
		}
		if got := rows(); got != 3*round+3 {
			t.Errorf("%d rows after the end, not %d", got, 3*round+3)
		}
		c.Close()
		k.restart()
	}
	if got := len(k.consumed("iot.sensors", 9)); got != 9 {
		t.Errorf("%d changes of a table with a key", got)
	}
	for _, topic := range k.server.topics.Current().All() {
		if topic.Table.Topic != nil && topic.Table.Topic.Staging {
			t.Errorf("clients see the topic %s", topic.Name)
		}
	}
	staging := k.state.Catalog().Topics().StagingOf(events)
	k.write(must(ddl.Edit(k.state.Catalog()).DropTable(events, false).Result())(t))
	if staging == nil || k.state.Catalog().TableByID(staging.ID) != nil {
		t.Errorf("the topic in which its rows waited is still there: %+v", staging)
	}
}

// A bad record is refused when it comes, not when the transaction commits.
func TestBadRecordsOfTransactions(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.sensors(1)
	c := k.client(kgo.TransactionalID("loader"))
	if err := c.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{"hello", `{"id":1,"_version":3}`} {
		err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "iot.sensors", Value: []byte(value)}).FirstErr()
		if !errors.Is(err, kerr.InvalidRecord) {
			t.Errorf("%s: %v", value, err)
		}
	}
	if err := c.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Error(err)
	}
}
