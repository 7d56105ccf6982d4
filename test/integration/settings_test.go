package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/coder/websocket"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cluster"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/storage/redis/redistest"
	"kalamlog.dev/kalam/test/fixture"
)

// setting is one key of the configuration and what a server does by it that it does not do by
// default.
type setting struct {
	name  string
	value string // as in a TOML file
	check func(s *served)
}

// TestSettings runs servers with settings of their own and looks for what each changes, from
// outside. Those that do not stand in each other's way share a server. A new setting needs a case
// here.
func TestSettings(t *testing.T) {
	suite.Long(t)
	servers := map[string][]setting{
		"doors": doorSettings(t), "tables": tableSettings(t), "limits": limitSettings(), "flush": flushSettings(), "retention": retentionSettings(),
		"memory": memorySettings(), "queries": querySettings(), "bbolt": bboltSettings(), "groups": groupSettings(t), "join": joinSettings(t), "tls": tlsSettings(t),
		"kafka": append(kafkaSettings(), setting{"server.public", strconv.Quote(publicDir(t)), servesApplication}), "sessions": sessionSettings(),
		"sign-up": signupSettings(),
		"password": {
			{"auth.root_password", `"secret"`, openTable},
			{"limits.address_live_queries", "1", func(s *served) { s.refusesStream("", "too many live queries") }},
			{"limits.address_requests", "20", func(s *served) {
				s.until("the address sends too much", func() bool { return strings.Contains(s.body(http.MethodGet, "/health", ""), "may have 20 a second") })
			}},
		},
		"password file": {
			{"auth.root_password_file", strconv.Quote(secretFile(t)), openTable},
			{"limits.address_connections", "1", func(s *served) { s.refusesStream("", "too many connections") }},
		},
		"small": {{"limits.memory", `"512MiB"`, func(s *served) {
			s.want(s.statement(`SELECT length(string_agg(repeat('x', 1000), '')) FROM range(300000)`), "out_of_memory")
		}}},
		"late":      lateStartSettings(t, "server.max_clock_jump", "0"),
		"confirmed": lateStartSettings(t, "server.confirm_date", strconv.Quote(time.Now().Format(time.DateOnly))),
		"crowd": {
			{"limits.address_total_connections", "1", func(s *served) {
				s.sql(`CREATE TABLE t (id BIGINT PRIMARY KEY)`)
				s.refusesStream("", "too many connections: an address")
			}},
			{"limits.address_total_requests", "20", func(s *served) {
				s.until("the address sends too much", func() bool {
					return strings.Contains(s.body(http.MethodGet, "/health", ""), "an address may have 20 a second")
				})
			}},
		},
		"budget": {
			{"server.data", strconv.Quote(fixture.Unpack(t, "fatal-entry")), nil},
			{"storage.budget_from", `["1:8"]`, func(s *served) { s.want(s.cell(`SELECT n FROM t`), "20000000") }},
			{"limits.expression_steps", "100000", func(s *served) {
				s.want(s.statement(`UPDATE t SET n = strlen(repeat(body, 100000)) WHERE id = 1`), `"code":"too_expensive"`)
			}},
		},
		"statement": { // a server of its own: on a busy machine any statement can exceed this limit
			{"limits.statement", `"1500ms"`, func(s *served) {
				s.want(s.statement(`SELECT count(*) FROM range(1000000000000) AS r(i) WHERE i % 7 = 3`), `"code":"timeout"`)
			}},
		},
		"transactions": transactionSettings(), "idle": idleSettings(), "expiry": expirySettings(t), "backlog": backlogSettings(t),

		"init": initSettings(t), "read replica": readReplicaSettings(t),
		"patience": append(patienceSettings(), diskSettings(t)...),
	}
	shown := map[string]bool{}
	for _, c := range append(redisSettings("", nil), s3Settings(nil)...) { // TestRedisSettings and TestS3 run them
		shown[c.name] = c.check != nil
	}
	for _, settings := range servers {
		for _, c := range settings {
			shown[c.name] = shown[c.name] || c.check != nil
		}
	}
	for _, k := range config.Keys() {
		if !shown[k.Name] {
			t.Errorf("no case shows what %s changes", k.Name)
		}
	}
	for name, settings := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkSettings(t, settings)
		})
	}
}

// TestRedisSettings is the part of TestSettings that needs redis-server.
func TestRedisSettings(t *testing.T) {
	suite.Needs(t, "redis-server")
	t.Parallel()
	server := redistest.Start(t, redistest.Durable...)
	checkSettings(t, redisSettings(server.URL(), server))
}

