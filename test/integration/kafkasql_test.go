package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// answer returns the rows of the last statement as JSON, or the code of the error.
func (s *served) answer(sql string, params ...any) string {
	s.t.Helper()
	request, err := json.Marshal(map[string]any{"sql": sql, "params": params})
	must(s.t, err)
	var reply struct {
		Results []struct{ Rows json.RawMessage }
		Error   struct{ Code string }
	}
	must(s.t, json.Unmarshal([]byte(s.body(http.MethodPost, "/v1/sql", string(request))), &reply))
	if reply.Error.Code != "" {
		return reply.Error.Code
	}
	return string(reply.Results[len(reply.Results)-1].Rows)
}

func (s *served) wantAnswer(sql, want string, params ...any) {
	s.t.Helper()
	if got := s.answer(sql, params...); got != want {
		s.t.Errorf("%s: got %s, want %s", sql, got, want)
	}
}

func executeAs(user, sql string) string { return "EXECUTE AS USER '" + user + "' (" + sql + ")" }

func TestConsumerGroupsInSQL(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TOPIC "a.b"; CREATE TOPIC other WITH (partitions = 2);
		INSERT INTO kafka."a.b" (value, timestamp) VALUES ('x', '2020-01-01'), ('y', '2021-01-01'), ('z', '2022-01-01');
		CREATE USER ann; CREATE USER bob; GRANT CONSUME ON kafka."a.b" TO ann; GRANT CONSUME ON kafka.other TO bob`)
	const reset = `ALTER CONSUMER GROUP 'g' RESET TOPIC 'a.b' `
	for clause, want := range map[string]string{
		"TO EARLIEST": "[[0,0]]", "TO LATEST": "[[0,3]]", "TO OFFSET 2": "[[0,2]]", "TO OFFSET 99": "[[0,3]]",
		"TO TIMESTAMP '2020-06-01'": "[[0,1]]", "TO TIMESTAMP '2999-01-01'": "[[0,3]]", "TO TIMESTAMP '1900-01-01'": "[[0,0]]",
		"PARTITION 1 TO LATEST": "out_of_range", "TO OFFSET 'x'": "invalid_value", "TO": "syntax_error",
	} {
		s.wantAnswer(reset+clause, want)
	}
	s.wantAnswer(`ALTER CONSUMER GROUP $1 RESET TOPIC $2 PARTITION $3 TO OFFSET $4`, "[[0,1]]", "g", "a.b", 0, 1)
	s.wantAnswer(reset+`TO OFFSET $1`, "invalid_value", nil)
	s.want(s.answer(executeAs("ann", `SHOW CONSUMER GROUPS`)), `[["g",0,"a.b",0,1,0,3,2,`)
	s.wantAnswer(executeAs("bob", `SHOW CONSUMER GROUPS`), "[]")
	s.wantAnswer(executeAs("bob", reset+`TO LATEST`), "forbidden")
	s.wantAnswer(executeAs("bob", `ALTER CONSUMER GROUP 'g' RESET TOPIC 'other' TO LATEST`), "forbidden")
	s.wantAnswer(executeAs("bob", `ALTER CONSUMER GROUP 'h' RESET TOPIC 'other' TO LATEST`), "[[0,0],[1,0]]")

	c, err := kgo.NewClient(kgo.SeedBrokers(s.kafka), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a.b"))
	must(t, err)
	defer c.Close()
	if records := c.PollRecords(t.Context(), 1).Records(); len(records) != 1 || string(records[0].Value) != "y" {
		t.Errorf("the consumer starts with %v", records)
	}
	s.want(s.answer(`SHOW CONSUMER GROUPS`), `["g",1,"a.b"`)
	s.wantAnswer(reset+`TO EARLIEST`, "dependent_objects")
	c.LeaveGroup()
	s.wantAnswer(executeAs("ann", reset+`TO EARLIEST`), "[[0,0]]")
}

// Two of the nodes do not coordinate groups.
func TestConsumerGroupsInSQLOnEveryNode(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	nodes := newClockedCluster(t)
	for _, n := range nodes {
		n.settings["server.kafka"] = "127.0.0.1:0"
	}
	openAll(t, nodes, 0, 0, 0)
	nodes[0].sql(`CREATE TOPIC news; INSERT INTO kafka.news (value) VALUES ('a'), ('b'), ('c')`)
	const reset = `ALTER CONSUMER GROUP $1 RESET TOPIC 'news' TO OFFSET $2`
	for i, n := range nodes {
		group := fmt.Sprint("g", i)
		n.wantAnswer(reset, fmt.Sprintf("[[0,%d]]", i), group, i)
		c, err := kgo.NewClient(kgo.SeedBrokers(n.server.KafkaAddr().String()), kgo.ConsumerGroup(group), kgo.ConsumeTopics("news"))
		must(t, err)
		if records := c.PollRecords(t.Context(), 1).Records(); len(records) != 1 || records[0].Offset != int64(i) {
			t.Errorf("group %s starts with %v", group, records)
		}
		n.wantAnswer(reset, "dependent_objects", group, 0)
		c.Close()
	}
}

func TestTopicsInSQL(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TOPIC orders; CREATE TOPIC IF NOT EXISTS orders; CREATE TABLE t (id INT PRIMARY KEY);
		CREATE USER ann; CREATE USER bob; GRANT SELECT ON kafka.orders TO ann; GRANT SELECT ON t TO bob`)
	for rest, code := range map[string]string{
		`orders`: "duplicate_table", `t`: "duplicate_table", `a.b`: "invalid_definition", `"a b"`: "invalid_definition",
		`x WITH ("cleanup.policy" = 'never')`: "invalid_definition", `x WITH (partitions = 0)`: "invalid_definition",
		`x WITH (partitions = 1, partitions = 2)`: "invalid_definition", `x WITH ("retention.ms" = 5000, retention = '1h')`: "invalid_definition",
		`x WITH (retention_bytes = '1GB', "retention.bytes" = 5000)`: "invalid_definition", `x WITH (type = 'stream')`: "invalid_definition",
		`"default.t"`: "duplicate_table",
	} {
		s.wantAnswer(`CREATE TOPIC `+rest, code)
	}
	var schema struct{ ID int }
	must(t, json.Unmarshal([]byte(s.body(http.MethodPost, "/schema-registry/subjects/orders-value/versions",
		`{"schema": "{\"type\":\"record\",\"name\":\"o\",\"fields\":[{\"name\":\"n\",\"type\":\"int\"}]}"}`)), &schema))
	payload := fmt.Sprintf("00%08x0e", schema.ID)
	s.sql(`INSERT INTO kafka.orders (key, value) VALUES ('k', X'` + payload + `'), (NULL, X'ff00')`)
	s.wantAnswer(executeAs("ann", `DECODE SELECT _offset, key, value FROM kafka.orders ORDER BY 1`), `[[0,"k","{\"n\":7}"],[1,null,"\\xff00"]]`)
	s.wantAnswer(`DECODE SELECT key FROM kafka.orders WHERE key = encode($1)`, `[["k"]]`, "k")
	s.wantAnswer(executeAs("bob", `DECODE SELECT X'`+payload+`'`), `[["\\x`+payload+`"]]`)
	s.wantAnswer(`DECODE DELETE FROM t`, "syntax_error")

	s.sql(`CREATE SCHEMA s; CREATE TOPIC "s.z"; CREATE VIEW v AS FROM kafka.orders`)
	s.wantAnswer(`CREATE TABLE s.z (id INT PRIMARY KEY)`, "duplicate_table")
	s.wantAnswer(executeAs("ann", `DROP TOPIC orders`), "forbidden")
	s.wantAnswer(`DROP TOPIC default.t`, "invalid_definition")
	s.wantAnswer(`DROP TOPIC IF EXISTS s.z`, "invalid_definition")
	s.wantAnswer(`DROP TOPIC orders`, "dependent_objects")
	s.sql(`DROP TOPIC orders CASCADE; DROP TOPIC IF EXISTS orders; DROP TOPIC kafka."s.z"; CREATE TABLE s.z (id INT PRIMARY KEY)`)
	s.wantAnswer(`DROP TOPIC orders`, "unknown_table")
}

func TestDependenciesAndActivity(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY, n INT); CREATE TABLE u (id INT PRIMARY KEY) WITH (type = 'user');
		CREATE MATERIALIZED VIEW m AS SELECT id FROM t; CREATE VIEW v AS FROM m; CREATE QUEUE q AS SELECT id FROM t;
		INSERT INTO t VALUES (1, 1), (2, 1); UPDATE t SET n = 2 WHERE id = 1; INSERT INTO u VALUES (1);
		CREATE USER ann; GRANT SELECT ON t, u, v, m TO ann`)
	const sources = `SELECT name, type, source_name FROM system.dependencies ORDER BY 1`
	s.wantAnswer(sources, `[["m","materialized view","t"],["q","queue","t"],["v","view","m"]]`)
	s.wantAnswer(executeAs("ann", sources), `[]`)
	s.wantAnswer(executeAs("ann", `SELECT name, changes FROM system.table_activity ORDER BY 1`), `[["m",2],["t",3],["u",null]]`)
	s.wantAnswer(`SELECT table_type FROM information_schema.tables WHERE table_name = 'm'`, `[["MATERIALIZED VIEW"]]`)

	history := s.body(http.MethodPost, "/v1/subscribe", `{"sql": "SELECT n FROM t WHERE id = 1", "from": "earliest", "poll": 0}`)
	if strings.Count(history, `"timestamp"`) != 2 || !strings.Contains(history, `"new":{"n":2}`) {
		t.Errorf("the history of a row is %s", history)
	}
}

func TestStreamViewHasThePartitionsOfItsTopic(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TOPIC events WITH (partitions = 12); CREATE MATERIALIZED VIEW same AS SELECT timestamp AS ts FROM kafka.events`)
	s.wantAnswer(`SELECT partitions FROM system.tables WHERE name = 'same'`, `[[12]]`)
}

