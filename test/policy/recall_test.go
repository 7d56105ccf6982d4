package policy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

const recallTable = "CREATE TABLE t (id INT PRIMARY KEY, b TEXT, n INT); GRANT ALL ON t TO editor;" +
	"INSERT INTO t VALUES (1, 'a', 7), (2, 'b', 7);"

// keyed sends statements with an idempotency key. It returns the code of the error, or the rows and
// row counts.
func (n *node) keyed(bearer, key, sql string) string {
	n.t.Helper()
	_, body := n.request(bearer, http.MethodPost, "/v1/sql", n.body(sql, nil), "Idempotency-Key", n.schema+key)
	var reply sqlReply
	must(n.t, json.Unmarshal(body, &reply))
	if reply.Error != nil {
		return reply.Error.Code
	}
	var results []string
	for _, r := range reply.Results {
		results = append(results, fmt.Sprintf("%s%d", r.Rows, r.RowCount))
	}
	return strings.ReplaceAll(strings.Join(results, " "), "[]", "")
}

func TestRepeatedStatementIsNotReportedAsRefused(t *testing.T) {
	t.Parallel()
	const (
		update  = "UPDATE t SET n = n + 1 WHERE id = 1"
		revoke  = "REVOKE ALL ON t FROM editor"
		rename  = "ALTER TABLE t RENAME COLUMN n TO m"
		replace = "ALTER TABLE t DROP COLUMN b; ALTER TABLE t ADD COLUMN b TEXT DEFAULT 'z'"
		applied = "already_applied"
	)
	n := startNode(t)
	root, _ := n.apiToken("FOR root")
	for i, c := range []struct {
		sql, between, first, second string // an empty second means the same as first
		root                        bool
	}{
		{sql: update, between: revoke, first: "1"},
		{sql: update, between: rename, first: "1"},
		{sql: update, between: "ALTER TABLE t RENAME TO u", first: "1"},
		{sql: update, between: "DROP TABLE t", first: "1", second: applied},
		{sql: "INSERT INTO t VALUES (3, 'c', 0), (4, 'd', 0)", between: "ALTER TABLE t DROP COLUMN b", first: "2"},
		{sql: "DELETE FROM t WHERE n = 7; " + update, between: rename, first: "2 0"},
		{sql: update + " RETURNING n", between: revoke, first: "[[8]]1", second: applied},
		{sql: "BEGIN; " + update + "; COMMIT", between: rename, first: "0 1 0", second: applied},
		{sql: "SELECT n FROM t LIMIT 1; " + update, between: rename, first: "[[7]]1 1", second: applied},
		{sql: "BEGIN; SELECT n FROM t LIMIT 1; COMMIT", between: revoke, first: "0 [[7]]1 0", second: "forbidden"},
		{sql: update + "; INSERT INTO t (id) VALUES (1)", first: "duplicate_key"},
		{sql: "INSERT INTO t (id) VALUES (1)", between: revoke, first: "duplicate_key", second: "forbidden"},
		{sql: "UPDATE t SET n = length(b); ALTER TABLE t DROP COLUMN b", root: true, first: "2 0"},
		{sql: "CREATE TABLE a (id INT PRIMARY KEY); INSERT INTO a SELECT id FROM t; DROP TABLE t", root: true, first: "0 2 0"},
		{sql: "ALTER TABLE t ADD CHECK (n > 7)", root: true, first: "check_violation"},
		{sql: "EXECUTE AS USER 'root' (" + update + " RETURNING n)", between: rename, root: true, first: "[[8]]1", second: applied},
		{sql: "EXECUTE AS USER 'root' (" + update + "; SELECT x FROM t)", root: true, first: "unknown_column"},

		// A replay of RETURNING yields either the original values or none.
		{sql: update + " RETURNING t.b", between: replace, first: `[["a"]]1`, second: applied},
		{sql: update + " RETURNING n", between: replace, first: "[[8]]1"},
		{sql: update + " RETURNING *", between: "ALTER TABLE t ADD COLUMN c INT", first: `[[1 "a" 8]]1`, second: applied},
		{sql: "BEGIN; DELETE FROM t WHERE id = 1 RETURNING b; COMMIT", between: replace, first: `0 [["a"]]1 0`, second: applied},
		{sql: "ALTER TABLE t ADD COLUMN c INT DEFAULT 3; DELETE FROM t WHERE id = 1 RETURNING c", root: true, first: "0 [[3]]1"},

		// An UPDATE of keys also removes the rows from their old keys.
		{sql: "UPDATE t SET id = 9 WHERE id = 1 RETURNING id", first: "[[9]]1"},
		{sql: "UPDATE t SET id = 9 WHERE id = 1", first: "1"},
		{sql: "UPDATE t SET id = 9 WHERE id = 1", between: revoke, first: "1"},
		{sql: "UPDATE t SET id = id * id", between: "INSERT INTO t (id) VALUES (5), (6)", first: "2"},
		{sql: "BEGIN; UPDATE t SET id = 9 WHERE id = 1 RETURNING id; DELETE FROM t WHERE id = 2; COMMIT", first: "0 [[9]]1 1 0"},
	} {
		n.useNewSchema(fmt.Sprint("s", i))
		n.admin(recallTable)
		bearer := token("")
		if c.root {
			bearer = root
		}
		first := n.keyed(bearer, "", c.sql)
		n.admin("SELECT 1;" + c.between)
		if second := n.keyed(bearer, "", c.sql); first != c.first || second != cmp.Or(c.second, c.first) {
			t.Errorf("%+v: got %q, then %q", c, first, second)
		}
	}
}