// checkSettings starts a server with the settings and runs their checks in order.
func checkSettings(t *testing.T, settings []setting) {
	t.Helper()
	s := startWith(t, settings)
	for _, c := range settings {
		if c.check == nil {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			s.t = t
			c.check(s)
		})
	}
	s.t = t
	s.stop()
}

// startWith serves by a configuration file with the settings.
func startWith(t *testing.T, settings []setting) *served {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "kalam.toml")
	values := map[string]string{"server.data": strconv.Quote(filepath.Join(dir, "data")), "server.http": `"127.0.0.1:0"`, "server.kafka": `""`, "server.postgres": `""`}
	values["s3.metadata_lookup"] = "false"
	values["storage.small_table_rows"] = "0" // scans check the data files
	for _, c := range settings {
		values[c.name] = c.value
	}
	var text strings.Builder
	for name, value := range values {
		fmt.Fprintf(&text, "%s = %s\n", name, value)
	}
	if err := os.WriteFile(file, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := config.Load(config.Sources{File: file})
	if err != nil {
		t.Fatal(err)
	}
	return start(t, c)
}

func doorSettings(t *testing.T) []setting {
	data, address, profiler := filepath.Join(t.TempDir(), "elsewhere"), fixture.FreeAddress(t), fixture.FreeAddress(t)
	return []setting{
		{"server.data", strconv.Quote(data), func(s *served) {
			if _, err := os.Stat(filepath.Join(data, "segments")); err != nil {
				s.t.Error(err)
			}
		}},
		{"server.http", strconv.Quote(address), func(s *served) { s.want(s.url, address) }},
		{"server.kafka", `""`, func(s *served) { s.want(s.kafka, "off") }},
		{"server.postgres", `"127.0.0.1:0"`, func(s *served) { s.want(s.output.String(), " postgres=127.0.0.1:") }},
		{"server.advertise", `"db.example"`, func(s *served) { s.want(s.body(http.MethodGet, "/v1/cluster", ""), `"http":"db.example:`) }},
		{"server.insecure", "true", func(s *served) { s.want(s.body(http.MethodGet, "/health", "", "Host", "db.example"), `"ok"`) }},
		{"server.cors_origins", `["https://app.example"]`, func(s *served) {
			header, _ := s.ask(http.MethodGet, "/health", "", "Origin", "https://app.example")
			s.want(header.Get("Access-Control-Allow-Origin"), "https://app.example")
		}},
		{"server.trusted_proxies", `["127.0.0.1"]`, func(s *served) {
			s.body(http.MethodGet, "/health", "", "X-Forwarded-For", "198.51.100.1")
			s.until("the log names the client", func() bool { return strings.Contains(s.output.String(), `"remote":"198.51.100.1"`) })
		}},
		{"server.proxy_headers", `"x-forwarded"`, func(s *served) {
			s.body(http.MethodGet, "/health", "", "X-Forwarded-For", "198.51.100.2", "Forwarded", "for=203.0.113.9")
			s.until("the log names the client", func() bool { return strings.Contains(s.output.String(), `"remote":"198.51.100.2"`) })
		}},
		{"server.pprof", strconv.Quote(profiler), func(s *served) {
			beside := *s
			beside.url = "http://" + profiler
			s.want(beside.body(http.MethodGet, "/debug/pprof/", ""), "goroutine")
		}},
		{"cluster.node_id", "7", func(s *served) { s.want(s.body(http.MethodGet, "/v1/cluster", ""), `"node":7`) }},
		{"log.level", `"debug"`, func(s *served) {
			s.until("the log has a line for debugging", func() bool { return strings.Contains(s.output.String(), `"level":"DEBUG"`) })
		}},
		{"log.slow_statement", `"1ns"`, func(s *served) {
			s.sql(`SELECT 'a value' AS logged`)
			s.until("the statement is logged", func() bool { return strings.Contains(s.output.String(), "SELECT $1 AS logged") })
		}},
		{"log.format", `"json"`, func(s *served) { s.want(s.output.String(), `{"time":`) }},
		{"session_cache.max_registrations_per_session", "3", func(s *served) {
			s.await(`SELECT capacity FROM system.caches WHERE cache = 'sessions'`, "3")
		}},
		{"session_cache.ttl_seconds", "1", func(s *served) {
			s.sql(`CREATE TABLE t (id BIGINT PRIMARY KEY)`)
			s.statement(`SELECT * FROM t`) // on a connection that stays
			s.await(`SELECT evicted_idle > 0 FROM system.caches WHERE cache = 'sessions'`, "true")
		}},
		{"query_cache.max_plans", "5", func(s *served) { s.await(`SELECT capacity FROM system.caches WHERE cache = 'plans'`, "5") }},
	}
}

