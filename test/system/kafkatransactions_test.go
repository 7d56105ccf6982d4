package system

import (
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	kafkascript "kalamlog.dev/kalam/api/kafka/script"
)

// Kafka transactions keep their guarantees on three nodes with three Raft groups.
func TestKafkaTransactionsOfACluster(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.groups = 3
	c.start(1, 2, 3)
	c.sql(1, `CREATE SCHEMA app`)
	for _, name := range []string{"a", "b", "c", "d"} { // a and d are in one Raft group
		c.sql(1, `CREATE TABLE app.`+name+` (amount INT) WITH (type = 'stream', partitions = 2)`)
	}
	c.transfers(10)
	c.transactionThroughOtherNodes()
	if err := c.servers[1].Stop(c.ctx); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(c.ctx, c.binary, "verify", "--data", c.data(1)).CombinedOutput(); err != nil {
		t.Errorf("kalam verify: %v\n%s", err, out)
	}
}

// transfers commits transactions whose amounts add up to 0, while SQL reads and flushes the tables.
func (c *clusterRig) transfers(n int) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.kafka[1]), kgo.TransactionalID("transfers"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		c.t.Fatal(err)
	}
	defer client.Close()
	amount := func(table string, partition int32, n int) *kgo.Record {
		return &kgo.Record{Topic: table, Partition: partition, Value: fmt.Appendf(nil, `{"amount":%d}`, n)}
	}
	var producing sync.WaitGroup
	defer producing.Wait()
	producing.Go(func() {
		for done := 0; done < n && c.ctx.Err() == nil; done++ {
			err := client.BeginTransaction()
			if err == nil {
				err = client.ProduceSync(c.ctx, amount("app.a", 0, 2), amount("app.a", 1, 3), amount("app.d", 0, -5)).FirstErr()
			}
			if err == nil {
				err = client.EndTransaction(c.ctx, kgo.TryCommit)
			}
			if err != nil {
				c.t.Errorf("transfer %d: %v", done, err)
				return
			}
		}
	})
	const sum = `SELECT coalesce(sum(amount), 0)::INT, count(*) FROM (FROM app.a UNION ALL FROM app.d)`
	for i, got := 0, ""; got != fmt.Sprintf("[[0 %d]]", 3*n) && !c.t.Failed(); i++ {
		if got = c.rows(1+i%3, sum); !strings.HasPrefix(got, "[[0 ") {
			c.t.Errorf("the sum and the number of rows are %s", got)
		}
		if i%10 == 1 {
			c.sql(1, `FLUSH TABLE app.a`)
		}
	}
}

// transactionThroughOtherNodes sends the batches of a transaction to all nodes, and commits it after
// its coordinator has died.
func (c *clusterRig) transactionThroughOtherNodes() {
	run := func(node int, text string) {
		c.t.Helper()
		if err := kafkascript.Run(c.ctx, kafkascript.Broker{Name: "kalam", Address: c.kafka[node]}, text); err != nil {
			c.t.Fatalf("node %d: %v", node, err)
		}
	}
	coordinate := func(text string) (node int) {
		c.t.Helper()
		c.eventually("a coordinator answers "+text, func() bool {
			for node = range c.servers {
				broker := kafkascript.Broker{Name: "kalam", Address: c.kafka[node]}
				if c.leader(node) == node && kafkascript.Run(c.ctx, broker, text) == nil {
					return true
				}
			}
			return false
		})
		return node
	}
	coordinator := coordinate("InitProducerID v5 TransactionalID=id TransactionTimeoutMillis=600000")
	var producer, epoch int64
	found := c.rows(1, `SELECT producer_id || ':' || producer_epoch FROM system.transactions WHERE id = 'id'`)
	if _, err := fmt.Sscanf(strings.Trim(found, `[]"`), "%d:%d", &producer, &epoch); err != nil {
		c.t.Fatal(found, err)
	}
	produce := func(table string, partition, sequence int) string {
		return fmt.Sprintf(`Produce v12 Topic=%s Partition=%d TransactionID=id Records={ProducerID=%d ProducerEpoch=%d
		    FirstSequence=%d Transactional=true Values="{\"amount\":1}"}`, table, partition, producer, epoch, sequence)
	}
	run(1, produce("app.b", 0, 0))
	run(2, produce("app.b", 1, 0))
	run(3, produce("app.b", 0, 1))
	run(3, produce("app.c", 0, 0)+" -> Error=POLICY_VIOLATION")
	c.kill(coordinator)
	next := coordinate(fmt.Sprintf("EndTxn v5 TransactionalID=id ProducerID=%d ProducerEpoch=%d Commit=true", producer, epoch))
	run(next, produce("app.b", 0, 2)+" -> Error=INVALID_PRODUCER_EPOCH")
	c.start(coordinator)
	if got := c.rows(coordinator, `SELECT count(*) FROM app.b`); got != "[[3]]" {
		c.t.Errorf("the committed rows are %s", got)
	}
}
