package system

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// pipeline produces numbers to the topic source. It copies them to the topic sink and the table g3.t in
// transactions, of which it aborts every third.
type pipeline struct {
	*clusterRig
	produced, commits atomic.Int64
}

func (p *pipeline) produce(stop context.Context) {
	client := p.kafkaClient()
	for ; stop.Err() == nil; time.Sleep(20 * time.Millisecond) {
		n := fmt.Append(nil, p.produced.Load())
		if err := client.ProduceSync(p.ctx, &kgo.Record{Topic: "source", Key: n, Value: n}).FirstErr(); err != nil {
			p.t.Errorf("produce %s: %v", n, err)
			return
		}
		p.produced.Add(1)
	}
}

// copy begins a new session after an error, as an application does.
func (p *pipeline) copy(stop context.Context) {
	for stop.Err() == nil {
		session, err := kgo.NewGroupTransactSession(append(p.kafkaOptions(), kgo.TransactionalID("copy"), kgo.ConsumerGroup("copy"),
			kgo.ConsumeTopics("source"), kgo.InstanceID("copy"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
		if err != nil {
			p.t.Error(err)
			return
		}
		for round := 1; err == nil && stop.Err() == nil; round++ {
			err = p.transact(stop, session, round%3 != 0)
		}
		if stop.Err() == nil {
			p.t.Logf("a session has ended: %v", err)
		}
		session.Close()
	}
}

func (p *pipeline) transact(stop context.Context, session *kgo.GroupTransactSession, commit bool) error {
	var out []*kgo.Record
	for _, r := range session.PollFetches(stop).Records() {
		out = append(out, &kgo.Record{Topic: "sink", Key: r.Key, Value: r.Value}, &kgo.Record{Topic: "g3.t", Value: fmt.Appendf(nil, `{"id":%s}`, r.Value)})
	}
	if err := session.Begin(); err != nil {
		return err
	}
	if err := session.ProduceSync(stop, out...).FirstErr(); err != nil {
		return err
	}
	committed, err := session.End(stop, kgo.TransactionEndTry(commit))
	if committed && len(out) > 0 {
		p.commits.Add(1)
	}
	return err
}

func (p *pipeline) awaitCommits() {
	p.t.Helper()
	want := p.commits.Load() + 3
	p.eventually("further transactions commit", func() bool { return p.commits.Load() >= want })
}

// readCommitted returns the committed values of a topic up to the value "end", which it writes to each partition.
func (c *clusterRig) readCommitted(topic string, partitions int32) map[string]int {
	c.t.Helper()
	client := c.kafkaClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	for p := range partitions {
		must(c.t, client.ProduceSync(c.ctx, &kgo.Record{Topic: topic, Partition: p, Value: []byte("end")}).FirstErr())
	}
	seen := map[string]int{}
	for seen["end"] < int(partitions) {
		client.PollFetches(c.ctx).EachRecord(func(r *kgo.Record) { seen[string(r.Value)]++ })
		must(c.t, c.ctx.Err())
	}
	delete(seen, "end")
	return seen
}

func TestExactlyOnceWhileGroupsMove(t *testing.T) {
	t.Parallel()
	c := newPlacedCluster(t, 4)
	c.mustCommand(1, "add-group", "2", "--nodes", "2,3,4")
	c.mustCommand(1, "add-group", "3", "--nodes", "2")
	c.mustCommand(1, "add-group", "4", "--nodes", "3")
	c.sql(2, `CREATE SCHEMA g3 WITH (group = 3); CREATE TABLE g3.t (id INT) WITH (type = 'stream', partitions = 2)`)
	c.sql(1, `CREATE TOPIC source WITH (group = 2, partitions = 3); CREATE TOPIC sink WITH (group = 4, partitions = 2)`)
	c.moveLeader(1)

	p := &pipeline{clusterRig: c}
	producing, stopProducing := context.WithCancel(c.ctx)
	copying, stopCopying := context.WithCancel(c.ctx)
	var producer, copier sync.WaitGroup
	defer func() {
		stopProducing()
		stopCopying()
		producer.Wait()
		copier.Wait()
	}()
	producer.Go(func() { p.produce(producing) })
	copier.Go(func() { p.copy(copying) })
	p.awaitCommits()
	for _, move := range []string{"3 --from 2 --to 4", "4 --from 3 --to 2", "2 --from 3 --to 1", "4 --from 2 --to 1", "4 --from 1 --to 3"} {
		c.mustCommand(1, strings.Fields("move-group "+move)...)
		p.awaitCommits()
	}
	c.kill(1)
	p.awaitCommits()
	stopProducing()
	producer.Wait()
	total := int(p.produced.Load())
	c.eventually("all records are copied", func() bool { return c.rows(4, `SELECT count(DISTINCT id) FROM g3.t`) == fmt.Sprintf("[[%d]]", total) })

	seen := c.readCommitted("sink", 2)
	for n := range total {
		if times := seen[strconv.Itoa(n)]; times != 1 {
			t.Errorf("the sink has record %d of %d %d times", n, total, times)
		}
	}
	c.wantQuery(4, `SELECT count(*) FROM g3.t`, fmt.Sprintf("[[%d]]", total))
}

// The table, its staging topic and its dead letters are from before the groups were placed. Each is on
// another node, and none on the coordinator.
func TestTransactionsAcrossGroupsThatWerePlacedLater(t *testing.T) {
	t.Parallel()
	c := newPlacedCluster(t, 4)
	c.addGroups(1, 4)
	c.sql(1, `CREATE SCHEMA kafka WITH (group = 3); CREATE SCHEMA g2 WITH (group = 2); CREATE TABLE g2.t (id INT PRIMARY KEY, mail TEXT UNIQUE);
		CREATE TOPIC "g2.t.dead_letters" WITH (group = 4); CREATE TOPIC a WITH (group = 2); CREATE TOPIC b WITH (group = 4);
		INSERT INTO g2.t VALUES (0, 'taken')`)
	flush := func(client *kgo.Client, topic, value string) {
		t.Helper()
		must(t, client.ProduceSync(c.ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
	}
	s := c.beginSink()
	flush(s.client, "g2.t", `{"id": 1}`)
	for group := 2; group <= 4; group++ {
		for node := 1; node <= 4; node++ {
			if node != group {
				c.mustCommand(1, "move-group", strconv.Itoa(group), "--from", strconv.Itoa(node))
			}
		}
	}
	flush(s.client, "g2.t", `{"id": 2, "mail": "taken"}`)
	flush(s.client, "g2.t", `{"id": 3}`)
	flush(s.client, "b", "committed")
	flush(c.kafkaClient(), "g2.t", `{"id": 4}`) // an idempotent producer is checked for staged rows
	q := s.checkpoint()
	c.moveLeader(1)
	c.kill(1)
	c.start(1)
	c.moveLeader(1)
	c.commit(q)
	c.commit(q)
	c.wantQuery(2, `SELECT id FROM g2.t ORDER BY id`, "[[0] [1] [3] [4]]")
	c.wantQuery(4, `SELECT value::JSON->>'id' FROM kafka."g2.t.dead_letters"`, `[["2"]]`)

	for node, fence := range map[int]string{1: "1/4", 4: "4/2"} { // the node has never had both groups during a commit
		c.wantQuery(node, `SELECT count(*) FROM system.cluster WHERE name = 'fence/commit/`+fence+`'`, "[[1]]")
	}

	// A transaction times out while one of its groups is down.
	left := c.kafkaClient(kgo.TransactionalID("left"), kgo.TransactionTimeout(10*time.Second))
	must(t, left.BeginTransaction())
	must(t, left.ProduceSync(c.ctx, &kgo.Record{Topic: "a"}, &kgo.Record{Topic: "b"}).FirstErr())
	c.kill(4)
	if seen := c.readCommitted("a", 1); len(seen) != 0 {
		t.Errorf("a has %v", seen)
	}
	c.start(4)
	if seen := c.readCommitted("b", 1); len(seen) != 1 || seen["committed"] != 1 {
		t.Errorf("b has %v", seen)
	}
}
