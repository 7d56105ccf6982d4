package integration

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// evict flushes a table, and waits until this process has evicted total events.
func (s *served) evict(table string, total int) {
	s.t.Helper()
	s.sql(`FLUSH TABLE ` + table)
	s.awaitMetric("kalam_flush_evicted_events_total " + strconv.Itoa(total) + "\n")
}

// twins runs statements on the table cold, which evicts, and on warm, which does not. @ is the table.
type twins struct{ *served }

func (s twins) same(statements ...string) {
	s.t.Helper()
	for _, sql := range statements {
		want := s.answer(strings.ReplaceAll(sql, "@", "warm"))
		if got := s.answer(strings.ReplaceAll(sql, "@", "cold")); got != want || !strings.HasPrefix(want, "[") && want != "" && want != "null" {
			s.t.Errorf("%s: got %.300s, want %.300s", sql, got, want)
		}
	}
}

func (s twins) read() {
	s.t.Helper()
	s.same(
		`SELECT * FROM @ WHERE stream = 's1' AND version = 7`,
		`SELECT * FROM @ WHERE stream = 's1' ORDER BY version`,
		`SELECT * FROM @ WHERE stream = 's1' ORDER BY version DESC LIMIT 40`,
		`SELECT * FROM @ WHERE stream = 's2' AND version BETWEEN 250 AND 260 ORDER BY version DESC`,
		`SELECT * FROM @ WHERE stream > 's1' ORDER BY stream, version LIMIT 700`,
		`SELECT * FROM @ ORDER BY stream DESC, version DESC`,
		`SELECT stream, count(*), max(version), sum(n) FROM @ GROUP BY stream ORDER BY stream`,
		`SELECT a.n, b.n FROM @ a JOIN @ b ON b.stream = 's2' AND b.version = a.version WHERE a.stream = 's0' AND a.version < 9 ORDER BY 1`,
		`SELECT (SELECT count(*) FROM @ WHERE stream = 's0')`,
		`SELECT * FROM @_sums ORDER BY stream`,
	)
	where := func(table string) string {
		query := url.Values{"sql": {`SELECT version, n FROM ` + table + ` WHERE stream = 's1'`}, "poll": {"0"}, "snapshot": {"true"}}
		return fmt.Sprint(regexp.MustCompile(`"version":\d+,"n":\d+`).FindAllString(s.body(http.MethodGet, "/v1/subscribe?"+query.Encode(), ""), -1))
	}
	if got, want := where("cold"), where("warm"); got != want || !strings.Contains(got, `"version":7,"n":19`) {
		s.t.Errorf("initial rows: got %.300s, want %.300s", got, want)
	}
}

func TestEvictionChangesNoAnswer(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := testConfig(t.TempDir())
	s := twins{start(t, c)}
	const sums = ` AS SELECT stream, count(*) AS events, sum(n) AS total, min(n) AS least FROM @ GROUP BY stream`
	s.same(`CREATE TABLE @ (stream TEXT, version BIGINT, n INT, note TEXT, PRIMARY KEY (stream, version)) WITH (type = 'events')`,
		`INSERT INTO @ (stream, n, note) SELECT 's' || range % 3, range, 'note ' || range FROM range(900) ORDER BY range`,
		`CREATE MATERIALIZED VIEW @_sums`+sums)
	s.sql(`ALTER TABLE cold SET (local_retention = '1ms')`)
	s.evict("cold", 900)
	s.trimLog("cold", "900")
	s.sql(`ALTER TABLE cold RESET (local_retention)`) // later events stay local
	s.same(`INSERT INTO @ (stream, n) VALUES ('s1', 1000), ('s3', 1001) RETURNING version`,
		`INSERT INTO @ (stream, version, n) VALUES ('s1', 5, 0), ('s1', 302, 1002) ON CONFLICT DO NOTHING RETURNING version`)
	s.wantAnswer(`INSERT INTO cold (stream, version) VALUES ('s1', 5)`, "version_conflict")
	s.wantAnswer(`SELECT n, note FROM cold WHERE stream = 's1' AND version = 7`, `[[19,"note 19"]]`)
	s.wantAnswer(`CREATE INDEX ON cold (n)`, "unsupported")
	s.read()
	events, _ := s.poll(`SELECT n FROM cold WHERE n < 12`, "offset:10")
	s.want(events, `{"n":10}`)
	events, _ = s.poll(`SELECT n FROM cold WHERE n < 12`, "2020-01-01T00:00:00Z")
	s.want(events, `{"row":{"n":0},"transition":"insert"`)
	s.want(s.consumeAll("cold", 903), `"n":19,"note":"note 19"`)

	s.same(`DELETE FROM @ WHERE stream = 's1' AND version = 2 RETURNING n`,
		`DELETE FROM @ WHERE stream = 's1' AND version = 2 RETURNING n`,
		`DELETE FROM @ WHERE n % 50 = 0`,
		`BEGIN; DELETE FROM @ WHERE stream = 's2' AND version < 4; DELETE FROM @ WHERE stream = 's2' AND version = 1; COMMIT`,
		`BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT * FROM @ WHERE stream = 's2'; INSERT INTO @ (stream, n) VALUES ('s2', 1); COMMIT`,
		`ALTER TABLE @ ADD COLUMN added INT DEFAULT 4`, `ALTER TABLE @ DROP COLUMN note`, `ALTER TABLE @ ALTER COLUMN added TYPE BIGINT`,
		`CREATE MATERIALIZED VIEW @_late`+sums, `SELECT * FROM @_late ORDER BY stream`)
	s.wantAnswer(`SELECT events::INT, least::INT FROM cold_late WHERE stream = 's2'`, `[[292,1]]`)
	s.read()
	s.exits(0, "verify", "--url", s.url)

	s.purge(`PURGE FROM cold WHERE stream = 's0' OR stream = 's2' AND version > 100`)
	s.purge(`PURGE FROM warm WHERE stream = 's0' OR stream = 's2' AND version > 100`)
	s.wantAnswer(`INSERT INTO cold (stream, n) VALUES ('s0', 5), ('s2', 6) RETURNING version::INT`, `[[1],[302]]`)
	s.sql(`INSERT INTO warm (stream, n) VALUES ('s0', 5), ('s2', 6); DROP MATERIALIZED VIEW cold_late`)
	backup := t.TempDir()
	s.exits(0, "backup", backup, "--url", s.url)
	s.stop()
	s.exits(0, "verify", "--data", c.Server.Data)
	c.Server.Data = t.TempDir()
	s.exits(0, "restore", backup, "--data", c.Server.Data)
	s = twins{start(t, c)}
	s.read()
	s.same(`TRUNCATE @`, `SELECT * FROM @_sums`)
	s.wantAnswer(`SELECT count(*)::INT FROM cold WHERE stream = 's1'`, `[[0]]`)
}

