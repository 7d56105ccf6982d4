package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
)

// trimLog flushes a table with a short retention, and waits until all of its changes have left the log.
func (s *served) trimLog(table, changes string) {
	s.sql(`FLUSH TABLE ` + table)
	s.await(`SELECT sum(start_offset) FROM system.log_starts JOIN system.tables ON table_id = id WHERE name = '`+table+`'`, changes)
}

// consumeAll returns the first n records of a topic by partition, without the fields that files lack.
func (s *served) consumeAll(topic string, n int) string {
	c, err := kgo.NewClient(kgo.SeedBrokers(s.kafka), kgo.ConsumeTopics(topic), kgo.FetchMaxPartitionBytes(4096), kgo.DisableClientMetrics())
	must(s.t, err)
	defer c.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), fixture.Patience)
	defer cancel()
	records := map[int32][]string{}
	for n > 0 {
		fetches := c.PollFetches(ctx)
		must(s.t, fetches.Err())
		for _, r := range fetches.Records() {
			records[r.Partition] = append(records[r.Partition], fmt.Sprintf("%d %d %s %s\n", r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value))
			n--
		}
	}
	return regexp.MustCompile(`"position":[^}]*`).ReplaceAllString(fmt.Sprint(records), "")
}

// replayAll returns the events of a poll from the earliest change, without their positions.
func (s *served) replayAll(user, sql string) (events string) {
	var reply wire.PollReply
	query := url.Values{"sql": {sql}, "poll": {"0"}, "from": {"earliest"}}
	body := s.body(http.MethodGet, "/v1/subscribe?"+query.Encode(), "", "Authorization", basic(user, "a long password"))
	must(s.t, json.Unmarshal([]byte(body), &reply))
	s.want(body, `"ready"`)
	for _, e := range reply.Events[2:] {
		events += fmt.Sprintf("%s %s\n", e.Event, e.Data)
	}
	return events
}

