package integration

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
)

// A server reads most of a load into memory before a query asks for it. The query reads the rest.
func TestLoadsAreReadAhead(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql("CREATE TABLE t (k BIGINT PRIMARY KEY, v TEXT) WITH (partitions = 1)")
	for i := range 5 { // without a query that reads t
		s.sql(fmt.Sprintf("INSERT INTO t SELECT %d + i, 'row ' || i FROM range(10000) r(i)", i*10_000))
	}
	s.until("most changes are read ahead", func() bool {
		_, after, _ := strings.Cut(s.body(http.MethodGet, "/metrics", ""), `kalam_query_unflushed_changes_total{read="ahead"} `)
		digits, _, _ := strings.Cut(after, "\n")
		n, _ := strconv.ParseFloat(digits, 64)
		return n > 40_000
	})
	if got := s.cell("SELECT count(DISTINCT k) || ' ' || max(k) || ' ' || max(v) FROM t"); got != "50000 49999 row 9999" {
		t.Errorf("the query gives %s", got)
	}
}
