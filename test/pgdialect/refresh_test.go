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
