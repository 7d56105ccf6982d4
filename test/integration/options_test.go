package integration

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestTableOptions makes a table with each option of WITH (...) and looks for what it changes. The
// server tells which there are: a new one needs a case here.
func TestTableOptions(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := startWith(t, []setting{{"s3.metadata_lookup", "false", nil}, {"storage.segment_bytes", `"1MiB"`, nil}, {"server.kafka", `"127.0.0.1:0"`, nil}})
	const started = `SELECT max(start_offset) > 0 FROM system.log_starts JOIN system.tables ON table_id = id WHERE name = `
	cases := map[string]func(){
		"type": func() {
			s.sql(`CREATE TABLE log (line TEXT) WITH (type = 'stream'); INSERT INTO log VALUES ('a'), ('a')`)
			s.await(`SELECT count(*) FROM log`, "2")
		},
		"partitions": func() {
			s.sql(`CREATE TABLE three (id BIGINT PRIMARY KEY) WITH (partitions = 3)`)
			s.await(`SELECT partitions FROM system.tables WHERE name = 'three'`, "3")
		},
		"partition_by": func() {
			s.sql(`CREATE TABLE together (room TEXT, id BIGINT, PRIMARY KEY (room, id)) WITH (partition_by = 'room')`)
			s.sql(`INSERT INTO together SELECT 'lobby', i FROM range(50) AS r(i)`)
			if stats := s.sql(`SHOW STATS FOR TABLE together`, "--format", "csv"); !regexp.MustCompile(`(?m)^\d,50,`).MatchString(stats) {
				t.Errorf("rows of one room are in several partitions:\n%s", stats)
			}
		},
		"sharding": func() {
			s.sql(`CREATE TABLE spread (id BIGINT PRIMARY KEY) WITH (sharding = 'hash')`)
			s.sql(`INSERT INTO spread SELECT i FROM range(500) AS r(i)`)
			s.sql(`FLUSH TABLE spread`)
			s.await(`SELECT count(*) FROM system.data_files WHERE strategy = 'hash'`, "16")
			s.want(s.statement(`CREATE TABLE x (id BIGINT PRIMARY KEY) WITH (sharding = 'hsah')`), "alphabetic, hash, numeric")
		},
		"flush_rows": func() {
			s.sql(`CREATE TABLE soon (id BIGINT PRIMARY KEY) WITH (flush_rows = 3); INSERT INTO soon VALUES (1), (2), (3)`)
			s.await(`SELECT count(*) > 0 FROM system.data_files JOIN system.tables ON table_id = id WHERE name = 'soon'`, "true")
		},
		"history": func() { testHistory(s) },
		"storage": func() { testStorageDefinitions(s) },
		"iceberg": func() { // test/compat/lake reads the metadata with other engines
			s.want(s.statement(`CREATE TABLE x (id BIGINT PRIMARY KEY) WITH (iceberg = true)`), "that have the option storage")
		},
		"local_retention": func() {
			s.want(s.statement(`CREATE TABLE x (id INT PRIMARY KEY) WITH (local_retention = '1h')`), "is for event tables")
			s.sql(`CREATE TABLE cold (stream INT, version BIGINT, PRIMARY KEY (stream, version)) WITH (type = 'events', local_retention = '1ms');
				INSERT INTO cold (stream) VALUES (1), (1)`)
			s.evict("cold", 2)
		},
		"private_history": func() {
			s.sql(`CREATE TABLE moderated (id INT PRIMARY KEY) WITH (private_history = true); GRANT SELECT ON moderated TO public`)
			s.want(s.statement(executeAs("ann", `FROM CHANGES(moderated)`)), "permission denied for the history")
		},
		"dead_letters": func() {
			s.sql(`CREATE TABLE letters (id BIGINT PRIMARY KEY) WITH (dead_letters = true)`)
			c, err := kgo.NewClient(kgo.SeedBrokers(s.kafka))
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "letters", Value: []byte("hello")}).FirstErr(); err != nil {
				t.Error(err)
			}
			s.await(`SELECT decode(value) FROM kafka."default.letters.dead_letters"`, "hello")
		},
		"ttl":       func() { s.await(`SELECT count(*) FROM news`, "0") },
		"retention": func() { s.await(started+`'brief'`, "true") },
		"retention_bytes": func() {
			s.await(started+`'bounded'`, "true")
			s.wentByBytes("bounded")
		},
	}
	// These take a few seconds each, and come beside the others.
	s.sql(`CREATE TABLE news (line TEXT) WITH (type = 'stream', ttl = '1s'); INSERT INTO news VALUES ('old')`)
	s.sql(`CREATE TABLE brief (id BIGINT PRIMARY KEY) WITH (retention = '1s'); INSERT INTO brief VALUES (1)`)
	s.sql(`CREATE TABLE bounded (id BIGINT PRIMARY KEY, body TEXT) WITH (partitions = 1, retention = '1h', retention_bytes = '1MiB')`)
	s.fill("bounded")
	s.sql(`FLUSH TABLE news; FLUSH TABLE brief; FLUSH TABLE bounded`)
	var refused wire.ErrorReply
	if err := json.Unmarshal([]byte(s.statement(`CREATE TABLE x (id BIGINT PRIMARY KEY) WITH (nonsense = 1)`)), &refused); err != nil {
		t.Fatal(err)
	}
	options := regexp.MustCompile(`\w+`).FindAllString(strings.TrimPrefix(refused.Error.Hint, "the options are "), -1)
	for _, option := range options {
		if check := cases[option]; check != nil {
			check()
		} else if option != "and" {
			t.Errorf("no case shows what the option %s changes", option)
		}
	}
	if len(options) < len(cases) {
		t.Errorf("the server tells of %q", options)
	}
	s.stop()
}
