package pgdialect

import (
	"fmt"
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
