package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// reset restarts n with the right clock and today's date confirmed.
func (n *clockedNode) reset() {
	n.t.Helper()
	n.settings["server.confirm_date"] = time.Now().Format(time.DateOnly)
	if err := n.open(0); err != nil {
		n.t.Fatal(err)
	}
}

// leapingNode starts a single node whose clock is a year ahead.
func leapingNode(t *testing.T, settings map[string]string) *clockedNode {
	n := newClockedNode(t, settings)
	n.settings["server.max_clock_jump"] = "0"
	openAll(t, []*clockedNode{n}, clockYear)
	return n
}

func TestResetHoldsOnNodesThatKeepRunning(t *testing.T) {
	suite.Exhaustive(t)
	t.Parallel()
	nodes := newClockedCluster(t)
	openAll(t, nodes, clockYear, clockYear, clockYear)
	nodes[0].sql(clockTables + `; CREATE TABLE s (v BIGINT) WITH (type = 'stream')`)
	nodes[0].writesAt(1, clockYear)
	nodes[1].writesAt(2, clockYear)
	for _, n := range nodes {
		n.offset.Store(0)
	}
	for _, n := range nodes[:2] {
		n.awaitMetric("kalam_clock_log_ahead_seconds 3.15")
	}
	nodes[2].reset()
	for i, n := range nodes {
		n.writesAt(10+i, 0)
		n.awaitMetric("kalam_clock_log_ahead_seconds 0")
	}
	nodes[0].sql(`INSERT INTO s VALUES (1); FLUSH TABLE s`)
	// After the jumps of the clocks, the other tables may be flushed too.
	const files = `system.data_files WHERE table_id = (SELECT id FROM system.tables WHERE name = 's')`
	expired := nodes[0].cell(`SELECT path FROM ` + files)
	nodes[0].sql(`ALTER TABLE s SET (ttl = '1 second')`)
	nodes[0].await(`SELECT count(*) FROM `+files, "0")

	// The expired file stays on the nodes that have it, because their queries may be reading it.
	nodes[0].sql(`FLUSH TABLE b`)
	copies := 0
	for _, n := range nodes {
		if _, err := os.Stat(filepath.Join(n.settings["server.data"], expired)); err == nil {
			copies++
		}
	}
	if copies < 2 {
		t.Errorf("%d copies of %s are left", copies, expired)
	}

	nodes[1].close()
	nodes[2].close()
	nodes[0].want(nodes[0].body(http.MethodGet, "/ready", ""), `"not_ready"`)
}

func TestFirstStartChecksTheClock(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	n := newClockedNode(t, map[string]string{"cluster.groups": "1"})
	openAll(t, []*clockedNode{n}, 0)
	backup, restored := t.TempDir(), filepath.Join(t.TempDir(), "data")
	if out, errs, code := command(t, "", "backup", backup, "--url", n.url); code != 0 {
		t.Fatal(out, errs)
	}
	n.close()
	if out, errs, code := command(t, "", "restore", backup, "--data", restored); code != 0 {
		t.Fatal(out, errs)
	}
	upgraded := n.settings["server.data"]
	if err := os.Remove(filepath.Join(upgraded, "CLOCK")); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{upgraded, upgraded, restored} {
		n.settings["server.data"] = dir
		n.output = &output{}
		openAll(t, []*clockedNode{n}, clockYear)
		n.want(n.output.String(), lateWarning)
	}
}

func TestResetStopsViewsThatUseTheTime(t *testing.T) {
	t.Parallel()
	n := leapingNode(t, map[string]string{"cluster.groups": "1"})
	n.sql(`CREATE TABLE e (id BIGINT PRIMARY KEY, seen TIMESTAMPTZ DEFAULT now());
		CREATE MATERIALIZED VIEW recent AS SELECT id FROM e WHERE seen > now() - INTERVAL '1 hour';
		CREATE MATERIALIZED VIEW total AS SELECT count(*) AS n FROM e`)
	n.reset()
	n.await(`SELECT count(*) FROM system.materialized_views WHERE state = 'stopped'`, "1")
	n.sql(`INSERT INTO e (id) VALUES (1); REFRESH MATERIALIZED VIEW recent`)
	n.want(n.cell(`SELECT id + n FROM recent, total`), "2")
}

