package integration

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/link"
)

// initialRows returns the initial rows of a live query as JSON.
func initialRows(t *testing.T, client *link.Client, sql string, options ...link.Option) (rows []string) {
	t.Helper()
	for e, err := range client.Subscribe(t.Context(), sql, options...).Messages() {
		var data struct{ Row json.RawMessage }
		if err != nil || json.Unmarshal(e.Data, &data) != nil {
			t.Fatalf("%s: %v, %s", sql, err, e.Data)
		}
		if e.Event == "ready" {
			break
		}
		if e.Event == "row" {
			rows = append(rows, string(data.Row))
		}
	}
	return rows
}

// A live query on a stream has the same rows before and after retention removes them from the log.
func TestLiveQueryHasStreamRowsThatLeftTheLog(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Storage.SmallTableRows = config.Default().Storage.SmallTableRows
	s := start(t, c)
	client, err := link.New(s.url)
	must(t, err)
	s.sql(`CREATE TABLE "my events" (n INT, "Body" TEXT, doc JSON, price DECIMAL(8,2), tags TEXT[], at TIMESTAMPTZ, id UUID, raw BYTEA, r REAL)
			WITH (type = 'stream', partitions = 2, retention = '1 second');
		INSERT INTO "my events" SELECT i, repeat('x', i % 4000), '{"a": 1}', i / 4.0, ['a', NULL], '2026-01-31 12:00:00+00', uuid(), 'raw', 0.1 FROM range(4000) r(i);
		ALTER TABLE "my events" ADD COLUMN more INT; INSERT INTO "my events" (n, more) VALUES (4000, 1)`)
	const all, some = `SELECT * FROM "my events"`, `SELECT n FROM "my events" WHERE n % 1000 = 0`
	want := initialRows(t, client, all)
	s.sql(`FLUSH TABLE "my events"`)
	s.await(`SELECT sum(start_offset) FROM system.log_starts WHERE table_id >= 1000`, "4001")
	got := initialRows(t, client, all)
	if len(want) != 4001 || !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) || got[4000] != want[4000] {
		t.Errorf("%d rows from the log, %d from the files; the first are\n%.300s\n%.300s", len(want), len(got), want[:1], got[:min(1, len(got))])
	}
	s.sql(`INSERT INTO "my events" (n) VALUES (5000)`)
	for n, count := range map[int]int{2: 2, 100: 6} {
		got := initialRows(t, client, some, link.LastRows(n))
		if len(got) != count || !slices.Equal(got[count-2:], []string{`{"n":4000}`, `{"n":5000}`}) {
			t.Errorf("the last %d rows are %v", n, got)
		}
	}
}

// The first execution of an ordered query searches the data files, and later ones take their rows from the log.
func TestOrderedLiveQueriesOfStreams(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	client, err := link.New(s.url)
	must(t, err)
	const values = `repeat('x', i), '{"a": 1.50}', '{"a": 1.50}', i / 4.0, 1.5, ['a', NULL], '2026-01-31 12:00:00+00', 'raw', 0.1, 'sad', INTERVAL '1 day'`
	s.sql(`CREATE TYPE mood AS ENUM ('sad', 'happy');
		CREATE TABLE "my events" (n INT, "Body" TEXT, doc JSON, b JSONB, price DECIMAL(8,2), plain NUMERIC, tags TEXT[], at TIMESTAMPTZ, raw BYTEA, r REAL, m mood, d INTERVAL)
			WITH (type = 'stream', partitions = 2, retention = '1 second');
		INSERT INTO "my events" SELECT i, ` + values + ` FROM range(5) r(i);
		ALTER TABLE "my events" ADD COLUMN more INT; FLUSH TABLE "my events"`)
	s.await(`SELECT sum(start_offset) FROM system.log_starts WHERE table_id >= 1000`, "5")
	producer := s.kafkaClient(kgo.AllowAutoTopicCreation())
	produce := func() {
		must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("1")}, &kgo.Record{Topic: "t", Timestamp: time.Now().Add(-time.Hour)}).FirstErr())
	}
	produce()
	for sql, write := range map[string]func(){
		`SELECT *, _timestamp FROM "my events" WHERE n >= 1 AND m = 'sad' AND at > '2026-01-01' ORDER BY price DESC LIMIT 4`: func() {
			s.sql(`INSERT INTO "my events" SELECT i, ` + values + `, 1 FROM range(5, 7) r(i)`)
		},
		`SELECT *, _partition, _offset, _timestamp FROM kafka.t ORDER BY _offset, _partition`: produce,
	} {
		var added []string
		for e, err := range client.Subscribe(t.Context(), sql).Messages() {
			var data struct{ Row json.RawMessage }
			must(t, errors.Join(err, json.Unmarshal(e.Data, &data)))
			switch e.Event {
			case "ready":
				write()
			case "insert":
				added = append(added, string(data.Row))
			}
			if len(added) == 2 {
				break
			}
		}
		fresh := initialRows(t, client, sql+" OFFSET 0") // another text has an execution of its own
		if len(fresh) != 4 || !slices.Contains(fresh, added[0]) || !slices.Contains(fresh, added[1]) {
			t.Errorf("%s: the rows\n%v\nare not among\n%v", sql, added, fresh)
		}
	}
	s.awaitMetric(`kalam_subscribe_reruns_total{path="index"} 4`)
}
