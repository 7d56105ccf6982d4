package policy

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
)

// withDeletedComment returns a server on which ann has all privileges except HISTORY.
func withDeletedComment(t *testing.T) *world {
	w := &world{node: startNode(t), token: token("")}
	w.useNewSchema("s")
	w.past = w.admin(`CREATE TABLE t (id INT PRIMARY KEY, body TEXT) WITH (partitions = 1); GRANT ALL ON SCHEMA s TO editor;
		CREATE MATERIALIZED VIEW m WITH (partitions = 1) AS SELECT * FROM t; CREATE VIEW v AS SELECT * FROM m;
		INSERT INTO t VALUES (1, '` + hiddenMark + `'), (2, '2'); TABLE m`).Position
	w.admin("FLUSH TABLE t")
	w.awaitJobs()
	// A first load after the deletion would flush a second file, and DuckDB would then have no statistics.
	w.request("", http.MethodGet, "/iceberg/v1/namespaces/s/tables/t", "")
	w.admin("DELETE FROM t WHERE id = 1; TABLE m")
	return w
}

// pollFrom returns the events of a live query up to one with the text last, or its refusal.
func (w *world) pollFrom(sql, from, last string) (events, position string) {
	for range 10 {
		status, body := w.request(w.token, http.MethodPost, "/v1/subscribe", w.body(sql, map[string]any{"poll": 1, "from": from}))
		var reply wire.PollReply
		must(w.t, json.Unmarshal(body, &reply))
		events, from = events+string(body), reply.Position
		if status != http.StatusOK || regexp.MustCompile(last).MatchString(events) {
			return events, from
		}
	}
	w.t.Fatalf("%s: no %s in %s", sql, last, events)
	return "", ""
}

// pathsToThePast returns a function for each way to the deleted row. It reports whether ann got it.
func (w *world) pathsToThePast() map[string]func() bool {
	paths := map[string]func() bool{}
	for _, source := range []string{"CHANGES(t)", "CHANGES(m)", "t AS OF POSITION '@'", "m AS OF POSITION '@'", "v AS OF POSITION '@'", "own.v"} {
		paths[source] = func() bool { return strings.Contains(w.statements("SELECT body FROM "+source, false), hiddenMark) }
	}
	for _, sql := range []string{"SELECT * FROM t", "SELECT * FROM m", "SELECT max(body) AS b FROM t", "SELECT * FROM t ORDER BY id LIMIT 1"} {
		starts := []string{w.past}
		if sql == "SELECT * FROM t" {
			starts = append(starts, "earliest", "offset:0", "2020-01-01T00:00:00Z")
		}
		for _, from := range starts {
			paths[sql+" from "+from] = func() bool {
				events, _ := w.pollFrom(sql, from, hiddenMark+`|"reset".*"ready"`)
				return strings.Contains(events, hiddenMark)
			}
		}
	}
	for sql, trace := range map[string]string{
		"EXPLAIN ANALYZE SELECT cume_dist() OVER () FROM t WHERE body = '" + hiddenMark + "'": "read parquet",
		"SELECT length(bitstring_agg(id)) FROM t":                                             "[[2]]", // the range of the stored keys
	} {
		paths[sql] = func() bool { return strings.Contains(w.statements(sql, false), trace) }
	}
	for _, topic := range []string{"t", "t.changes", "m"} {
		paths["topic "+topic] = func() bool { return strings.Contains(w.fetch(topic), hiddenMark) }
	}
	const table = "/iceberg/v1/namespaces/s/tables/t"
	_, loaded := w.request("", http.MethodGet, table, "")
	for _, path := range []string{table, regexp.MustCompile(`/iceberg/files/[^"]+\.json`).FindString(string(loaded))} {
		paths[path] = func() bool {
			status, _ := w.request(w.token, http.MethodGet, path, "")
			return status == http.StatusOK
		}
	}
	return paths
}

func TestPrivateHistory(t *testing.T) {
	t.Parallel()
	w := withDeletedComment(t)
	w.check("CREATE VIEW own.v AS SELECT body FROM CHANGES(t)", "[]")
	w.admin("CREATE VIEW published AS SELECT count(*) AS n FROM CHANGES(t)")
	paths := w.pathsToThePast()
	for i, sql := range []string{
		"SELECT 1", "ALTER TABLE t SET (private_history = true)",
		"GRANT HISTORY ON t, m, v TO editor", "REVOKE HISTORY ON t, m, v FROM editor",
		"GRANT HISTORY ON SCHEMA s TO editor", "REVOKE ALL ON SCHEMA s FROM editor; GRANT ALL ON SCHEMA s TO editor",
		"ALTER TABLE t RESET (private_history)",
	} {
		w.admin(sql)
		for name, reads := range paths {
			if want := i%2 == 0; reads() != want {
				t.Errorf("after %s, %s shows the deleted row: %t", sql, name, !want)
			}
		}
		w.check("SELECT t.id, n FROM t, v, published WHERE t.body::INT > 0", "[[2 3]]")
		w.check("BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE t; COMMIT", "[]")
	}
}

func TestReconnectWithoutHistory(t *testing.T) {
	t.Parallel()
	w := withDeletedComment(t)
	w.admin("ALTER TABLE t SET (private_history = true)")
	const sql = "SELECT * FROM t WHERE id > 1"
	_, position := w.pollFrom(sql, "latest", "ready")
	for i, c := range []struct {
		missed string
		reset  bool
	}{
		{"SELECT 1", false},
		{"INSERT INTO t VALUES (3, '" + hiddenMark + "'); UPDATE t SET body = '' WHERE id = 3", true},
		{"SELECT 1", false},
		{"INSERT INTO t VALUES (0, ''); DELETE FROM t WHERE id = 0", true}, // regardless of the condition
	} {
		w.admin(fmt.Sprintf("%s; INSERT INTO t VALUES (%d, 'new%[2]d')", c.missed, 10+i))
		var events string
		events, position = w.pollFrom(sql, position, fmt.Sprint("new", 10+i))
		if strings.Contains(events, hiddenMark) || strings.Contains(events, `"reset"`) != c.reset || strings.Contains(events, `"error"`) {
			t.Errorf("after %s: %s", c.missed, events)
		}
	}
}
