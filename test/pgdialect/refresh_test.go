package pgdialect

import (
	"fmt"
	"strings"
	"sync"
	"testing"
)

// Each REFRESH succeeds and covers the earlier writes of its session, however it overlaps with others.
func TestConcurrentRefreshes(t *testing.T) {
	url := startKalam(t)
	must(t, connect(t, url).Exec(t.Context(), "CREATE TABLE t (id int PRIMARY KEY); CREATE MATERIALIZED VIEW v AS SELECT id, now() FROM t").Close())
	var group sync.WaitGroup
	for id := range 4 {
		c := connect(t, url)
		group.Go(func() {
			for _, sql := range []string{fmt.Sprintf("INSERT INTO t VALUES (%d)", id), "REFRESH MATERIALIZED VIEW v"} {
				if err := c.Exec(t.Context(), sql).Close(); err != nil {
					t.Error(err)
				}
			}
			if got, err := respond(t.Context(), c, fmt.Sprintf("SELECT count(*) FROM v WHERE id = %d", id), nil); !strings.Contains(got, "[[1]]") {
				t.Errorf("got %s, %v", got, err)
			}
		})
	}
	group.Wait()
}

// A view is built after the commit, so a write after its refresh would give it other rows than PostgreSQL's.
func TestWriteAfterRefresh(t *testing.T) {
	c := connect(t, startKalam(t))
	must(t, c.Exec(t.Context(), `CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1); CREATE VIEW p AS TABLE t;
		CREATE MATERIALIZED VIEW v AS SELECT id, now() FROM p`).Close())
	for _, sql := range []string{
		"BEGIN; INSERT INTO t VALUES (2); REFRESH MATERIALIZED VIEW v; DELETE FROM t; COMMIT",
		"BEGIN; CREATE MATERIALIZED VIEW b AS SELECT id, now() FROM t; UPDATE t SET id = 7; COMMIT",
		"DO $$BEGIN REFRESH MATERIALIZED VIEW v; TRUNCATE t; END$$",
	} {
		if err := c.Exec(t.Context(), sql).Close(); err == nil || !strings.Contains(err.Error(), "cannot change the sources") {
			t.Errorf("%s: got %v", sql, err)
		}
		if got, err := respond(t.Context(), c, "SELECT id FROM t FULL JOIN v USING (id)", nil); !strings.Contains(got, "[[1]]") {
			t.Errorf("%s: got %s, %v", sql, got, err)
		}
	}
}

func TestStackedRefreshes(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE TABLE t (id int PRIMARY KEY); CREATE MATERIALIZED VIEW a AS SELECT id, now() FROM t;
		CREATE MATERIALIZED VIEW b AS SELECT count(*) n, now() FROM a; CREATE MATERIALIZED VIEW c AS SELECT n, now() FROM b`, "[]")
	for i := 1; i <= 5; i++ {
		expect(t, c, fmt.Sprintf(`BEGIN; INSERT INTO t VALUES (%d);
			REFRESH MATERIALIZED VIEW a; REFRESH MATERIALIZED VIEW b; REFRESH MATERIALIZED VIEW c; COMMIT`, i), "[]")
		expect(t, c, "SELECT n FROM c", fmt.Sprintf("[[%d]]", i))
	}
}
