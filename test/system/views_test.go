package system

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/test/fixture"
)

// TestViewsAcrossAFailover has a view with a source in its own Raft group, one in another group, and
// a topic of Avro records.
func TestViewsAcrossAFailover(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.groups = 2
	c.start(1, 2, 3)
	c.sql(1, createM+"; CREATE TABLE factor (n INT PRIMARY KEY); INSERT INTO factor VALUES (1)")
	c.insert(1, 0, 10)
	schema := `{"schema": "{\"type\": \"record\", \"name\": \"r\", \"fields\": [{\"name\": \"id\", \"type\": \"long\"}]}"}`
	var registered struct{ ID byte }
	if err := ask(c.ctx, c.servers[1], "/schema-registry/subjects/ids-value/versions", schema, http.Header{}, &registered); err != nil {
		t.Fatal(err)
	}
	produce := func(node int, avro ...byte) {
		client, err := kgo.NewClient(kgo.SeedBrokers(c.kafka[node]), kgo.AllowAutoTopicCreation())
		if err == nil {
			defer client.Close()
			err = client.ProduceSync(c.ctx, &kgo.Record{Topic: "ids", Value: append([]byte{0, 0, 0, 0, registered.ID}, avro...)}).FirstErr()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	produce(1, 2*3)
	produce(1) // lacks its field
	c.sql(2, `CREATE MATERIALIZED VIEW total WITH (budget = 5, decode = 'value') AS
		SELECT sum(id * n) AS total FROM app.m, factor WHERE id IN (SELECT (decode(value)->>'id')::BIGINT FROM kafka.ids)`)
	leader := c.leader(1)
	other := leader%3 + 1
	c.sql(leader, "INSERT INTO factor VALUES (10), (100)")
	c.kill(leader)
	c.insert(other, 10, 12)
	c.start(leader)
	produce(other, 2*11)
	for node := 1; node <= 3; node++ {
		got := c.rows(node, "SELECT total FROM total") + c.rows(node, "SELECT errors, backfilled FROM system.materialized_views")
		if got != "[[1554]][[1 13]]" {
			t.Errorf("node %d has %s", node, got)
		}
	}
	if out, errs, code := runBinary(t, "verify", "--url", c.servers[other].URL); code != 0 {
		t.Errorf("the replicas differ: %s%s", out, errs)
	}
	c.verifyAll()
}

// One follower keeps a view behind, and the other reads it together with its source.
func TestFollowerAlignsALaggingView(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.start(1, 2, 3)
	c.sql(1, `CREATE TABLE a (id INT PRIMARY KEY); CREATE TABLE r (k INT PRIMARY KEY, n INT)`)
	c.sql(1, `INSERT INTO a SELECT range FROM range(10); INSERT INTO r VALUES (0, 0)`)
	c.sql(1, `CREATE MATERIALIZED VIEW v WITH (budget = 20) AS SELECT sum(n) AS total FROM a, r`)
	reader := c.leader(1)%3 + 1
	ctx, stop := context.WithCancel(c.ctx)
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for ctx.Err() == nil {
			c.servers[reader%3+1].SQL(ctx, "UPDATE r SET n = n + 1 WHERE k = 0")
		}
	})
	for range 3 {
		c.eventually("the view lags", func() bool {
			return c.rows(reader, "SELECT state FROM system.materialized_views") == `[["behind"]]`
		})
		r := c.sql(reader, "SELECT (10 * n - total)::INT FROM r, v")[0]
		if got := fmt.Sprintf("%s", r.Rows); got != "[[0]]" {
			t.Errorf("the view lacks %s", got)
		}
	}
}

// Each Kafka transaction writes to a topic and to a table.
func TestViewOfATopicIsAligned(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.start(1, 2, 3)
	c.sql(1, `CREATE TOPIC ticks WITH (partitions = 2); CREATE TABLE journal (n INT) WITH (type = 'stream')`)
	c.sql(1, `CREATE MATERIALIZED VIEW v AS SELECT count(*) AS total FROM kafka.ticks`)
	ctx, stop := context.WithCancel(c.ctx)
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for _, id := range []string{"a", "b", "c"} {
		writers.Go(func() {
			if err := produceTicks(ctx, c.kafka[1], id); ctx.Err() == nil {
				t.Error(err)
			}
		})
	}
	c.eventually("records arrive", func() bool { return c.rows(1, "SELECT total > 9 FROM v") == "[[true]]" })
	for i := range 12 {
		for _, other := range []string{"kafka.ticks", "journal"} {
			if got := c.rows(i%3+1, "SELECT ((SELECT count(*) FROM "+other+") - total)::INT FROM v"); got != "[[0]]" {
				t.Errorf("the view lacks %s rows of %s", got, other)
			}
		}
	}
}

func produceTicks(ctx context.Context, broker, id string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.TransactionalID(id), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer client.Close()
	for value := []byte(`{"n": 1}`); err == nil; {
		err = errors.Join(client.BeginTransaction(),
			client.ProduceSync(ctx, &kgo.Record{Topic: "ticks", Value: value}, &kgo.Record{Topic: "default.journal", Value: value}).FirstErr())
		if err == nil {
			err = client.EndTransaction(ctx, kgo.TryCommit)
		}
	}
	return err
}

func TestUpgradeFromDerivedTables(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "derived-tables")
	k.start()
	_, err := k.server.SQL(t.Context(), `INSERT INTO events (stream, amount) VALUES ('a', 100); DELETE FROM events WHERE amount = 1;
		DELETE FROM jobs WHERE _attempts = 1; TAKE 9 FROM jobs`)
	if err != nil {
		t.Fatal(err)
	}
	shows(t, k.server, map[string]string{
		`SELECT * FROM totals ORDER BY name`:                          `[["Ada",3,102,2],[null,1,4,4]]`,
		`SELECT amount FROM jobs WHERE _attempts = 1 ORDER BY amount`: `[[2],[4]]`,
	})
	k.halt()
	k.verify()
}
