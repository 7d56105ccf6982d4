package query

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/query/duck"
)

// viewText returns DuckDB's definition of the view that shows a table.
func (s *stack) viewText(table string) string {
	s.Helper()
	t, err := s.state.Catalog().Table("default", table)
	s.must(err)
	db := s.reads.DB()
	conn, err := db.Conn(as("root"))
	s.must(err)
	defer db.Release(conn)
	text, err := conn.Text(as("root"), "SELECT sql FROM duckdb_views() WHERE view_name = '"+duck.ViewName(t.ID)+"'")
	s.must(err)
	return text
}

// TestDeadRowsByPlace reads tables until their dead rows are asked for by file and row number, and
// compares with what was shown before.
func TestDeadRowsByPlace(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	f := s.withFlusher()
	// DuckDB's own name for a row's number must not be taken for it
	for _, column := range []string{"g", "file_row_number"} {
		s.exec(fmt.Sprintf("DROP TABLE IF EXISTS t; CREATE TABLE t (id INTEGER PRIMARY KEY, %s INTEGER, name TEXT)", column))
		for flush := range 3 {
			s.exec(fmt.Sprintf("INSERT INTO t SELECT i, i %% 7, 'name ' || i FROM range(%d, %d) r(i)", flush*2000, flush*2000+2000))
			s.flushTable(f, "t")
		}
		for _, change := range []string{"UPDATE t SET name = 'new' WHERE id BETWEEN 2000 AND 3999 AND id % 20 = 3", "DELETE FROM t WHERE id > 5990", "INSERT INTO t VALUES (9999, 1, 'x')"} {
			s.exec(change)
			queries := []string{
				"SELECT count(*), sum(id), count(DISTINCT name) FROM t", "SELECT count(*), min(id) FROM t WHERE id > 3500",
				fmt.Sprintf("SELECT %s, count(*) FROM t WHERE id < 4500 GROUP BY ALL ORDER BY ALL", column), "SELECT id FROM t WHERE id BETWEEN 3000 AND 3025 ORDER BY id",
			}
			var before []string
			for _, q := range queries {
				before = append(before, s.exec(q).lines())
			}
			for range 3 {
				for i, q := range queries {
					if got := s.exec(q).lines(); got != before[i] {
						t.Fatalf("%s; %s: first\n%s, then\n%s", change, q, before[i], got)
					}
				}
			}
		}
		if byPlace := strings.Contains(s.viewText("t"), "kalam_live((file_row_number"); byPlace != (column == "g") {
			t.Errorf("with a column %s: %s", column, s.viewText("t"))
		}
		if got, want := s.exec("SELECT count(*), sum(id) FROM t").lines(), fmt.Sprintf("5992 | %d\n", 5990*5991/2+9999); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
