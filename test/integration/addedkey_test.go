package integration

import (
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/test/fixture"
)

func TestAddedKeyOnEveryInterface(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql("CREATE TABLE d (id INT, name TEXT) WITH (partitions = 1); INSERT INTO d VALUES (1, 'a'), (2, 'b')")
	s.want(s.statement("ALTER TABLE d ADD PRIMARY KEY (id)"), "no longer has _key")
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
	s.want(s.statement("ALTER TABLE d DROP COLUMN _key"), "no longer has _key")
}

func TestAddedKeySparesAConsumerWithoutAGroup(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql("CREATE TABLE d (id INT); INSERT INTO d VALUES (1)")
	client, err := kgo.NewClient(kgo.SeedBrokers(s.kafka), kgo.ConsumeTopics("d"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.PollFetches(fixture.Within(t, fixture.Patience)).Err(); err != nil {
		t.Fatal(err)
	}
	s.want(s.statement("ALTER TABLE d ADD PRIMARY KEY (id)"), "a Kafka consumer has read it")
}

func TestChangeOfKeyEndsStoredLiveQueries(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	subscribe := func() { s.body(http.MethodGet, "/v1/subscribe?poll=0&name=n&sql=SELECT+*+FROM+d", "") }
	const count = "SELECT 'stored ' || count(*) FROM system.live_queries"
	s.sql("CREATE TABLE d (id INT)")
	subscribe()
	s.want(s.statement("ALTER TABLE d ADD PRIMARY KEY (id)"), "live query")
	s.want(s.statement("ALTER TABLE d DROP COLUMN _key"), "no longer has _key")
	s.want(s.statement(count), "stored 0")
	subscribe()
	s.want(s.statement(count), "stored 1")
	s.sql("ALTER TABLE d DROP CONSTRAINT d_pkey")
	s.want(s.statement(count), "stored 0")
}
