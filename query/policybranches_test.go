package query

import (
	"strconv"
	"strings"
	"testing"
)

func TestPolicyBranchesUseIndexes(t *testing.T) {
	t.Parallel()
	s := openShort(t)
	s.exec(`CREATE TABLE docs (id BIGINT PRIMARY KEY, org INT, owner TEXT);
		CREATE INDEX ON docs (org); CREATE INDEX ON docs (owner); CREATE INDEX ON docs (lower(owner));
		CREATE TABLE members (name TEXT, org INT, PRIMARY KEY (name, org)); INSERT INTO members VALUES ('ann', 2), ('ann', 4);
		INSERT INTO docs SELECT i, i // 20, CASE WHEN i IN (41, 500) THEN 'ann' ELSE 'bob' END FROM range(3000) r(i);
		CREATE POLICY member ON docs USING (org IN (SELECT org FROM members WHERE name = current_user_id()));
		CREATE POLICY kept ON docs AS RESTRICTIVE USING (id <> 99)`)
	rowsRead := func() int {
		n, err := strconv.Atoi(strings.TrimSpace(s.exec("SELECT coalesce(sum(rows_read), 0)::BIGINT FROM system.statement_statistics WHERE query LIKE 'SELECT%FROM docs%'").lines()))
		s.must(err)
		return n
	}
	for _, owner := range []string{"owner", "lower(owner)"} {
		s.exec("DROP POLICY IF EXISTS own ON docs; CREATE POLICY own ON docs USING (" + owner + " = current_user_id())")
		for _, c := range []struct {
			user, sql, want string
			read            int
		}{
			{"ann", "SELECT count(*) FROM docs", "40\n", 41},
			{"ann", "SELECT id FROM docs ORDER BY id DESC LIMIT 2", "500\n98\n", 64 + 41},
			{"ann", "SELECT count(*) FROM docs WHERE id > 97", "2\n", 1 + 64 + 41},
			{"ann", "SELECT id FROM docs WHERE id = 7", "", 1},
			{"ann", "BEGIN; INSERT INTO docs VALUES (-1, 9, 'ann'); SELECT count(*) FROM docs", "41\n", 42},
			{"bob", "SELECT id FROM docs ORDER BY id DESC LIMIT 2", "2999\n2998\n", 2},
		} {
			run, before := s.dialog(c.user), rowsRead()
			if got, read := run(c.sql), rowsRead()-before; got != c.want || read != c.read {
				t.Errorf("%s, %s: got %q from %d rows, want %q from %d", owner, c.sql, got, read, c.want, c.read)
			}
			run("ROLLBACK")
		}
	}
}
