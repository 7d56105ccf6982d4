package policy

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// TestIdempotencyKeysBelongToOneCaller sends the same request with the same key twice, on each
// interface. The second request must be applied if and only if it comes from a different caller,
// and rejected if the caller's identity is ambiguous.
func TestIdempotencyKeysBelongToOneCaller(t *testing.T) {
	t.Parallel()
	const (
		a, b   = `,"tenant":"a"`, `,"tenant":"b"`
		policy = "CREATE POLICY p ON t USING (jwt('$.tenant') IS NOT NULL)"
		random = "3f2c9a1e-7b4d-4c58-9e06-a1d2b3c4e5f6"
	)
	n := startNode(t)
	n.admin("CREATE ROLE anonymous")
	for i, c := range []struct {
		name, setup, between, value, key string
		first, second                    string // claims, or the address of an anonymous caller
		rows                             int
		refused                          bool
	}{
		{name: "policy", setup: policy, first: a, second: b, rows: 1, refused: true},
		{name: "default", setup: "ALTER TABLE t ALTER tenant SET DEFAULT jwt('tenant')", first: a, second: b, rows: 1, refused: true},
		{name: "view", setup: "CREATE VIEW v AS SELECT JWT('tenant') AS x", first: a, second: b, rows: 1, refused: true},
		{name: "statement", value: "jwt('tenant')", first: a, second: b, rows: 1, refused: true},
		{name: "computed path", value: "jwt('ten' || 'ant')", first: a, second: b, rows: 1, refused: true},
		{name: "missing claim", setup: "CREATE POLICY p ON t USING (jwt('tenant') IS DISTINCT FROM 'x')", second: b, rows: 1, refused: true},
		{name: "issuer", first: `,"iss":"x"`, second: `,"iss":"y"`, rows: 2},
		{name: "renewed", setup: policy, first: a + `,"jti":"1","trace":1`, second: `,"jti":"2","trace":2` + a, rows: 1},
		{name: "session claim", value: "jwt('sid')", first: a + `,"sid":"1"`, second: a + `,"sid":"2"`, rows: 1},
		{name: "second factor", setup: "CREATE POLICY p ON t USING (jwt('aal') > '')", first: `,"aal":"2"`, second: `,"aal":"1"`, rows: 1},
		{name: "session in a view", setup: "CREATE VIEW v AS SELECT jwt('$.sid') AS x", first: `,"sid":"1"`, second: `,"sid":"2"`, rows: 1},
		{name: "token id in a view", setup: "CREATE VIEW v AS SELECT jwt('jti') AS x", first: `,"jti":"1"`, second: `,"jti":"2"`, rows: 1},
		{name: "own claim in a view", setup: "CREATE VIEW v AS SELECT jwt('n') AS x", first: `,"n":1`, second: `,"n":2`, rows: 1, refused: true},
		{name: "time in a policy", setup: "CREATE POLICY p ON t USING (jwt('iat') > '')", first: `,"iat":1`, second: `,"iat":2`, rows: 1},
		{name: "new policy", between: policy, first: a + `,"jti":"1"`, second: a + `,"jti":"2"`, rows: 1},
		{name: "dropped policy", setup: policy, between: "DROP POLICY p ON t; CREATE POLICY q ON t USING (true)", first: a, second: a, rows: 1},
		{name: "visitors", first: "192.0.2.1", second: "192.0.2.2", rows: 2},
		{name: "one visitor", first: "192.0.2.1", second: "192.0.2.1", rows: 1},
		{name: "moving visitor", key: random, first: "192.0.2.1", second: "192.0.2.2", rows: 1},
	} {
		n.useNewSchema(fmt.Sprint("s", i))
		n.admin("CREATE TABLE t (id UUID PRIMARY KEY DEFAULT gen_random_uuid(), via TEXT, tenant TEXT, v TEXT);" +
			"GRANT SELECT, INSERT ON t TO editor, anonymous;" + c.setup)
		key := c.key + n.schema
		send := func(who string, refused bool) {
			post := func(bearer, path, body string, header ...string) {
				status, reply := n.request(bearer, http.MethodPost, path, body, header...)
				if strings.Contains(string(reply), "other roles or claims") != refused || (status != http.StatusOK) != refused {
					t.Errorf("%s: %s: %d %s", c.name, body, status, reply)
				}
			}
			bearer, header := token(who), []string{"Idempotency-Key", key}
			if strings.HasPrefix(who, "192.") {
				bearer, header = visitor, append(header, "X-Forwarded-For", who)
			}
			if c.value != "" {
				post(bearer, "/v1/sql", n.body("INSERT INTO t (v) VALUES ("+c.value+")", nil), header...)
				return
			}
			post(bearer, "/v1/sql", n.body("INSERT INTO t (via) VALUES ('sql') RETURNING id", nil), header...)
			post(bearer, "/v1/sql", n.body("BEGIN; INSERT INTO t (via) VALUES ('begin'); COMMIT", nil),
				append(header, "Idempotency-Key", key+"t")...)
			post(bearer, "/v1/tables/"+n.schema+"/t/rows", `{"via":"rows"}`, header...)
			s := n.dial(bearer, header[2:]...)
			defer s.close()
			s.ask(message{Type: "rows", Namespace: n.schema, Table: "t", IdempotencyKey: key + "w", Body: json.RawMessage(`[{"via":"ws"}]`)})
		}
		send(c.first, false)
		n.admin("SELECT 1;" + c.between)
		send(c.second, c.refused)
		want := fmt.Sprintf("[[4 %d %[1]d]]", c.rows)
		if c.value != "" {
			want = fmt.Sprintf("[[1 %d %[1]d]]", c.rows)
		}
		got := n.admin("SELECT count(*), min(n), max(n) FROM (SELECT count(*) AS n FROM t GROUP BY via)").Rows
		if fmt.Sprintf("%s", got) != want {
			t.Errorf("%s: the interfaces, and the least and most rows of one, are %s, want %s", c.name, got, want)
		}
	}
}

