package integration

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/test/fixture"
)

func TestAddedKeyOnEveryInterface(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql("CREATE TABLE d (id INT, name TEXT) WITH (partitions = 1); INSERT INTO d VALUES (1, 'a'), (2, 'b')")
	s.want(s.statement("ALTER TABLE d ADD PRIMARY KEY (id)"), "was copied")
	client, err := kgo.NewClient(kgo.SeedBrokers(s.kafka), kgo.ConsumeTopics("default.d"), kgo.DefaultProduceTopic("default.d"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx := fixture.Within(t, fixture.Patience)
	if err := client.ProduceSync(ctx, kgo.KeyStringRecord("1", `{"id":1,"name":"c"}`), &kgo.Record{Key: []byte("2")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var keys []string
	for len(keys) < 4 && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { keys = append(keys, string(r.Key)) })
	}
	s.want(strings.Join(keys, " "), "1 2 1 2")
	s.want(s.body(http.MethodGet, "/v1/tables/default/d/rows/1", ""), `{"id":1,"name":"c"}`)
	s.want(s.body(http.MethodGet, "/v1/subscribe?poll=0&sql=SELECT+*+FROM+d", ""), `"row":{"id":1,"name":"c"}`)
	s.sql("FLUSH TABLE d")
	if lake := s.body(http.MethodGet, "/iceberg/v1/namespaces/default/tables/d", ""); strings.Contains(lake, `"_key"`) || !strings.Contains(lake, `"name":"id"`) {
		t.Error(lake)
	}
}

func TestAddedKeySparesAConsumerGroup(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql("CREATE TABLE d (id INT); INSERT INTO d VALUES (1)")
	client, err := kgo.NewClient(kgo.SeedBrokers(s.kafka), kgo.ConsumeTopics("d"), kgo.ConsumerGroup("g"), kgo.DisableAutoCommit())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx := fixture.Within(t, fixture.Patience)
	if err := client.CommitRecords(ctx, client.PollFetches(ctx).Records()...); err != nil {
		t.Fatal(err)
	}
	s.want(s.statement("ALTER TABLE d ADD PRIMARY KEY (id)"), "consumer group")
	s.want(s.statement("ALTER TABLE d DROP COLUMN _key"), "was copied")
}

func TestChangeOfKeyResetsStoredLiveQueries(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql("CREATE TABLE d (id INT); INSERT INTO d VALUES (7)")
	s.body(http.MethodGet, "/v1/subscribe?poll=0&name=n&sql=SELECT+*+FROM+d", "")
	s.want(s.statement("ALTER TABLE d ADD PRIMARY KEY (id)"), "live query")
	for _, change := range []string{"DROP COLUMN _key", "DROP CONSTRAINT d_pkey"} {
		s.want(s.statement("ALTER TABLE d "+change), "was copied")
		events := s.body(http.MethodGet, "/v1/subscribe?poll=0&name=n", "")
		s.want(events, `"reset"`)
		s.want(events, `"row":{"id":7}`)
	}
}

func TestOffsetsContinueAfterAChangeOfKey(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql("CREATE TABLE d (id INT) WITH (partitions = 1); INSERT INTO d VALUES (5), (6)")
	client, err := kgo.NewClient(kgo.SeedBrokers(s.kafka), kgo.ConsumeTopics("d"), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx := fixture.Within(t, fixture.Patience)
	expect := func(want ...string) {
		var got []string
		for len(got) < len(want) && ctx.Err() == nil {
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, fmt.Sprintf("%d%s", r.Offset, r.Value)) })
		}
		s.want(strings.Join(got, " "), strings.Join(want, " "))
	}
	expect(`0{"id":5}`, `1{"id":6}`)
	s.sql("ALTER TABLE d ADD PRIMARY KEY (id); DELETE FROM d WHERE id = 5")
	expect("2", "3", `4{"id":5}`, `5{"id":6}`, "6")
	s.sql("ALTER TABLE d DROP CONSTRAINT d_pkey; INSERT INTO d VALUES (7)")
	expect("8", `10{"id":6}`, `11{"id":7}`)
}

func TestConsumerGetsTheChangesBeforeAChangeOfKey(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE d (id INT, v INT, secret INT) WITH (partitions = 1); ALTER TABLE d ADD PRIMARY KEY (id);
		INSERT INTO d VALUES (1, 7, 0), (2, 8, 0), (3, 9, 0); DELETE FROM d WHERE id = 1;
		BEGIN; DELETE FROM d WHERE id = 2; ALTER TABLE d DROP CONSTRAINT d_pkey, ADD PRIMARY KEY (v); COMMIT; ALTER TABLE d DROP secret`)
	read := func(topic string, from int64) (got string) {
		client, err := kgo.NewClient(kgo.SeedBrokers(s.kafka), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(from).WithEpoch(0)}}))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		for ctx := fixture.Within(t, fixture.Patience); !strings.Contains(got, ":9=") && ctx.Err() == nil; {
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got += fmt.Sprintf("%d:%s=%s ", r.Offset, r.Key, r.Value) })
		}
		return got
	}
	s.want(read("d", 2), `2:3={"id":3,"v":9} 3:1= 4:2= 7:3= 11:9={"id":3,"v":9}`)
	s.want(read("d.changes", 5), `"offset":11`)
}

func TestPurgeAcrossAChangeOfKey(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE d (id INT, v INT); ALTER TABLE d ADD PRIMARY KEY (id); INSERT INTO d VALUES (1, 7), (2, 8), (3, 7); FLUSH TABLE d;
		UPDATE d SET v = id; DELETE FROM d WHERE id = 3; ALTER TABLE d DROP CONSTRAINT d_pkey, ADD PRIMARY KEY (v)`)
	s.statement("PURGE FROM d WHERE v = 7; ALTER TABLE d DROP CONSTRAINT d_pkey") // refused while the job runs
	s.await("SELECT state FROM system.jobs WHERE kind = 'purge'", "completed")
	s.want(s.statement("SELECT 'ids ' || sum(id) FROM CHANGES(d)"), "ids 2")
}