func TestRefusalIsKeptForOtherCallersAndRequests(t *testing.T) {
	t.Parallel()
	const update = "UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n"
	n := startNode(t)
	n.useNewSchema("s")
	n.admin(recallTable + "CREATE POLICY p ON t USING (jwt('tenant') > '')")
	a := token(`,"tenant":"a"`)
	rows := func(bearer, body string) string {
		_, reply := n.request(bearer, http.MethodPost, "/v1/tables/s/t/rows", body, "Idempotency-Key", "k")
		return string(reply)
	}
	n.keyed(a, "", update)
	rows(a, `{"id":3}`)
	if got := rows(a, `{"id":4,"x":1}`); !strings.Contains(got, "unknown_column") {
		t.Errorf("other rows with the same key: %s", got)
	}
	n.admin("REVOKE ALL ON t FROM editor")
	for _, other := range []string{token(`,"tenant":"b"`), token(`,"tenant":"a","iss":"x"`)} {
		if got := n.keyed(other, "", update) + rows(other, `{"id":3}`); strings.Count(got, "forbidden") != 2 {
			t.Errorf("another caller with the same key: %s", got)
		}
	}
	if got := n.keyed(a, "", update+", b"); got != "forbidden" {
		t.Errorf("another statement with the same key: %s", got)
	}
}

func TestRepeatedRowsAreNotReportedAsRefused(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for i, between := range []string{
		"REVOKE ALL ON t FROM editor", // first, so that the caller may write to no table at all
		"REVOKE INSERT ON t FROM editor",
		"ALTER TABLE t RENAME COLUMN n TO m",
		"ALTER TABLE t RENAME TO u",
		"ALTER TABLE t RENAME TO u;" + recallTable,
		"DROP TABLE t;" + recallTable,
	} {
		n.useNewSchema(fmt.Sprint("s", i))
		n.admin(recallTable)
		var long strings.Builder
		for id := range 1001 {
			fmt.Fprintf(&long, `{"id":%d,"n":1}`, 10+id)
		}
		send := func() (post, socket string) {
			_, reply := n.request(token(""), http.MethodPost, "/v1/tables/"+n.schema+"/t/rows", long.String(), "Idempotency-Key", n.schema)
			s := n.dial(token(""))
			defer s.close()
			m := message{Type: "rows", Namespace: n.schema, Table: "t", IdempotencyKey: n.schema + "w", Body: json.RawMessage(`[{"id":3,"n":1}]`)}
			return string(reply), string(s.ask(m).Body)
		}
		send()
		n.admin(between)
		post, socket := send()
		for reply, want := range map[string]int64{post: 1001, socket: 1} {
			var got sqlReply
			must(t, json.Unmarshal([]byte(reply), &got))
			if e := got.Error; e == nil || e.Code != "already_applied" || e.RowsKept == nil || *e.RowsKept != want {
				t.Errorf("after %s: %s, want already_applied and %d rows", between, reply, want)
			}
		}
	}
}
