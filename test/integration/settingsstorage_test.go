package integration

import (
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/materializer/storage/redis/redistest"
)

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
