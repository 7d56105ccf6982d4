package system

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// kafkaClient returns a client of the rig's server.
func (k *killRig) kafkaClient(options ...kgo.Opt) *kgo.Client {
	k.t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(k.options.Kafka), kgo.AllowAutoTopicCreation()}, options...)...)
	if err != nil {
		k.t.Fatal(err)
	}
	k.t.Cleanup(c.Close)
	return c
}

// consumed returns the first n committed records of a topic.
func (k *killRig) consumed(topic string, n int) (all []string) {
	k.t.Helper()
	c := k.kafkaClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer c.Close()
	for len(all) < n {
		fetches := c.PollFetches(k.t.Context())
		if err := fetches.Err(); err != nil {
			k.t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) { all = append(all, fmt.Sprintf("%s=%s", r.Key, r.Value)) })
	}
	return all
}

// Records produced by Kafka clients are visible to consumers and as rows: in live queries, in SQL,
// and after a flush, a kill and a restore. Records of aborted transactions are never visible.
func TestTopicsOfClients(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.start()
	const topic = "server.schema.table"
	plain := k.kafkaClient()
	sent := func(c *kgo.Client, key, value string) {
		t.Helper()
		r := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "from", Value: []byte("test")}}}
		if err := c.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	sent(plain, "a", `{"n":1}`)
	inTransaction := k.kafkaClient(kgo.TransactionalID("t"))
	for i, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		if err := inTransaction.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		sent(inTransaction, "b", fmt.Sprintf(`{"n":%d}`, 2+i))
		if err := inTransaction.EndTransaction(t.Context(), commit); err != nil {
			t.Fatal(err)
		}
	}
	k.sql(`FLUSH TABLE kafka."server.schema.table"`)
	sent(plain, "c", `{"n":4}`)
	k.sql(`INSERT INTO kafka."server.schema.table" (key, value, headers) VALUES ('d', '{"n":5}', '{"from": "test"}'), ('e', json_object('n', 6), '{"from": "test"}')`)
	want := []string{`a={"n":1}`, `b={"n":3}`, `c={"n":4}`, `d={"n":5}`, `e={"n":6}`}
	check := func(when string) {
		t.Helper()
		if got := k.consumed(topic, len(want)); !slices.Equal(got, want) {
			t.Errorf("%s: consumed %q", when, got)
		}
		shows(t, k.server, map[string]string{
			`SELECT decode(key), (decode(value)::JSON->>'n')::INT, headers FROM kafka."server.schema.table" ORDER BY 2`: `[["a",1,[{"key":"from","value":"test"}]],` +
				`["b",3,[{"key":"from","value":"test"}]],["c",4,[{"key":"from","value":"test"}]],["d",5,[{"key":"from","value":"test"}]],["e",6,[{"key":"from","value":"test"}]]]`,
		})
	}
	check("at once")
	live := `SELECT decode(value)::JSON AS doc FROM kafka."server.schema.table" WHERE decode(value)::JSON->>'n' = '3'`
	if event := k.firstEvent(live, ""); event != "row" {
		t.Errorf("the first event of a live query is %s", event)
	}
	backup := filepath.Join(t.TempDir(), "backup")
	k.mustKalam("backup", backup, "--url", k.server.URL)
	k.server.Kill()
	k.verify()
	k.start()
	check("after a kill")
	k.server.Kill()
	k.options.Data = filepath.Join(t.TempDir(), "restored")
	k.mustKalam("restore", backup, "--data", k.options.Data)
	k.start()
	check("after a restore")
}
