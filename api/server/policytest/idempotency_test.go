package policytest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// TestIdempotencyKeysBelongToOneCaller sends the same request with the same key twice, on each
// interface. The second one must be applied if and only if it comes from somebody else.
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
		first, second                    string // claims, or the address of a visitor
		rows                             int
	}{
		{name: "policy", setup: policy, first: a, second: b, rows: 2},
		{name: "default", setup: "ALTER TABLE t ALTER tenant SET DEFAULT jwt('tenant')", first: a, second: b, rows: 2},
		{name: "view", setup: "CREATE VIEW v AS SELECT JWT('tenant') AS x", first: a, second: b, rows: 2},
		{name: "statement", value: "jwt('tenant')", first: a, second: b, rows: 2},
		{name: "computed path", value: "jwt('ten' || 'ant')", first: a, second: b, rows: 2},
		{name: "missing claim", setup: "CREATE POLICY p ON t USING (jwt('tenant') IS DISTINCT FROM 'x')", second: b, rows: 2},
		{name: "issuer", first: `,"iss":"x"`, second: `,"iss":"y"`, rows: 2},
		{name: "renewed", setup: policy, first: a + `,"jti":"1","trace":1`, second: `,"jti":"2","trace":2` + a, rows: 1},
		{name: "session claim", value: "jwt('sid')", first: a + `,"sid":"1"`, second: a + `,"sid":"2"`, rows: 1},
		{name: "second factor", setup: "CREATE POLICY p ON t USING (jwt('aal') > '')", first: `,"aal":"2"`, second: `,"aal":"1"`, rows: 2},
		{name: "session in a view", setup: "CREATE VIEW v AS SELECT jwt('$.sid') AS x", first: `,"sid":"1"`, second: `,"sid":"2"`, rows: 2},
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
		send := func(who string) {
			bearer, header := token(who), []string{"Idempotency-Key", key}
			if strings.HasPrefix(who, "192.") {
				bearer, header = visitor, append(header, "X-Forwarded-For", who)
			}
			if c.value != "" {
				n.request(bearer, http.MethodPost, "/v1/sql", n.body("INSERT INTO t (v) VALUES ("+c.value+")", nil), header...)
				return
			}
			n.request(bearer, http.MethodPost, "/v1/sql", n.body("INSERT INTO t (via) VALUES ('sql') RETURNING id", nil), header...)
			n.request(bearer, http.MethodPost, "/v1/sql", n.body("BEGIN; INSERT INTO t (via) VALUES ('begin'); COMMIT", nil),
				append(header, "Idempotency-Key", key+"t")...)
			n.request(bearer, http.MethodPost, "/v1/tables/"+n.schema+"/t/rows", `{"via":"rows"}`, header...)
			s := n.dial(bearer, header[2:]...)
			defer s.close()
			s.ask(message{Type: "rows", Namespace: n.schema, Table: "t", IdempotencyKey: key + "w", Body: json.RawMessage(`[{"via":"ws"}]`)})
		}
		send(c.first)
		n.admin("SELECT 1;" + c.between)
		send(c.second)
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