func TestPositionsOutliveLocalRetention(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	s := start(t, c)
	s.sql(`CREATE TABLE e (stream INT, version BIGINT, n INT, PRIMARY KEY (stream, version))
		WITH (type = 'events', partitions = 2, local_retention = '1ms', private_history = true);
		CREATE USER ann PASSWORD 'secret'; GRANT SELECT, SUBSCRIBE ON e TO ann;
		INSERT INTO e (stream, n) SELECT range % 4, range FROM range(8)`)
	_, at := s.poll(`SELECT n FROM e`, "")
	s.sql(`INSERT INTO e (stream, n) VALUES (1, 100); INSERT INTO e (stream, n) VALUES (2, 101)`)
	s.evict("e", 10)
	s.trimLog("e", "10")
	resume := func(s served) {
		t.Helper()
		events, _ := s.poll(`SELECT n FROM e`, at)
		if got := fmt.Sprint(regexp.MustCompile(`reset|"n":\d+`).FindAllString(events, -1)); got != `["n":100 "n":101]` {
			t.Errorf("after %s: %s", at, events)
		}
	}
	resume(*s)
	resume(served{t: t, url: strings.Replace(s.url, "//", "//ann:secret@", 1)})
	s.wantAnswer(`SELECT count(*)::INT FROM e AS OF POSITION '`+at+`'`, `[[8]]`)

	backup := t.TempDir()
	s.exits(0, "backup", backup, "--url", s.url)
	c.Server.Data = t.TempDir()
	s.exits(0, "restore", backup, "--data", c.Server.Data)
	resume(*start(t, c))
}

func TestLossOfEvictedEvents(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	s := start(t, c)
	s.sql(`CREATE TABLE e (stream INT, version BIGINT, n INT, PRIMARY KEY (stream, version)) WITH (type = 'events', local_retention = '1ms')`)
	for round := 1; round <= 2; round++ {
		s.sql(`INSERT INTO e (stream, n) SELECT range % 2, range FROM range(6) ORDER BY range`)
		s.evict("e", 6*round)
	}
	s.sql(`DELETE FROM e WHERE stream = 0 AND version = 1; CREATE MATERIALIZED VIEW copies AS SELECT stream, version FROM e`)
	s.trimLog("e", "13")
	const total = `SELECT count(*) AS total FROM e WHERE stream = 0`
	_, before := s.poll(total, "") // its result stays cached
	must(t, os.Remove(filepath.Join(c.Server.Data, s.cell(`SELECT path FROM system.data_files WHERE path LIKE '%.e-%' ORDER BY flush LIMIT 1`))))
	s.want(s.statement(`SELECT n FROM e WHERE stream = 1`), "REPAIR TABLE")
	s.want(s.exits(1, "sql", "--url", s.url, "-c", `REPAIR TABLE e`), "give up 5 events")
	s.sql(`REPAIR TABLE e ACCEPT DATA LOSS; INSERT INTO e (stream, n) VALUES (1, 7)`)
	s.wantAnswer(`SELECT version::INT, n FROM e WHERE stream = 1 ORDER BY version`, `[[4,1],[5,3],[6,5],[7,7]]`)
	s.wantAnswer(`SELECT count(*)::INT FROM e`, `[[7]]`)
	for _, from := range []string{"", before} {
		events, _ := s.poll(total, from)
		s.want(events, `{"total":3}`)
	}
	s.purge(`PURGE FROM e WHERE stream = 0`)
	s.wantAnswer(`SELECT count(*)::INT FROM copies WHERE stream = 0`, `[[0]]`)
	s.exits(0, "verify", "--url", s.url)
	s.exits(0, "backup", t.TempDir(), "--url", s.url)
}