// openTable shows that root has a password, and makes a table that everybody may watch.
func openTable(s *served) {
	signsIn(s)
	s.body(http.MethodPost, "/v1/sql", `{"sql": "CREATE ROLE anonymous; CREATE TABLE t (id BIGINT PRIMARY KEY); GRANT SUBSCRIBE ON t TO anonymous"}`,
		"Authorization", basic("root", "secret"))
}

// signsIn shows that root has the password secret, and that nobody gets in without one.
func signsIn(s *served) {
	s.want(s.statement(`SELECT 1`), "unauthorized")
	s.want(s.body(http.MethodGet, "/v1/auth/me", "", "Authorization", basic("root", "secret")), `"superuser":true`)
}

func secretFile(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(path, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func tableSettings(*testing.T) []setting {
	return []setting{
		{"storage.default_partitions", "2", func(s *served) {
			s.sql(`CREATE TABLE t (id TEXT PRIMARY KEY, body TEXT)`)
			s.await(`SELECT partitions FROM system.tables WHERE name = 't'`, "2")
		}},
		{"limits.user_live_queries", "1", func(s *served) {
			s.sql(`CREATE USER ann PASSWORD 'secret'; GRANT SUBSCRIBE ON t TO ann`)
			s.refusesStream("ann", "too many live queries")
		}},
		{"storage.segment_bytes", `"1MiB"`, func(s *served) {
			for i := range 4 {
				s.sql(fmt.Sprintf(`INSERT INTO t SELECT 'k%d-' || i, repeat('x', 1000) FROM range(1000) AS r(i)`, i))
			}
			if n := countFiles(s, `/segments/1000/.*\.log$`); n < 4 {
				s.t.Errorf("4 MB in 2 partitions are in %d segments", n)
			}
		}},
		{"storage.cache", `"5MiB"`, func(s *served) {
			var size int
			for _, raw := range textsOf(s, `/state/OPTIONS-`) {
				if m := regexp.MustCompile(`(?m)^\s*cache_size=(\d+)`).FindStringSubmatch(raw); m != nil {
					size, _ = strconv.Atoi(m[1])
				}
			}
			if size == 0 || size >= 64<<20 { // the rest is for memtables
				s.t.Errorf("Pebble has %d bytes for blocks", size)
			}
		}},
		{"sharding.default_strategy", `"hash"`, func(s *served) {
			s.sql(`FLUSH TABLE t`)
			s.await(`SELECT DISTINCT strategy FROM system.data_files`, "hash")
		}},
		{"sharding.hash_shards", "3", func(s *served) { s.await(`SELECT DISTINCT shard FROM system.data_files`, "shard-0000..shard-0002") }},
		{"limits.idempotency_max", "3", func(s *served) {
			for i := range 5 {
				s.sql(`SELECT 1; INSERT INTO t (id) VALUES ('`+strconv.Itoa(i)+`')`, "--idempotency-key", strconv.Itoa(i))
			}
			s.want(s.body(http.MethodGet, "/metrics", ""), "kalam_materializer_idempotency_keys 3\n")
		}},
		{"storage.keep_hidden_key", "true", func(s *served) {
			s.sql(`CREATE TABLE mail (id INT, due TIMESTAMPTZ); ALTER TABLE mail ADD PRIMARY KEY (id);
				CREATE QUEUE outbox AS SELECT id FROM mail WHERE due <= now(); ALTER TABLE mail DROP CONSTRAINT mail_pkey;
				INSERT INTO mail VALUES (1, '2020-01-01'), (1, '2020-01-01')`)
			s.await(`SELECT count(*) FROM outbox`, "2")
		}},
		{"storage.undrop_period", `"0s"`, func(s *served) {
			s.wantAnswer(`CREATE TABLE final (n INT); DROP TABLE final; UNDROP TABLE final`, "unknown_table")
		}},
		{"storage.small_table_rows", "1", func(s *served) {
			s.sql(`CREATE TABLE small (n INT); INSERT INTO small VALUES (1)`)
			s.want(s.sql(`EXPLAIN SELECT * FROM small`), "if the table is small")
			s.want(s.sql(`INSERT INTO small VALUES (2); EXPLAIN SELECT * FROM small`), "DuckDB")
		}},
		{"limits.idempotency_age", `"1h"`, func(s *served) {
			header, _ := s.ask(http.MethodPost, "/v1/tables/default/t/rows", `{"id":"x"}`, "Idempotency-Key", "x")
			since, err := time.Parse(time.RFC3339, header.Get("Idempotency-Since"))
			if err != nil || time.Since(since) > 2*time.Hour {
				s.t.Errorf("keys are remembered since %s, %v", since, err)
			}
		}},
	}
}

// files calls f for each file of the data directory whose path matches.
func files(s *served, pattern string, f func(path string)) {
	s.t.Helper()
	err := filepath.WalkDir(s.cell(`SELECT place FROM system.storages WHERE name = 'log'`), func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && regexp.MustCompile(pattern).MatchString(path) {
			f(path)
		}
		return nil // files go while they are listed
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

func countFiles(s *served, pattern string) (n int) {
	s.t.Helper()
	files(s, pattern, func(string) { n++ })
	return n
}

func textsOf(s *served, pattern string) (texts []string) {
	s.t.Helper()
	files(s, pattern, func(path string) {
		if raw, err := os.ReadFile(path); err == nil {
			texts = append(texts, string(raw))
		}
	})
	return texts
}

func limitSettings() []setting {
	const rows = "/v1/tables/default/t/rows"
	return []setting{
		{"limits.body", `"2KiB"`, func(s *served) {
			s.sql(`CREATE TABLE t (id BIGINT PRIMARY KEY, body TEXT)`)
			s.want(s.statement("SELECT 1 --"+strings.Repeat("x", 2500)), "larger than 2048 bytes")
		}},
		{"limits.rows_body", `"5KiB"`, func(s *served) {
			s.want(s.body(http.MethodPost, rows, strings.Repeat(" ", 6000)+`{"id":1}`), "larger than 5120 bytes")
		}},
		{"limits.row", `"1KiB"`, func(s *served) {
			s.want(s.body(http.MethodPost, rows, `{"id":1,"body":"`+strings.Repeat("x", 1200)+`"}`), "larger than 1024 bytes")
		}},
		{"limits.result", `"3KiB"`, func(s *served) { s.want(s.statement(`SELECT repeat('x', 4000)`), "limits.result") }},
		{"limits.live_result", `"64KiB"`, func(s *served) {
			s.sql(`INSERT INTO t SELECT i, repeat('x', 500) || i FROM range(1000) AS r(i)`)
			s.want(s.body(http.MethodGet, "/v1/subscribe?poll=60&sql="+url.QueryEscape(`SELECT body, count(*) AS n FROM t GROUP BY body`), ""), "limits.live_result")
		}},
		{"limits.user_live_cpu", "2", delaysLiveJoins},
		{"limits.subscriber", `"64KiB"`, func(s *served) { s.fallsBehind(300) }},
		{"limits.user_requests", "3", func(s *served) {
			s.sql(`CREATE USER ann PASSWORD 'secret'; GRANT SUBSCRIBE ON t TO ann`)
			s.until("ann sends too much", func() bool {
				return strings.Contains(s.body(http.MethodGet, "/v1/auth/me", "", "Authorization", basic("ann", "secret")), "may have 3 a second")
			})
			s.sql(`ALTER USER ann SET (requests = 1000000)`)
		}},
		{"limits.user_connections", "1", func(s *served) { s.refusesStream("ann", "too many connections") }},
		{"limits.connections", "4", func(s *served) {
			for range 8 {
				if s.refusesConnection() {
					return
				}
			}
			s.t.Error("more than 8 connections are open")
		}},
	}
}

// refusesStream opens event streams, as a user or without one, until the server says why there are
// too many.
func (s *served) refusesStream(user, why string) {
	s.t.Helper()
	for range 3 {
		r, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.url+"/v1/subscribe?sql=SELECT+*+FROM+t", http.NoBody)
		if err != nil {
			s.t.Fatal(err)
		}
		if user != "" {
			r.SetBasicAuth(user, "secret")
		}
		reply, err := http.DefaultClient.Do(r)
		if err != nil {
			s.t.Fatal(err)
		}
		defer reply.Body.Close()
		if reply.StatusCode != http.StatusOK {
			text, _ := io.ReadAll(reply.Body)
			s.want(string(text), why)
			return
		}
	}
	s.t.Error("no stream is refused")
}

// fallsBehind opens a live query that takes no events, and writes so many KiB that it does not see.
func (s *served) fallsBehind(kib int) {
	s.t.Helper()
	conn, _, err := websocket.Dial(s.t.Context(), s.url+"/v1/ws", nil)
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.CloseNow()
	request := `{"type":"subscribe","id":"1","credit":2,"body":{"sql":"SELECT id, body FROM t WHERE id < 0"}}`
	if err := conn.Write(s.t.Context(), websocket.MessageText, []byte(request)); err != nil {
		s.t.Fatal(err)
	}
	for range 2 {
		if _, _, err := conn.Read(s.t.Context()); err != nil {
			s.t.Fatal(err)
		}
	}
	s.awaitMetric("kalam_subscribe_attached 1\n")
	for i := range kib / 100 {
		s.sql(fmt.Sprintf(`INSERT INTO t SELECT -1 - i - 100 * %d, repeat('x', 1000) FROM range(100) AS r(i)`, i))
	}
	s.awaitMetric("kalam_subscribe_attached 0\n") // it is to read the log by itself
}

// refusesConnection opens another connection, which stays until the end of the test.
func (s *served) refusesConnection() bool {
	s.t.Helper()
	transport := &http.Transport{}
	s.t.Cleanup(transport.CloseIdleConnections)
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.url+"/v1/cluster", http.NoBody)
	if err != nil {
		s.t.Fatal(err)
	}
	reply, err := (&http.Client{Transport: transport}).Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer reply.Body.Close()
	_, _ = io.Copy(io.Discard, reply.Body)
	return reply.StatusCode == http.StatusServiceUnavailable
}

func flushSettings() []setting {
	const flushed = `SELECT count(*) > 0 FROM system.data_files JOIN system.tables ON table_id = id WHERE name = `
	return []setting{
		{"flush.interval", `"0s"`, nil},
		{"flush.rows", "1000", func(s *served) {
			s.sql(`CREATE TABLE many (id BIGINT PRIMARY KEY); INSERT INTO many SELECT i FROM range(1000) AS r(i)`)
			s.await(flushed+`'many'`, "true")
		}},
		{"compaction.history", `"48h"`, func(s *served) {
			s.sql(`CREATE TABLE bounded (id BIGINT PRIMARY KEY)`)
			s.await(`SELECT definition->'options'->>'history' FROM system.tables WHERE name = 'bounded'`, "172800000000000")
		}},
		{"compaction.bandwidth", `"1B"`, func(s *served) {
			s.sql(`CREATE TABLE throttled (id INT PRIMARY KEY); INSERT INTO throttled FROM range(2000); FLUSH TABLE throttled`)
			s.await(flushed+`'throttled'`, "true")
			s.sql(`ALTER TABLE throttled ADD COLUMN n INT; COMPACT TABLE throttled`)
			s.await(`SELECT count(*) FROM system.jobs WHERE kind = 'compact' AND state = 'running' AND started < now() - INTERVAL '1 second'`, "1")
		}},
		{"lake.snapshot_age", `"4h"`, func(s *served) {
			s.sql(`CREATE TABLE published (id INT PRIMARY KEY); INSERT INTO published VALUES (1); FLUSH TABLE published`)
			s.await(flushed+`'published'`, "true")
			s.body(http.MethodGet, "/iceberg/v1/namespaces/default/tables/published", "")
			s.await(`SELECT expires > now() + INTERVAL '4 hours' FROM system.lake_snapshots`, "true")
		}},
		{"flush.bytes", `"1MiB"`, func(s *served) {
			s.sql(`CREATE TABLE large (id BIGINT PRIMARY KEY, body TEXT); INSERT INTO large SELECT i, repeat(md5(i::TEXT), 3000) FROM range(20) AS r(i)`)
			s.await(flushed+`'large'`, "true")
		}},
	}
}

// retentionSettings make all tables at once: what is awaited comes every few seconds.
func retentionSettings() []setting {
	const moved = `SELECT max(start_offset) > 0 FROM system.log_starts JOIN system.tables ON table_id = id WHERE name = `
	return []setting{
		{"storage.segment_bytes", `"1MiB"`, nil},
		{"flush.interval", `"1s"`, func(s *served) {
			s.sql(`CREATE TABLE one (id BIGINT PRIMARY KEY) WITH (retention = 'unlimited'); INSERT INTO one VALUES (1)`)
			s.sql(`CREATE TABLE old (id BIGINT PRIMARY KEY) WITH (partitions = 1, retention_bytes = 'unlimited'); INSERT INTO old VALUES (1)`)
			s.sql(`CREATE TABLE large (id BIGINT PRIMARY KEY, body TEXT) WITH (partitions = 1, retention = '1h')`)
			s.fill("large")
			s.await(`SELECT count(*) > 0 FROM system.data_files JOIN system.tables ON table_id = id WHERE name = 'one'`, "true")
		}},
		{"retention.age", `"2s"`, func(s *served) { s.await(moved+`'old'`, "true") }},
		{"retention.bytes", `"1MiB"`, func(s *served) {
			s.await(moved+`'large'`, "true")
			s.wentByBytes("large")
		}},
		{"audit.rows", "2", func(s *served) {
			round := 0
			s.until("the audit log has only the last two entries", func() bool {
				// On a busy machine audit.age can remove the entries before they are seen.
				if round == 0 || s.cell(`SELECT count(*) FROM system.audit_log`) == "0" {
					round++
					s.sql(fmt.Sprintf(`CREATE SCHEMA one%[1]d; CREATE SCHEMA two%[1]d; CREATE SCHEMA three%[1]d`, round))
				}
				return s.cell(`SELECT string_agg(object, ' ' ORDER BY id) FROM system.audit_log`) == fmt.Sprintf("two%[1]d three%[1]d", round)
			})
		}},
		{"audit.age", `"20s"`, func(s *served) { s.await(`SELECT count(*) FROM system.audit_log`, "0") }},
	}
}

// fill writes 3 MB to a table of id and body.
func (s *served) fill(table string) {
	s.t.Helper()
	for i := range 3 {
		s.sql(fmt.Sprintf(`INSERT INTO %s SELECT i + 1000 * %d, repeat(md5(i::TEXT), 32) FROM range(1000) AS r(i)`, table, i))
	}
}

// wentByBytes expects the start of a table's log to have moved before its retention of an hour was
// over.
func (s *served) wentByBytes(table string) {
	s.t.Helper()
	s.await(`SELECT max(updated - created) < INTERVAL 1 HOUR FROM system.log_starts JOIN system.tables ON table_id = id WHERE name = '`+table+`'`, "true")
}

func memorySettings() []setting {
	return []setting{
		{"limits.query_memory", `"64MiB"`, func(s *served) {
			s.want(s.statement(`SELECT length(string_agg(repeat('x', 1000), '')) FROM range(150000)`), "out_of_memory")
		}},
		{"limits.query_spill", `"1MiB"`, func(s *served) {
			s.want(s.statement(`SELECT count(*) FROM (SELECT md5(i::TEXT) AS m FROM range(1500000) AS r(i) ORDER BY m LIMIT 1400000)`), "out_of_memory")
		}},
		{"limits.subscriber", `"16MiB"`, nil},
		{"limits.subscribers", `"1MiB"`, func(s *served) {
			s.sql(`CREATE TABLE t (id BIGINT PRIMARY KEY, body TEXT)`)
			s.fallsBehind(3000)
		}},
	}
}

// hasThreads expects the process to have at least so many threads.
func (s *served) hasThreads(least int) {
	s.t.Helper()
	raw, err := os.ReadFile("/proc/self/status")
	if err != nil {
		s.t.Fatal(err)
	}
	if m := regexp.MustCompile(`Threads:\s+(\d+)`).FindSubmatch(raw); m == nil {
		s.t.Errorf("no threads in %s", raw)
	} else if n, _ := strconv.Atoi(string(m[1])); n < least {
		s.t.Errorf("%d threads, want %d", n, least)
	}
}

// delaysLiveJoins polls a join until it has waited ten times as long as it has occupied all cores. With
// the default limit, it would wait at most eight times as long.
func delaysLiveJoins(s *served) {
	s.sql(`CREATE TABLE polled (id BIGINT PRIMARY KEY); INSERT INTO polled VALUES (1)`)
	s.until("the join is delayed", func() bool {
		s.sql(`UPDATE polled SET id = id + 1`)
		s.want(s.body(http.MethodGet, "/v1/subscribe?poll=0&sql="+url.QueryEscape(`SELECT median(a.id) FROM polled a, polled b`), ""), "ready")
		metrics := s.body(http.MethodGet, "/metrics", "")
		seconds := func(name string) (n float64) {
			_, value, _ := strings.Cut(metrics, "\nkalam_subscribe_"+name+"_seconds_total ")
			fmt.Sscan(value, &n)
			return n
		}
		return seconds("rerun_delay") > 10*seconds("rerun")/float64(runtime.GOMAXPROCS(0))
	})
}

func querySettings() []setting {
	return []setting{
		{"limits.query_threads", "150", func(s *served) { s.hasThreads(150) }},
		{"limits.memory_per_query", `"16MiB"`, func(s *served) {
			s.want(s.statement(`SELECT length(string_agg(repeat('x', 1000), '')) FROM range(50000)`), "more memory than it may take: 16MiB")
		}},
		{"limits.threads_per_query", "300", func(s *served) {
			s.sql(`SELECT 1`)
			s.hasThreads(450) // those of a query's engine stay a while
		}},
	}
}

func bboltSettings() []setting {
	return []setting{
		{"storage.backend", `"bbolt"`, func(s *served) { s.await(`SELECT kind FROM system.storages WHERE name = 'state'`, "bbolt") }},
		{"storage.undo_bytes", `"1MiB"`, func(s *served) {
			const rows = 20_000 // more than wait in memory
			s.sql(`CREATE TABLE t (id BIGINT PRIMARY KEY, body TEXT)`)
			s.sql(fmt.Sprintf(`INSERT INTO t SELECT i, repeat('x', 100) FROM range(%d) AS r(i)`, rows))
			var b wire.Backup
			if err := json.Unmarshal([]byte(s.body(http.MethodPost, "/v1/backup", "")), &b); err != nil {
				s.t.Fatal(err)
			}
			// The limit applies when the store flushes, which it does in the background.
			round := 0
			s.until("the backup is given up", func() bool {
				round++
				s.sql(fmt.Sprintf(`INSERT INTO t SELECT i, repeat('y', 100) || %d FROM range(%d) AS r(i) ON CONFLICT (id) DO UPDATE SET body = excluded.body`, round, rows))
				return s.breaksOff("/v1/backup/" + b.ID + "/state")
			})
			s.want(s.body(http.MethodGet, "/v1/backup/"+b.ID, ""), "storage.undo_bytes")
		}},
	}
}

// breaksOff reports whether a request is refused or its reply is incomplete.
func (s *served) breaksOff(path string) bool {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.url+path, http.NoBody)
	if err != nil {
		s.t.Fatal(err)
	}
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		return true
	}
	defer reply.Body.Close()
	_, err = io.Copy(io.Discard, reply.Body)
	return err != nil || reply.StatusCode != http.StatusOK
}

