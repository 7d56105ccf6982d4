package query

import (
	"fmt"
	"strings"
	"testing"
)

// TestViewsFollowRenames ends with two columns that have exchanged their names.
func TestViewsFollowRenames(t *testing.T) {
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT); CREATE TABLE u (a INT PRIMARY KEY, c INT);
		INSERT INTO t VALUES (1, 1, 7), (2, 1, 5), (3, 2, 6); INSERT INTO u VALUES (1, 10), (2, 20); CREATE VIEW plain AS SELECT id, a FROM t`)
	want := map[string]string{}
	for i, query := range []string{
		"SELECT a, sum(b) AS b FROM t GROUP BY a",
		"SELECT a, sum(b) AS b FROM t GROUP BY a HAVING b > 7",
		"SELECT * FROM t",
		"SELECT id, a, c, t._partition AS p FROM t JOIN u USING (a)",
		"SELECT x.a, y.b FROM t x JOIN t y ON x.a = y.id",
		"SELECT c FROM u WHERE EXISTS (SELECT 1 FROM t WHERE a = u.a AND b < c - 10)",
		"WITH w AS (SELECT (a), b FROM t ORDER BY b LIMIT 2) SELECT a + b AS n FROM w",
		"SELECT sum(a) AS n FROM plain",
	} {
		for kind, create := range []string{"VIEW %s", "MATERIALIZED VIEW %s", "MATERIALIZED VIEW %s WITH (refresh = '1 hour')"} {
			name := fmt.Sprintf("v%d_%d", i, kind)
			s.exec(fmt.Sprintf("CREATE "+create+" AS %s", name, query))
			want[name] = s.exec("FROM " + name + " ORDER BY ALL").print()
		}
	}
	s.exec(`ALTER TABLE t RENAME a TO c; ALTER VIEW plain RENAME TO other;
		BEGIN; ALTER TABLE t RENAME b TO a; ALTER TABLE t RENAME TO renamed; ALTER TABLE renamed RENAME c TO b; COMMIT`)
	for name, rows := range want {
		check := func(after string) {
			if got := s.exec(after + "; FROM " + name + " ORDER BY ALL").print(); got != rows {
				t.Errorf("%s after %s:\n%swant\n%s", name, after, got, rows)
			}
		}
		if strings.HasSuffix(name, "_2") {
			check("REFRESH MATERIALIZED VIEW " + name)
		}
		noun := "MATERIALIZED VIEW "
		if strings.HasSuffix(name, "_0") {
			noun = "VIEW "
		}
		create := s.exec("SHOW CREATE " + noun + name).rows[0]
		check(strings.Replace(create[len(create)-1], "CREATE", "CREATE OR REPLACE", 1))
	}
}
