package parse

import "testing"

func keyOf(t *testing.T, sql string) string {
	t.Helper()
	pieces, err := Split(sql)
	if err != nil || len(pieces) != 1 {
		t.Fatalf("%s: %d pieces, %v", sql, len(pieces), err)
	}
	n, ok := pieces[0].Normalize()
	if !ok {
		return ""
	}
	if len(n.Bounds)%2 != 0 {
		t.Errorf("%s: bounds %v", sql, n.Bounds)
	}
	return n.Key
}

// TestNormalize checks that the queries in same share a plan, and that those in other do not share
// it.
func TestNormalize(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ same, other []string }{
		{
			same: []string{
				"SELECT a FROM t WHERE b = 1 AND c='x' LIMIT 10", "select a from t where b=22 and c = 'it''s' limit 5",
				"SELECT  A -- first\n FROM T /* t */ WHERE b = 0 AND c = '' LIMIT 1", "SELECT a FROM t WHERE b = 1 AND c = e'x' LIMIT 10",
			},
			other: []string{
				"SELECT a FROM t WHERE b = 1 AND c = 'x'", "SELECT a FROM t WHERE b = 1.5 AND c = 'x' LIMIT 10",
				"SELECT a FROM t WHERE b = '1' AND c = 'x' LIMIT 10", "SELECT a FROM t WHERE b = $1 AND c = 'x' LIMIT 10",
				"SELECT a FROM t WHERE b = ? AND c = 'x' LIMIT 10",
				"SELECT a FROM t WHERE b = 1 AND c = $$x$$ LIMIT 10", `SELECT "A" FROM t WHERE b = 1 AND c = 'x' LIMIT 10`,
				"SELECT a FROM t WHERE b = 1 AND c = 'x' LIMIT 10 OFFSET 1", "SELECT a FROM t WHERE b = 1 AND c = 'x' ORDER BY a LIMIT 10",
			},
		},
		{
			same:  []string{"SELECT a, b FROM t ORDER BY a, 2", "select a,b from t order by a,2"},
			other: []string{"SELECT a, b FROM t ORDER BY a, 1", "SELECT a, b FROM t ORDER BY a", "SELECT a, b FROM t ORDER BY a DESC, 2", "SELECT a, b FROM t GROUP BY a, 2"},
		},
		{
			same:  []string{"SELECT a FROM t GROUP BY a, f(1) HAVING sum(b) > 1, 2", "SELECT a FROM t GROUP BY a, f(3) HAVING sum(b) > 4, 5"},
			other: []string{"SELECT a FROM t GROUP BY a, 1 HAVING sum(b) > 1, 2"},
		},
		{
			same: []string{"SELECT a FROM t WHERE b = '2024-01-31'", "SELECT a FROM t WHERE b = 'x'", "SELECT a FROM t WHERE b = '1/2/24'"},
		},
		{
			same:  []string{"SELECT x'61', a <> 5, b=-1", "SELECT x'62', a<>6, b = - 2"},
			other: []string{"SELECT x '61', a <> 5, b = -1", "SELECT x'61', a < > 5, b = -1"},
		},
	} {
		key := keyOf(t, c.same[0])
		if key == "" {
			t.Errorf("%s has no normal form", c.same[0])
		}
		for _, s := range c.same[1:] {
			if got := keyOf(t, s); got != key {
				t.Errorf("%s\n  gives %s\n  want  %s", s, got, key)
			}
		}
		for _, s := range c.other {
			if keyOf(t, s) == key {
				t.Errorf("%s shares the plan of %s", s, c.same[0])
			}
		}
	}
	for _, s := range []string{"INSERT INTO t VALUES (1)", "UPDATE t SET a = 1", "WITH x AS (SELECT 1 AS a) UPDATE t SET a = 1 FROM x", "SHOW TABLES", "SELECT 'a' 'b'"} {
		if key := keyOf(t, s); key != "" {
			t.Errorf("%s has the normal form %s", s, key)
		}
	}
}