func redisSettings(address string, server *redistest.Server) []setting {
	return []setting{
		{"storage.backend", `"redis"`, nil},
		{"storage.redis", strconv.Quote(address), func(s *served) { s.await(`SELECT kind FROM system.storages WHERE name = 'state'`, "redis") }},
		{"storage.redis_prefix", `"mine"`, func(s *served) { s.want(fmt.Sprint(server.Do("KEYS", "*")), "mine/1") }},
	}
}

func groupSettings(t *testing.T) []setting {
	known, listens := fixture.FreeAddress(t), fixture.FreeAddress(t)
	return []setting{
		{"cluster.peers", `["1=` + known + `"]`, func(s *served) { s.want(s.body(http.MethodGet, "/v1/cluster", ""), `"raft":"`+known) }},
		{"cluster.raft", strconv.Quote(listens), func(s *served) {
			conn, err := new(net.Dialer).DialContext(s.t.Context(), "tcp", listens)
			if err != nil {
				s.t.Fatal(err)
			}
			conn.Close()
		}},
		{"server.kafka", `"127.0.0.1:0"`, nil},
		{"cluster.rack", `"east"`, func(s *served) { s.want(fixture.Racks(s.t, s.kafka), "1=east") }},
		{"cluster.groups", "2", func(s *served) { s.want(s.body(http.MethodGet, "/v1/cluster", ""), `"group":2`) }},
		{"cluster.spread_tables", "true", func(s *served) {
			s.sql(`CREATE TABLE here (id INT PRIMARY KEY); CREATE TABLE there (id INT PRIMARY KEY)`)
			s.want(s.statement(`BEGIN; INSERT INTO here VALUES (1); INSERT INTO there VALUES (1); COMMIT`), `"code":"not_atomic"`)
		}},
		{"cluster.max_feature_version", "1", func(s *served) {
			s.want(s.cell(`SELECT value FROM system.cluster WHERE name = 'feature_version'`), "1")
		}},
	}
}