func TestRowAPIAcceptsTheFormerKey(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	const key, rows = "01900000-0000-7000-8000-000000000001", "/v1/tables/default/d/rows"
	s.sql("CREATE TABLE d (id INT, v INT); INSERT INTO d (_key, id) VALUES ('" + key + "', 1); ALTER TABLE d ADD PRIMARY KEY (id)")
	s.want(s.statement("EXPLAIN SELECT v FROM d WHERE _key = '"+key+"'"), "_key_")
	s.wantAnswer("SELECT count(*)::TEXT FROM system.indexes", `[["0"]]`)
	for _, c := range [][2]string{{"patch", `"v":2}`}, {"upsert", `"id":1,"v":3}`}} {
		s.body(http.MethodPost, rows+"?mode="+c[0], `{"_key":"`+key+`",`+c[1])
		s.want(s.body(http.MethodGet, rows+"/"+key, ""), c[1])
	}
	s.body(http.MethodPost, rows+"?mode=delete", `{"_key":"`+key+`"}`)
	s.want(s.statement("SELECT 'left ' || count(*) FROM d"), "left 0")
}

func TestHistoryBeforeAChangeOfKey(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE d (id INT); ALTER TABLE d ADD PRIMARY KEY (id); INSERT INTO d VALUES (1), (2);
		CREATE MATERIALIZED VIEW m AS SELECT id, count(*) AS n FROM d GROUP BY id; DELETE FROM d WHERE id = 1;
		FLUSH TABLE d; ALTER TABLE d DROP CONSTRAINT d_pkey; CLEAR DROPPED TABLES`)
	const changes = "SELECT string_agg(_op || id, ' ' ORDER BY _op, id) || '.' FROM CHANGES(d)"
	s.want(s.statement(changes), "delete1 insert1 insert2.")
	warnings := s.statement("PURGE FROM d WHERE id = 1")
	s.want(warnings, "change of the primary key")
	s.want(warnings, "lose all of their history")
	s.want(s.statement("SELECT 'changes ' || count(*) FROM CHANGES(d)"), "changes 1")
}

func TestPurgeKeepsTheHistoryOfRestoredViews(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE d (id INT NOT NULL, v INT); CREATE MATERIALIZED VIEW m AS SELECT id, v FROM d;
		INSERT INTO d VALUES (1, 7), (2, 8); ALTER TABLE d ADD PRIMARY KEY (id)`)
	s.await("SELECT count(*) FROM m", "2")
	s.sql("UPDATE d SET v = 9")
	s.statement("PURGE FROM d WHERE id = 1")
	s.await("SELECT state FROM system.jobs WHERE kind = 'purge'", "completed")
	s.want(s.statement("SELECT 'old ' || sum(DISTINCT v) FROM CHANGES(m) WHERE v < 9"), "old 8")
}

func TestPurgeSearchesTheHistoryBeforeAChangeOfKey(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE d (id INT, v INT); ALTER TABLE d ADD PRIMARY KEY (id); INSERT INTO d VALUES (1, 7), (2, 8);
		DELETE FROM d WHERE id = 2; ALTER TABLE d DROP CONSTRAINT d_pkey, ADD PRIMARY KEY (v)`)
	s.statement("PURGE FROM d WHERE v = 0")
	s.await("SELECT state FROM system.jobs WHERE kind = 'purge'", "completed")
	s.want(s.statement("EXPLAIN PURGE FROM d WHERE v = 7"), `["rows","1"],["changes","1"]`)
	s.want(s.statement("EXPLAIN PURGE FROM d WHERE v = 8"), `["rows","1"],["changes","2"]`)
	s.want(s.statement("EXPLAIN PURGE HISTORY FROM d WHERE v = 8"), `["rows","1"],["changes","2"]`)
	s.statement("PURGE HISTORY FROM d WHERE v = 8")
	s.want(s.statement("SELECT 'left ' || count(*) FROM CHANGES(d) WHERE id = 2"), "left 0")
}

func TestPurgeAfterTheKeyColumnIsDropped(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE d (id INT, v INT); ALTER TABLE d ADD PRIMARY KEY (id); ALTER TABLE d DROP COLUMN _key;
		INSERT INTO d VALUES (1, 7), (2, 7); UPDATE d SET v = 8 WHERE id = 2; ALTER TABLE d DROP COLUMN id; FLUSH TABLE d`)
	s.await("SELECT count(*) FROM system.jobs WHERE kind = 'flush' AND state <> 'completed'", "0")
	s.want(s.statement("PURGE FROM d WHERE v = 7"), "later versions remain")
	s.await("SELECT state FROM system.jobs WHERE kind = 'purge'", "completed")
	s.want(s.statement("SELECT 'left ' || sum(v) FROM CHANGES(d)"), "left 8")
}
