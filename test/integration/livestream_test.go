package integration

import (
	"encoding/json"
	"slices"
	"testing"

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