// joinSettings are those of a node that adds itself to another, which runs alone.
func joinSettings(t *testing.T) []setting {
	alone := testConfig(t.TempDir())
	alone.Cluster.Raft = fixture.FreeAddress(t)
	start(t, alone)
	return []setting{
		{"cluster.node_id", "2", nil},
		{"cluster.peers", `["1=` + alone.Cluster.Raft + `"]`, nil},
		{"cluster.raft", strconv.Quote(fixture.FreeAddress(t)), nil},
		{"cluster.join", "true", func(s *served) {
			s.until("both nodes vote", func() bool { return strings.Contains(s.body(http.MethodGet, "/v1/cluster", ""), `"role":"follower"`) })
		}},
	}
}

func patienceSettings() []setting {
	return []setting{
		{"limits.client_timeout", `"1500ms"`, func(s *served) { s.want(s.halfRequest(s.t.Context()), "sent nothing for 1.5s") }},
		{"limits.in_flight", "1", func(s *served) {
			for range 5 { // the statement may still be the first of the two
				if s.waitsForRequest() {
					return
				}
			}
			s.t.Error("statements do not wait for a request that is half sent")
		}},
		{"server.shutdown_timeout", `"300ms"`, func(s *served) {
			// With the default of 30 s no attempt can succeed. A busy machine only causes another one.
			s.until("a server stops within 20 s despite a request that never ends", func() bool {
				beside := startWith(s.t, []setting{{"server.shutdown_timeout", `"300ms"`, nil}})
				defer beside.holdRequest()()
				began := time.Now()
				beside.stop()
				return time.Since(began) < 20*time.Second
			})
		}},
	}
}