func TestPartitionsThatCatchUpAreNotLate(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	const typed = ` AS SELECT timestamp AS ts FROM kafka.events`
	s.sql(`CREATE TOPIC events WITH (partitions = 2); CREATE TABLE one (id INT PRIMARY KEY); INSERT INTO one VALUES (1);
		CREATE TABLE direct (ts TIMESTAMPTZ) WITH (type = 'stream', partitions = 2);
		CREATE MATERIALIZED VIEW narrow WITH (partitions = 1)` + typed + `; CREATE MATERIALIZED VIEW joined` + typed + `, one`)
	for _, source := range []string{"direct", "narrow", "joined"} {
		s.sql(`CREATE MATERIALIZED VIEW of_` + source + ` WITH (lateness = '1m') AS SELECT DISTINCT date_trunc('hour', ts) AS h FROM ` + source)
	}
	c, err := kgo.NewClient(kgo.SeedBrokers(s.kafka), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must(t, err)
	defer c.Close()
	for p := range 2 {
		at := time.Date(2020, 1, 1, 9-p, 0, 0, 0, time.UTC)
		for _, topic := range []string{"events", "default.direct"} {
			r := &kgo.Record{Topic: topic, Partition: int32(p), Timestamp: at, Value: fmt.Appendf(nil, `{"ts": %q}`, at.Format(time.RFC3339))}
			must(t, c.ProduceSync(t.Context(), r).FirstErr())
		}
		s.wantAnswer(`SELECT count(*) FROM of_direct JOIN of_narrow USING (h) JOIN of_joined USING (h)`, fmt.Sprintf("[[%d]]", p+1))
	}
}