func TestStoredTimesAgeFromAReset(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	n := leapingNode(t, map[string]string{"limits.idempotency_age": "1h", "audit.age": "1s"})
	n.sql(`CREATE TABLE s (v BIGINT) WITH (type = 'stream', ttl = '1 hour');
		INSERT INTO s VALUES (1); CREATE TABLE k (id BIGINT PRIMARY KEY); CREATE ROLE leapt`)
	n.sql(`FLUSH TABLE s`)
	replayed := func() bool {
		h, _ := n.ask(http.MethodPost, "/v1/sql", `{"sql": "INSERT INTO k VALUES (1)"}`, "Idempotency-Key", "k")
		return h.Get("Idempotency-Replayed") == "true" || n.cell(`SELECT count(*) FROM k`) == "0"
	}
	replayed()
	n.sql(`DELETE FROM k`)
	n.reset()
	n.await(`SELECT count(*) FROM system.data_files WHERE created <= now()`, "1")
	n.want(n.cell(`SELECT count(*) FROM s`), "1")
	if !replayed() {
		t.Error("the reset has removed an idempotency key")
	}
	n.offset.Store(int64(2 * time.Hour))
	n.await(`SELECT count(*) FROM s`, "0")
	n.await(`SELECT count(*) FROM system.audit_log WHERE "at" > now()`, "0")
	if replayed() {
		t.Error("an idempotency key outlives its age")
	}
}

func TestSignedTokensAfterAReset(t *testing.T) {
	t.Parallel()
	n := leapingNode(t, map[string]string{"auth.root_password": "secret", "cluster.groups": "1"})
	root := []string{"Authorization", basic("root", "secret")}
	mint := func() string {
		var reply wire.TokenReply
		body := n.body(http.MethodPost, "/v1/auth/token", `{"user": "u17"}`, root...)
		if err := json.Unmarshal([]byte(body), &reply); err != nil || reply.Token == "" {
			t.Fatal(body, err)
		}
		return reply.Token
	}
	use := func(token string) string {
		return n.body(http.MethodPost, "/v1/sql", `{"sql": "SELECT 42"}`, "Authorization", "Bearer "+token)
	}
	revoke := func() {
		n.want(n.body(http.MethodPost, "/v1/sql", `{"sql": "ALTER TOKEN KEY ROTATE REVOKE"}`, root...), "results")
	}
	revoke()
	leapt := mint()
	n.reset()
	n.want(use(leapt), "in the future")
	fresh := mint()
	n.want(use(fresh), "[[42]]")
	revoke()
	n.want(use(fresh), "unauthorized")
	n.want(use(mint()), "[[42]]")
}

func (n *clockedNode) kafkaClient(options ...kgo.Opt) *kgo.Client {
	n.t.Helper()
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(n.server.KafkaAddr().String()))...)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(c.Close)
	return c
}

// committed returns the offsets of the group g by topic.
func (n *clockedNode) committed() string {
	n.t.Helper()
	q := kmsg.NewPtrOffsetFetchRequest()
	q.Group = "g"
	r, err := q.RequestWith(n.t.Context(), n.kafkaClient())
	if err != nil {
		n.t.Fatal(err)
	}
	offsets := map[string]int64{}
	for _, topic := range r.Topics {
		offsets[topic.Topic] = topic.Partitions[0].Offset
	}
	return fmt.Sprint(offsets)
}

func TestKafkaAfterAReset(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	n := newClockedNode(t, map[string]string{"server.max_clock_jump": "0", "server.kafka": "127.0.0.1:0"})
	openAll(t, []*clockedNode{n}, 0)
	create := func(name string) { n.sql(`CREATE TABLE app.` + name + ` (id BIGINT PRIMARY KEY)`) }
	n.sql(`CREATE SCHEMA app`)
	create("before")
	n.offset.Store(int64(clockYear))
	create("during")
	c := n.kafkaClient(kgo.TransactionalID("left"), kgo.TransactionTimeout(10*time.Minute), kgo.AllowAutoTopicCreation())
	q := kmsg.NewPtrOffsetCommitRequest()
	q.Group, q.Generation = "g", -1
	for _, topic := range []string{"app.before", "app.during"} {
		q.Topics = append(q.Topics, kmsg.OffsetCommitRequestTopic{
			Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 7}},
		})
	}
	if _, err := q.RequestWith(t.Context(), n.kafkaClient(kgo.MaxVersions(kversion.V3_5_0()))); err != nil {
		t.Fatal(err)
	}
	if err := c.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "events"}).FirstErr(); err != nil {
		t.Fatal(err)
	}

	n.reset()
	n.await(`SELECT count(*) FROM system.consumer_groups WHERE updated <= now()`, "1")
	n.await(`SELECT count(*) FROM system.consumer_groups WHERE _timestamp <= now()`, "2")
	n.want(n.committed(), "map[app.before:7 app.during:7]")
	n.want(n.cell(`SELECT state FROM system.transactions`), "Ongoing")
	n.offset.Store(int64(time.Hour))
	n.await(`SELECT state FROM system.transactions`, "CompleteAbort")
	n.sql(`DROP TABLE app.before; DROP TABLE app.during`)
	create("before")
	create("during")
	n.want(n.committed(), "map[]")
}
