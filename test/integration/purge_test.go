package integration

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// purgeRows completes a purge of t, and returns the query in its warning, if there is one.
func purgeRows(s *served, where string) (query string) {
	s.t.Helper()
	reply := s.statement(`PURGE FROM t WHERE ` + where)
	s.await(`SELECT count(*) FROM system.purges`, "0")
	if m := regexp.MustCompile(`run: (SELECT .*?'\))"`).FindStringSubmatch(reply); m != nil {
		must(s.t, json.Unmarshal([]byte(`"`+m[1]+`"`), &query))
	}
	return query
}

func TestPurgeWarnsOfOtherKeys(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY, n INT) WITH (partitions = 4); INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)`)
	for id := range 3 {
		s.sql(fmt.Sprint(`UPDATE t SET id = id + 10 WHERE id = `, id+1))
	}
	s.sql(`UPDATE t SET n = 9 WHERE id = 11`)
	s.wantAnswer(`SELECT id FROM (`+purgeRows(s, `n = 9`)+`)`, `[[1]]`)   // from the log
	s.wantAnswer(`SELECT id FROM (`+purgeRows(s, `id = 2`)+`)`, `[[12]]`) // from files
	if query := purgeRows(s, `n IN (1, 3)`); query != "" {
		t.Errorf("all keys were purged, but the warning suggests %s", query)
	}
	s.wantAnswer(`SELECT id FROM CHANGES(t)`, `[[12]]`)
}

func TestPurgeAndLaggingReaders(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY) WITH (partitions = 1); INSERT INTO t VALUES (1), (2); CREATE MATERIALIZED VIEW v AS SELECT id FROM t`)
	positions := map[string]string{}
	for _, query := range []string{`SELECT id FROM t`, `SELECT id FROM v`} {
		_, positions[query] = s.poll(query, "")
	}
	purgeRows(s, `id = 1`)
	for query, position := range positions {
		events, _ := s.poll(query, position)
		s.want(fmt.Sprint(regexp.MustCompile(`"id":\d|"reset"`).FindAllString(events, -1)), `["reset" "id":2]`)
	}
	s.script("Fetch v12 Topic=t FetchOffset=2 -> Offsets=[] HighWatermark=3\nFetch v12 Topic=t FetchOffset=0 -> Offsets=[1]")

	const commit, warning = "OffsetCommit v8 Group=g Generation=-1 Topic=default.t Offset=%d", "Kafka consumers"
	s.sql(`INSERT INTO t VALUES (3), (4); DELETE FROM t WHERE id = 3; DELETE FROM t WHERE id = 4`)
	s.script(commit, 6) // between the two deletions
	for id, want := range map[int]bool{2: true, 3: false, 4: true} {
		if reply := s.statement(fmt.Sprint(`PURGE FROM t WHERE id = `, id)); strings.Contains(reply, warning) != want {
			t.Errorf("row %d: %s", id, reply)
		}
		s.await(`SELECT count(*) FROM system.purges`, "0")
	}
}

func TestPurgeWithoutMatches(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE t (id INT PRIMARY KEY); CREATE MATERIALIZED VIEW v AS SELECT id FROM t`)
	const history = `SELECT count(*) FROM CHANGES(v)`
	for range 2 { // the second time, a completed purge has left gaps
		_, position := s.poll(`SELECT id FROM t`, "")
		s.sql(`INSERT INTO t VALUES (1)`)
		s.await(history, "1")
		s.sql(`DELETE FROM t WHERE id = 1`)
		s.await(history, "2")
		purgeRows(s, `id = 99`)
		s.wantAnswer(history, `[[2]]`)
		s.wantAnswer(`SELECT count(*) FROM CHANGES(t, since => $1)`, `[[2]]`, position)
		purgeRows(s, `id = 1`)
		s.wantAnswer(history, `[[0]]`)
	}

	// The second purge matches nothing, but has to finish the first, so it also waits for the queue.
	s.sql(`CREATE QUEUE q AS SELECT id FROM t; INSERT INTO t VALUES (1)`)
	s.await(`SELECT count(*) FROM q`, "1")
	for range 2 {
		job := s.cell(`PURGE FROM t WHERE id = 1`)
		s.await(`SELECT count(*) FROM system.jobs WHERE error LIKE 'queue%' AND id = '`+job+`'`, "1")
		s.sql(`KILL JOB '` + job + `'`)
	}
}
