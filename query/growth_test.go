package query

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestLongLists: what a client may make long takes work that grows as its length does. Were each
// value compared with all others, this test would not end.
func TestLongLists(t *testing.T) {
	suite.Long(t)
	const n = 100_000
	s := openStack(t)
	s.exec("CREATE TABLE k (id INT PRIMARY KEY, v TEXT); INSERT INTO k SELECT i, 'v' || i FROM range(1000) r(i)")
	var list strings.Builder
	for i := range n {
		fmt.Fprintf(&list, "%d,", i*2)
	}
	in := "id IN (" + strings.TrimSuffix(list.String(), ",") + ")"
	for _, tt := range []struct{ sql, want string }{
		{"SELECT count(*) FROM k WHERE " + in, "500\n"},
		{"SELECT v FROM k WHERE id = 4 AND " + in, "v4\n"},
	} {
		if got := s.exec(tt.sql).lines(); got != tt.want {
			t.Errorf("%.60s: %q", tt.sql, got)
		}
	}
	short := in[:strings.Index(in, ",20000,")] + ")"
	for _, sql := range []string{"UPDATE k SET v = 'x' WHERE ", "DELETE FROM k WHERE "} {
		if got := s.exec(sql + short).summary.RowCount; got != 500 {
			t.Errorf("%s: %d rows", sql, got)
		}
	}
}
