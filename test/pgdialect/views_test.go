package pgdialect

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

// native runs statements in Kalam's dialect, and returns the members of the reply at a path, or the error.
func (s *triggered) native(sql, path string) string {
	var reply json.RawMessage
	if err := s.Call(s.t.Context(), http.MethodPost, "/v1/sql", "application/json", strings.NewReader(fmt.Sprintf(`{"sql": %q}`, sql)), nil, &reply); err != nil {
		return err.Error()
	}
	return gjson.GetBytes(reply, path).Raw
}

func (s *triggered) expect(sql, path, want string) {
	s.t.Helper()
	if got := s.native(sql, path); !strings.Contains(got, want) {
		s.t.Errorf("%s: got %s, want %s", sql, got, want)
	}
}

func TestViewTriggersThroughOtherInterfaces(t *testing.T) {
	s := startTriggered(t)
	s.expect(`CREATE VIEW v AS SELECT * FROM t; INSERT INTO t VALUES (1, 'a');
		CREATE TRIGGER f INSTEAD OF INSERT OR UPDATE ON v FOR EACH ROW EXECUTE FUNCTION f()`, "results.#", "3")
	s.expect("INSERT INTO v (v) VALUES ('b'), ('skip') RETURNING id", "results.0.rows", "[[98]]")
	s.expect("BEGIN; UPDATE default.v SET v = 'c'; COMMIT", "results.1.row_count", "1")
	s.expect("DELETE FROM v", "", "is a view")
	s.fired("Ia Ib Uc")

	s.postTwice("/v1/sql", `{"sql": "INSERT INTO v (v) VALUES ($1)", "params": ["d"]}`, "nothing", "")
	s.postTwice("/v1/tables/default/v/rows", `{"v": "e"}`, "error.code", `"unsupported"`)
	if _, err := s.conn.CopyFrom(t.Context(), strings.NewReader("f\n"), "COPY v (v) FROM STDIN"); pgtest.SQLState(err) != "0A000" {
		t.Errorf("COPY: %v", err)
	}
	s.fired("Id")

	for _, sql := range []string{"SHOW CREATE VIEW v", "SHOW CREATE ALL"} {
		s.expect(sql, "results.0.rows", `TRIGGER \"f\" INSTEAD OF INSERT OR UPDATE ON`)
	}
}

func TestSetSchemaInKalamsDialect(t *testing.T) {
	s := startTriggered(t)
	s.expect(`CREATE SCHEMA b; CREATE ROLE r; GRANT SELECT ON SCHEMA default TO r; INSERT INTO t VALUES (1, 'a'); FLUSH TABLE t;
		CREATE MATERIALIZED VIEW total AS SELECT count(*) AS n FROM t; CREATE QUEUE work AS SELECT id FROM t`, "results.#", "7")
	s.expect("ALTER TABLE default.t SET SCHEMA b", "results.0.warnings", "no longer apply to b.t")
	s.expect("ALTER MATERIALIZED VIEW total SET SCHEMA b; ALTER TABLE work SET SCHEMA b", "results.#", "2")
	s.postTwice("/v1/tables/b/t/rows", `{"v": "b"}`, "row_count", "1")
	s.fired("Ia Ib")
	s.expect("FLUSH TABLE b.t; SELECT count(*), max(n) FROM b.t, b.total", "results.1.rows", "[[2,2]]")
	s.expect("SHOW CREATE ALL", "results.0.rows", `DELETE OR UPDATE ON \"b\".\"t\"`)
	s.expect("ALTER TABLE b.t SET SCHEMA system", "", "system")
	s.expect("CREATE TOPIC news; ALTER TABLE kafka.news SET SCHEMA b", "", "cannot move")
	s.expect("ALTER TABLE b.t SET SCHEMA public; SELECT count(*) FROM t", "results.1.rows", "[[2]]")
}

func TestViewFollowsTheZoneOfItsReader(t *testing.T) {
	s := startTriggered(t)
	expect(t, s.conn, `CREATE TABLE e (at timestamptz); INSERT INTO e VALUES ('2024-03-31 20:00Z'); CREATE USER ann;
		SET timezone = 'Asia/Tokyo'; CREATE VIEW days AS SELECT at::date AS day FROM e; GRANT SELECT ON days TO ann`, "[]")
	s.expect("SELECT day FROM days", "results.0.rows", `[["2024-04-01"]]`) // Kalam's dialect has no zone of its own
	for zone, want := range map[string]string{"UTC": "2024-03-31", "Pacific/Auckland": "2024-04-01", "Europe/Paris": "2024-03-31"} {
		c := connect(t, urlOf(s.Server))
		expect(t, c, "SET timezone = '"+zone+"'; SET ROLE ann; TABLE days", "[["+want+"]]")
		expect(t, c, "TABLE e", "42P01")
		results, err := c.Exec(t.Context(), `RESET ROLE; BEGIN; DECLARE c CURSOR FOR SUBSCRIBE TO SELECT day FROM days;
			FETCH 1 FROM c WITH (timeout = '120s')`).ReadAll()
		must(t, err)
		if got := fmt.Sprintf("%s", results[3].Rows); !strings.Contains(got, want) {
			t.Errorf("a live query in %s: got %s, want %s", zone, got, want)
		}
	}
}