// waitsForRequest reports whether a statement waits until the server gives up a request that is
// half sent, after 1.5 seconds.
func (s *served) waitsForRequest() bool {
	s.t.Helper()
	began := time.Now()
	defer s.holdRequest()()
	if _, errs, code := command(s.t, "", "sql", "--url", s.url, "-c", `SELECT 1`); code != 0 {
		s.t.Log(errs) // on a busy machine the statement itself can exceed the client timeout
		return false
	}
	return time.Since(began) > time.Second
}

// holdRequest keeps the server at a request until release is called.
func (s *served) holdRequest() (release func()) {
	s.t.Helper()
	ctx, cancel := context.WithCancel(s.t.Context())
	var requests sync.WaitGroup
	requests.Go(func() {
		for ctx.Err() == nil { // again, should the server give it up before it is seen
			s.halfRequest(ctx)
		}
	})
	s.awaitMetric("kalam_http_requests_in_flight 2\n") // the other one asks for the metrics
	return func() {
		cancel()
		requests.Wait()
	}
}

// halfRequest sends a statement that never ends and returns what the server says about it.
func (s *served) halfRequest(ctx context.Context) string {
	out, in := io.Pipe()
	defer in.Close()
	// the client waits for its body to end
	defer context.AfterFunc(ctx, func() { in.CloseWithError(context.Cause(ctx)) })()
	go func() { _, _ = io.WriteString(in, `{"sql":`) }()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url+"/v1/sql", out)
	if err != nil {
		return err.Error()
	}
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer reply.Body.Close()
	raw, _ := io.ReadAll(reply.Body)
	return string(raw)
}