func TestReadersSeeTheSameInFiles(t *testing.T) {
	suite.Exhaustive(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY, room TEXT NOT NULL, tags INT[]) WITH (partitions = 3, retention = '1s');
		CREATE TABLE members (member TEXT PRIMARY KEY, room TEXT); INSERT INTO members VALUES ('ann', 'r1');
		CREATE TABLE clicks (page TEXT) WITH (type = 'stream', retention = '1s'); INSERT INTO clicks SELECT 'p' || range FROM range(50);
		CREATE MATERIALIZED VIEW sizes WITH (retention = '1s') AS SELECT room, count(*) AS n FROM t GROUP BY room;
		ALTER TABLE sizes DISABLE ROW LEVEL SECURITY;
		CREATE USER ann PASSWORD 'a long password'; GRANT SELECT, SUBSCRIBE ON t, clicks, sizes TO ann;
		INSERT INTO t SELECT range, 'r' || range % 3, [range, NULL] FROM range(300)`)
	inserts := s.consumeAll("t", 300)
	s.trimLog("t", "300")
	s.want(s.consumeAll("t", 300), inserts)
	since := s.cell(`SELECT now()`)
	s.sql(`UPDATE t SET room = 'r' || id % 2 WHERE id < 100; ALTER TABLE t ADD COLUMN n INT DEFAULT 7; DELETE FROM t WHERE id % 10 = 1;
		ALTER TABLE t RENAME COLUMN tags TO labels; INSERT INTO t VALUES (1, 'r1', NULL, 8);
		CREATE POLICY own ON t FOR SELECT USING (room IN (SELECT room FROM members WHERE member = current_user))`)
	changes := `SELECT * FROM CHANGES(t, since => '` + since + `') ORDER BY _partition, _offset`
	read := func() map[string]string { // by a text that each must contain
		return map[string]string{
			`[101,"r2",[101,null],7,`: s.answer(changes),
			`"delete"`:                s.answer(executeAs("ann", changes)),
			`"labels":[5,null]`:       s.consumeAll("t", 431),
			`"before":{"id":101`:      s.consumeAll("default.t.changes", 431),
			`r2`:                      s.consumeAll("default.t.avro", 431),
			`p49`:                     s.consumeAll("clicks", 50),
			`"leave"`:                 s.replayAll("ann", `SELECT * FROM t WHERE id <> 7`),
			`p48`:                     s.replayAll("ann", `SELECT * FROM clicks`),
			`"old"`:                   s.replayAll("ann", `SELECT * FROM sizes`),
		}
	}
	before := read()
	s.sql(`FLUSH TABLE clicks; FLUSH TABLE sizes`)
	s.trimLog("t", "431")
	s.trimLog("clicks", "50")
	s.trimLog("sizes", s.cell(`SELECT count(*) FROM CHANGES(sizes)`))
	for text, got := range read() {
		if got != before[text] || !strings.Contains(got, text) {
			t.Errorf("%s: from files\n%.900s\nfrom the log\n%.900s", text, got, before[text])
		}
	}
	s.wantAnswer(executeAs("ann", `SELECT DISTINCT room FROM CHANGES(t)`), `[["r1"]]`)
}

func TestFetchFromFilesHasMinBytes(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY, body TEXT) WITH (partitions = 1, retention = '1s'); INSERT INTO t VALUES (1, ''), (2, '')`)
	s.trimLog("t", "2")
	s.sql(`INSERT INTO t VALUES (3, repeat('x', 2000))`)
	s.script(`Fetch v12 Topic=t FetchOffset=0 MinBytes=2000 MaxWaitMillis=50000 -> Offsets=[0 1 2]`)
}

func TestReadersOfBoundedHistory(t *testing.T) {
	suite.Exhaustive(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE clicks (page TEXT) WITH (type = 'stream', ttl = '1s', partitions = 1); INSERT INTO clicks VALUES ('a'); FLUSH TABLE clicks;
		CREATE TABLE t (id INT PRIMARY KEY, n INT) WITH (partitions = 1, retention = '1s'); INSERT INTO t VALUES (1, 0), (2, 0), (3, 0)`)
	_, position := s.poll(`SELECT * FROM t`, "")
	s.flush("t", 1)
	early := s.cell(`SELECT now()`)
	s.sql(`UPDATE t SET n = 1 WHERE id = 1; DELETE FROM t WHERE id = 3`)
	late := s.cell(`SELECT now()`)
	const since, until = `SELECT _offset FROM CHANGES(t, since => $1) ORDER BY 1`, `SELECT count(*) FROM CHANGES(t, until => $1)`
	s.wantAnswer(since, `[[3],[4]]`, position)
	s.wantAnswer(until, `[[3]]`, position)
	s.wantAnswer(`FROM CHANGES(t, since => $1, until => '0')`, `invalid_value`, position)
	s.trimLog("t", "5")
	s.wantAnswer(since, `[[0],[1],[2],[3],[4]]`, "0")
	s.wantAnswer(since, `trimmed`, position)
	s.wantAnswer(since, `[[3],[4]]`, early)
	s.wantAnswer(until, `[[3]]`, early)
	millis := s.cell(`SELECT epoch_us(_timestamp) // 1000 FROM t WHERE id = 1`)
	s.script(`ListOffsets v7 Topic=t Timestamp=-2 -> Offset=0
ListOffsets v7 Topic=t Timestamp=%s -> Offset=3
ListOffsets v7 Topic=t Timestamp=%[1]s0 -> Offset=-1
ListOffsets v7 Topic=t Timestamp=-3 -> Offset=4
Fetch v12 Topic=t FetchOffset=0 -> Offsets=[0 1 2 3 4]`, millis)

	s.sql(`ALTER TABLE t SET (history = '1s'); COMPACT TABLE t`)
	s.await(`SELECT count(*) FROM CHANGES(t)`, "2")
	s.wantAnswer(since, `trimmed`, early)
	s.wantAnswer(since, `trimmed`, "0")
	s.wantAnswer(since, `[]`, late)
	s.script(`ListOffsets v7 Topic=t Timestamp=0 -> Offset=1
Fetch v12 Topic=t FetchOffset=0 -> Offsets=[1 3] LogStartOffset=0
Fetch v12 Topic=t FetchOffset=4 -> Offsets=[] HighWatermark=5`)
	s.want(s.consumeAll("default.t.changes", 2), `{"before":null,"after":{"id":1,"n":1},"op":"u"`)
	s.sql(`INSERT INTO t VALUES (4, 0)`)
	s.script(`Fetch v12 Topic=t FetchOffset=4 -> Offsets=[5]`)
	s.sql(`PURGE FROM t WHERE id = 1`)
	s.await(`SELECT count(*) FROM CHANGES(t) WHERE id = 1`, "0")
	s.script(`Fetch v12 Topic=t FetchOffset=0 -> Offsets=[1 5]`)
	events, _ := s.poll(`SELECT id FROM t`, "earliest")
	s.want(fmt.Sprint(regexp.MustCompile(`"id":\d|reset`).FindAllString(events, -1)), `["id":2 "id":4]`)

	s.await(`SELECT count(*) FROM CHANGES(clicks)`, "0")
	s.wantAnswer(`FROM CHANGES(clicks, since => '2020-01-01')`, `trimmed`)
	s.wantAnswer(`FROM CHANGES(clicks, since => '0')`, `trimmed`)
	s.script(`ListOffsets v7 Topic=clicks Timestamp=-2 -> Offset=1
Fetch v12 Topic=clicks FetchOffset=0 -> Error=OFFSET_OUT_OF_RANGE`)
}

func TestPositionsThatOutliveTheLog(t *testing.T) {
	suite.Exhaustive(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY) WITH (partitions = 2); INSERT INTO t VALUES (1), (2)`)
	s.flush("t", 1)
	s.body(http.MethodGet, "/iceberg/v1/namespaces/default/tables/t", "")
	snapshot := s.cell(`SELECT position FROM system.lake_snapshots`)
	_, replayed := s.poll(`SELECT id FROM t`, "earliest")
	s.sql(`DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (3); ALTER TABLE t SET (retention = '1s')`)
	s.trimLog("t", "4")
	s.wantAnswer(`SELECT id, _op FROM CHANGES(t, since => $1) ORDER BY id`, `[[1,"delete"],[3,"insert"]]`, snapshot)
	s.wantAnswer(`SELECT id FROM t AS OF POSITION $1 ORDER BY id`, `[[1],[2]]`, snapshot)
	events, _ := s.poll(`SELECT id FROM t`, replayed)
	s.want(fmt.Sprint(regexp.MustCompile(`"id":\d|reset`).FindAllString(events, -1)), `["id":1 "id":3]`)
}

func TestReadersSeeTheirHistoryStarts(t *testing.T) {
	suite.Exhaustive(t)
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Cluster.Groups, c.Cluster.SpreadTables = 3, true
	s := start(t, c)
	for _, name := range []string{"a", "b", "c"} {
		s.sql(fmt.Sprintf(`CREATE TABLE %s (id INT PRIMARY KEY, n INT) WITH (partitions = 1, history = '1s');
			INSERT INTO %[1]s VALUES (1, 0); UPDATE %[1]s SET n = 1; FLUSH TABLE %[1]s`, name))
	}
	for _, name := range []string{"a", "b", "c"} {
		s.trimLog(name, "2")
		s.sql(`COMPACT TABLE ` + name)
	}
	s.await(`SELECT count(*) FROM system.history_starts`, "3")
	s.sql(`CREATE USER ann; GRANT SELECT ON a TO ann; GRANT SELECT (id) ON b TO ann; GRANT INSERT ON c TO ann`)
	s.wantAnswer(executeAs("ann", `SELECT name FROM system.history_starts LEFT JOIN system.tables ON id = table_id ORDER BY 1`), `[["a"],["b"]]`)
}

func TestTopicsAreNotServedFromFiles(t *testing.T) {
	suite.Exhaustive(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.script("topic brief 1 retention.ms=1000\nProduce v9 Topic=brief Records={Values=[a b]}")
	s.sql(`FLUSH TABLE kafka.brief`)
	s.script("until ListOffsets v7 Topic=brief Timestamp=-2 -> Offset=2\nFetch v12 Topic=brief FetchOffset=0 -> Error=OFFSET_OUT_OF_RANGE")
	s.wantAnswer(`SELECT count(*) FROM CHANGES(kafka.brief)`, `[[2]]`)
}
