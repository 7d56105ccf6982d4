package pgdialect

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

func TestAsOfAndChanges(t *testing.T) {
	c := connect(t, startKalam(t))
	run := func(sql string, params ...[]byte) string {
		r := c.ExecParams(t.Context(), sql, params, nil, nil, nil).Read()
		if r.Err != nil {
			t.Log(sql, r.Err)
			return pgtest.SQLState(r.Err)
		}
		return strings.Trim(fmt.Sprintf("%s", r.Rows), "[]")
	}
	run("SET TIME ZONE 'Asia/Tokyo'")
	run("CREATE TABLE t (id int PRIMARY KEY, n int)")
	run("INSERT INTO t VALUES (1, 7), (2, 9)")
	local := run("SELECT max(_timestamp)::timestamp, pg_sleep(0.01) FROM t")
	run("UPDATE t SET n = 20 WHERE id = 1")
	run("DELETE FROM t WHERE id = 2")
	for _, step := range [][2]string{
		{"SELECT sum(n / 2) FROM t AS OF TIMESTAMP $1", "7"},
		{"SELECT count(*) FROM public.t AS OF TIMESTAMP '" + local + "' old", "2"},
		{"SELECT t.n - o.n FROM t JOIN t AS o AS OF TIMESTAMP $1 USING (id)", "13"},
		{"SELECT count(*) FROM t AS OF POSITION '0' a, t AT (TIMESTAMP => now() - interval '1 day') b", "0"},
		{"SELECT string_agg(_op || n, ',' ORDER BY id) FROM CHANGES(t, since => $1)", "update20,delete9"},
		{"SELECT count(_op) FROM (SELECT * FROM changes(public.t, since => '0', until => '" + local + "') c) q", "2"},
		{"SELECT n FROM CHANGES(t) GROUP BY id", "42803"},
		{"INSERT INTO t SELECT * FROM t AS OF TIMESTAMP $1 WHERE id = 2 RETURNING n", "9"},
		{"UPDATE t SET n = o.n FROM t o AS OF TIMESTAMP $1 WHERE o.id = t.id AND t.id = 1 RETURNING t.n", "7"},
		{"CREATE VIEW v AS SELECT id, _op AS op FROM CHANGES(t)", ""},
		{"SELECT count(*) FROM v", "6"},
		{"DELETE FROM t AS OF POSITION '0'", "42601"},
		{"SELECT * FROM (SELECT * FROM t) q AS OF POSITION '0'", "42601"},
		{"SELECT * FROM CHANGES(t, 1)", "42601"},
		{"WITH t AS (SELECT 1) SELECT * FROM t AS OF POSITION '0'", "0A000"},
	} {
		params := [][]byte{[]byte(local)}[:strings.Count(step[0], "$1")]
		if got := run(step[0], params...); got != step[1] {
			t.Errorf("%s: got %s, want %s", step[0], got, step[1])
		}
	}
}