// diskSettings asks for more free space than the disk has: a new server has nowhere to write its
// name.
func diskSettings(t *testing.T) []setting {
	usage, err := vfs.Default.GetDiskUsage(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return []setting{{"limits.min_free", `"96MiB"`, func(s *served) {
		const most = 1 << 40 // that the setting takes; a larger disk has room for it
		if usage.TotalBytes >= most {
			return
		}
		c := testConfig(s.t.TempDir())
		c.Limits.MinFree = size.Bytes(usage.TotalBytes)
		if err := kalamProgram.Serve(s.t.Context(), c, io.Discard, nil); err == nil || !strings.Contains(err.Error(), "disk_full") {
			s.t.Errorf("err = %v", err)
		}
	}}}
}

// initSettings are those of a node that is founded by hand. On another directory it waits for that.
func initSettings(t *testing.T) []setting {
	data := t.TempDir()
	must(t, cluster.Init(data))
	return []setting{{"server.data", strconv.Quote(data), nil}, {"cluster.auto_init", "false", func(s *served) {
		c := testConfig(s.t.TempDir())
		c.Server.HTTP, c.Cluster.AutoInit = fixture.FreeAddress(s.t), false
		ctx, cancel := context.WithCancel(s.t.Context())
		printed := new(output)
		var serving sync.WaitGroup
		defer serving.Wait()
		defer cancel()
		serving.Go(func() { _ = kalamProgram.Serve(ctx, c, printed, nil) })
		s.until("/ready asks for kalam cluster init", func() bool {
			return isNotReady(ctx, c.Server.HTTP, "kalam cluster init")
		})
		if strings.Contains(printed.String(), "kalam ready ") {
			s.t.Errorf("the node has not waited\n%s", printed)
		}
	}}}
}

// isNotReady reports whether a server listens at address and fails /ready with the given reason.
func isNotReady(ctx context.Context, address, reason string) bool {
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/ready", http.NoBody)
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		return false
	}
	defer reply.Body.Close()
	body, _ := io.ReadAll(reply.Body)
	return reply.StatusCode == http.StatusServiceUnavailable && strings.Contains(string(body), reason)
}

// readReplicaSettings are those of a node that adds itself to another as a read replica.
func readReplicaSettings(t *testing.T) []setting {
	settings := slices.DeleteFunc(joinSettings(t), func(s setting) bool { return s.check != nil })
	return append(settings, setting{"cluster.join", "true", nil}, setting{"cluster.read_replica", "true", func(s *served) {
		s.want(s.cell(`SELECT state FROM system.nodes WHERE node_id = 2`), "running read replica")
	}})
}
