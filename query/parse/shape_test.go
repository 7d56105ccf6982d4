package parse

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestShape(t *testing.T) {
	t.Parallel()
	seen := map[uint64]string{}
	for _, c := range []struct{ sql, similar, want string }{
		{"SELECT a /* ann */ FROM t\n WHERE b = 'x' AND c=-1.5", "select A from T where b=$1 and c = 7", "SELECT a FROM t WHERE b = $1 AND c=$2"},
		{`SELECT $2, E'a\'b', $q$c$q$, true, a IS NOT TRUE`, "SELECT 1, 2, 3, false, a IS NOT TRUE", "SELECT $2, $3, $4, $5, a IS NOT TRUE"},
		{"SELECT a - 1", "SELECT a -2", "SELECT a - $1"},
		{`SELECT "a"`, `SELECT  "a"`, `SELECT "a"`},
		{`SELECT "A"`, `select "A"`, `SELECT "A"`},
		{"SELECT a IN (1, -2, 3, b), ARRAY[1, 2]", "SELECT a IN ($1, $2, b), ARRAY[1, 2, 3]", "SELECT a IN ($1 /*, ... */, b), ARRAY[$2 /*, ... */]"},
		{"INSERT INTO t VALUES (1, f(2)), (3, NULL) RETURNING a", "INSERT INTO t VALUES (1, f(2)), (3, f(4)), (5, 6) RETURNING a", "INSERT INTO t VALUES ($1, f($2)) /*, ... */ RETURNING a"},
		{"FROM t ORDER BY 2 DESC, 1 LIMIT 5", "FROM t ORDER BY 2 DESC, 1 LIMIT 6", "FROM t ORDER BY 2 DESC, 1 LIMIT $1"},
		{"SELECT (a, b) > (1, 'x')", "SELECT (a, b) > (2, 'y')", "SELECT (a, b) > ($1, $2)"},
		{`ALTER USER ann PASSWORD "secret"`, "ALTER USER bob PASSWORD other", "ALTER USER ..."},
		{"EXPLAIN CREATE STORAGE s WITH (secret_key = k)", "EXPLAIN CREATE STORAGE t", "EXPLAIN CREATE STORAGE ..."},
		{"SET app.tenant TO acme", "SET app.tenant TO 'x'", "SET app.tenant TO ..."},
		{"RELEASE SAVEPOINT s1", "RELEASE SAVEPOINT s2", "RELEASE SAVEPOINT ..."},
	} {
		p, err := Split(c.sql + ";" + c.similar)
		if err != nil {
			t.Fatal(err)
		}
		id := p[0].ShapeID()
		if got := p[0].Shape(); got != c.want || id != p[1].ShapeID() || seen[id] != "" {
			t.Errorf("%s: shape %q, IDs %x and %x, same ID as %q", c.sql, got, id, p[1].ShapeID(), seen[id])
		}
		seen[id] = c.sql
	}
	p, _ := Split("SELECT " + strings.Repeat("ä, ", MaxShapeBytes))
	if got := p[0].Shape(); len(got) > MaxShapeBytes+4 || !utf8.ValidString(got) {
		t.Errorf("a long statement has the shape %q", got)
	}
}
