package pgdialect

import (
	"fmt"
	"strings"
	"sync"
	"testing"
)

func TestReadersWaitForAReplacedView(t *testing.T) {
	url := startKalam(t)
	c := connect(t, url)
	expect(t, c, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT i, 1 FROM generate_series(1, 5000) i", "[]")
	expect(t, c, "CREATE MATERIALIZED VIEW copied AS SELECT id, n FROM t", "[]")
	expect(t, c, "CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n FROM copied", "[]")
	done := make(chan struct{})
	var readers sync.WaitGroup
	for _, sql := range []string{"SELECT count(*) FROM copied", "SELECT n FROM total"} {
		reader := connect(t, url)
		readers.Go(func() {
			for last := false; !last && !t.Failed(); {
				select {
				case <-done:
					last = true
				default:
				}
				expect(t, reader, sql, "[[5000]]")
			}
		})
	}
	for _, to := range []string{"text", "int"} {
		expect(t, c, fmt.Sprintf("ALTER TABLE t ALTER id TYPE %s USING id::%[1]s", to), "[]")
	}
	close(done)
	readers.Wait()
}

func TestKeyIsReplacedAfterAConversionUnderAView(t *testing.T) {
	c := connect(t, startKalam(t))
	for _, sql := range []string{
		"CREATE TABLE t (id int PRIMARY KEY, org int); INSERT INTO t VALUES (1, 2)",
		"CREATE MATERIALIZED VIEW v AS SELECT id, org FROM t",
		"ALTER TABLE t ALTER id TYPE text",
		"ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (org, id)",
		"INSERT INTO t VALUES ('1', 3)",
	} {
		expect(t, c, sql, "[]")
	}
	expect(t, c, "SELECT id, org FROM v ORDER BY org", "[[1 2] [1 3]]")
	results, err := c.Exec(t.Context(), "SHOW CREATE TABLE t").ReadAll()
	must(t, err)
	if got := fmt.Sprintf("%s", results[0].Rows); strings.Contains(got, "ADD CONSTRAINT") {
		t.Errorf("the primary key is only a constraint: %s", got)
	}
}