func TestIdempotencyKeysEndWithTheirUser(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.admin("CREATE TABLE t (id UUID PRIMARY KEY DEFAULT gen_random_uuid(), v INT); GRANT INSERT ON t TO authenticated")
	insert := func(bearer string) {
		for range 2 {
			n.request(bearer, http.MethodPost, "/v1/sql", n.body("INSERT INTO t (v) VALUES (1)", nil), "Idempotency-Key", "k")
		}
	}
	for range 2 {
		n.admin("CREATE USER ann")
		first, _ := n.apiToken("FOR ann")
		second, _ := n.apiToken("FOR ann")
		insert(first)
		insert(second)
		n.admin("DROP USER ann")
	}
	insert(token(""))
	if got := fmt.Sprintf("%s", n.admin("SELECT count(*) FROM t").Rows); got != "[[3]]" {
		t.Errorf("three users of one name have inserted %s rows", got)
	}
}

// TestReplayReturnsOnlyVisibleRows checks that a replayed response has the replay header and the
// original row count, but contains only rows that are currently visible to the caller.
func TestReplayReturnsOnlyVisibleRows(t *testing.T) {
	t.Parallel()
	const (
		table  = "CREATE TABLE t (id INT PRIMARY KEY, n INT); GRANT ALL ON t TO editor; INSERT INTO t VALUES (1, 0);"
		update = "UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n"
	)
	n := startNode(t)
	for i, c := range []struct{ between, claims, want, stored string }{
		{claims: `,"aal":"2"`, want: "[[1]] 1 0", stored: "[[1]]"},
		{claims: `,"aal":"1"`, want: "[] 1 1", stored: "[[1]]"},
		{claims: `,"aal":"2"`, between: "DELETE FROM m", want: "[] 1 1", stored: "[[1]]"},
		{claims: `,"aal":"2"`, between: "ALTER POLICY p ON t USING (false)", want: "[] 1 1", stored: "[[1]]"},
		{claims: `,"aal":"2"`, between: "DROP TABLE t;" + table, want: "[] 1 1", stored: "[[0]]"},
	} {
		for j, sql := range []string{update, "BEGIN;" + update + "; COMMIT"} {
			n.useNewSchema(fmt.Sprintf("s%d%d", i, j))
			n.admin(table + `CREATE TABLE m (id INT PRIMARY KEY); INSERT INTO m VALUES (1);
				CREATE POLICY p ON t USING (jwt('aal') = '2' AND id IN (SELECT id FROM m))`)
			send := func(claims string) string {
				response := n.send(t.Context(), token(claims), http.MethodPost, "/v1/sql", n.body(sql, nil), "Idempotency-Key", n.schema)
				defer response.Body.Close()
				var reply sqlReply
				must(t, json.NewDecoder(response.Body).Decode(&reply))
				if reply.Error != nil {
					t.Fatalf("%+v, %s: %+v", c, sql, *reply.Error)
				}
				r := reply.Results[j]
				return fmt.Sprintf("%s %d %d %s", r.Rows, r.RowCount, len(r.Warnings), response.Header.Get("Idempotency-Replayed"))
			}
			first := send(`,"aal":"2"`)
			n.admin("SELECT 1;" + c.between)
			second, stored := send(c.claims), fmt.Sprintf("%s", n.admin("SELECT n FROM t").Rows)
			if first != "[[1]] 1 0 " || second != c.want+" true" || stored != c.stored {
				t.Errorf("%+v, %s: %q, then %q, and the table has %s", c, sql, first, second, stored)
			}
		}
	}
}
