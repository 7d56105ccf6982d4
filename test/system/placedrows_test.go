package system

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"github.com/tidwall/gjson"
)

// send makes one request, without retrying it. header has names and values.
func (c *clusterRig) send(node int, method, path string, body io.Reader, header ...string) (status int, _ string, _ http.Header) {
	c.t.Helper()
	r, err := http.NewRequestWithContext(c.ctx, method, c.servers[node].URL+path, body)
	must(c.t, err)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	reply, err := http.DefaultClient.Do(r)
	must(c.t, err)
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	must(c.t, err)
	return reply.StatusCode, string(text), reply.Header
}

// wantReply checks the status of a response and a part of its body, and returns the body.
func (c *clusterRig) wantReply(node int, request, body string, status int, part string, header ...string) string {
	c.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	got, text, _ := c.send(node, method, path, strings.NewReader(body), header...)
	if got != status || !strings.Contains(text, part) {
		c.t.Fatalf("%s on node %d: %d %.500s, want %d with %q", request, node, got, text, status, part)
	}
	return text
}

// memberToken returns the Authorization header of a user who has the role member.
func (c *clusterRig) memberToken(node int, user, claims string) []string {
	c.t.Helper()
	reply := c.wantReply(node, "POST /v1/auth/token", `{"user": "`+user+`", "role": "member", "claims": `+claims+`}`, http.StatusOK, "token")
	return []string{"Authorization", "Bearer " + gjson.Get(reply, "token").Str}
}

func (c *clusterRig) leaderOf(node, group int) (leader int) {
	c.t.Helper()
	c.eventually("the group has a leader", func() bool {
		leader = int(c.status(node).Groups[group-1].Leader)
		return leader != 0
	})
	return leader
}

func TestNodeWithoutTheGroupTakesRows(t *testing.T) {
	t.Parallel()
	c := newPlacedCluster(t, 5)
	c.mustCommand(1, "add-group", "2", "--nodes", "3,4,5")
	c.awaitReplicas(3, 2, "3 4 5")
	c.placeTable(3, 2)
	c.sql(3, "CREATE TABLE g2.kv (k TEXT PRIMARY KEY, v TEXT)")
	const rows = "/v1/tables/g2/kv/rows"

	written := c.wantReply(1, "POST "+rows, `{"k": "a/b c", "v": "one"}`, http.StatusOK, `"position"`, "Idempotency-Key", "first")
	c.wantReply(2, "GET "+rows+"/a%2Fb%20c?at_least="+gjson.Get(written, "position").Str, "", http.StatusOK, `"v":"one"`)
	if _, _, h := c.send(2, http.MethodPost, rows, strings.NewReader(`{"k": "a/b c", "v": "one"}`), "Idempotency-Key", "first"); h.Get("Idempotency-Replayed") != "true" {
		t.Errorf("the repeated write has the header %v", h)
	}
	c.wantReply(1, "GET "+rows+"/none", "", http.StatusNotFound, "key_not_found")
	c.wantReply(1, "POST "+rows+"?mode=insert", `{"k": "a/b c"}`, http.StatusConflict, "duplicate_key")
	c.wantReply(1, "POST /v1/writes", `{"writes": [{"type": "rows", "namespace": "g2", "table": "t", "body": [{"id": 10}]}]}`, http.StatusOK, `"status":200`)
	c.wantCount(4, 2, 11)

	var upload strings.Builder // longer than what a node keeps for another attempt
	for i := range 3000 {
		fmt.Fprintf(&upload, `{"k": "k%d", "v": "%0400d"}`+"\n", i, i)
	}
	if status, reply, _ := c.send(1, http.MethodPost, rows, io.MultiReader(strings.NewReader(upload.String()))); status != http.StatusOK {
		t.Fatalf("the upload: %d %s", status, reply)
	}
	c.wantQuery(4, "SELECT count(*) FROM g2.kv", "[[3001]]")
	c.wantReply(1, "POST "+rows, "{]"+upload.String(), http.StatusBadRequest, "bad_json")

	c.checkSocketOrder(1)
	c.checkForwardedRights(1, 3)

	table := c.wantReply(1, "GET /iceberg/v1/namespaces/g2/tables/t", "", http.StatusOK, `"s3.endpoint":"`+c.servers[1].URL+`/"`)
	_, file, _ := strings.Cut(gjson.Get(table, "metadata-location").Str, "/files/")
	c.wantReply(2, "GET /iceberg/files/"+file, "", http.StatusOK, "table-uuid")

	leader := c.leaderOf(1, 2)
	c.kill(leader)
	must(t, ask(c.ctx, c.servers[1], rows, `{"k": "late"}`, http.Header{"Idempotency-Key": {"late"}}, nil))
	c.wantReply(1, "GET "+rows+"/late", "", http.StatusOK, `"k":"late"`)

	other := 3 + (leader-2)%3
	c.kill(other)
	for _, node := range []int{1, 12 - leader - other} {
		c.eventually("group 2 has no leader", func() bool { return c.status(node).Groups[1].Leader == 0 })
		c.eventually("the node is ready although group 2 has no majority", func() bool {
			status, _, _ := c.send(node, http.MethodGet, "/ready", nil)
			return status == http.StatusOK
		})
	}
}

// checkSocketOrder sends writes of one row without waiting for their answers, and reads the row.
func (c *clusterRig) checkSocketOrder(node int) {
	c.t.Helper()
	conn, _, err := websocket.Dial(c.ctx, c.servers[node].URL+"/v1/ws", nil)
	must(c.t, err)
	defer func() { _ = conn.CloseNow() }()
	answer := func() string {
		_, message, err := conn.Read(c.ctx)
		if must(c.t, err); gjson.GetBytes(message, "status").Int() != http.StatusOK {
			c.t.Fatalf("the answer is %s", message)
		}
		return string(message)
	}
	const writes = 30
	for i := range writes {
		const write = `{"type": "rows", "id": "%d", "mode": "upsert", "namespace": "g2", "table": "kv", "body": {"k": "order", "v": "%[1]d"}}`
		must(c.t, conn.Write(c.ctx, websocket.MessageText, fmt.Appendf(nil, write, i)))
	}
	for range writes {
		answer()
	}
	must(c.t, conn.Write(c.ctx, websocket.MessageText, []byte(`{"type": "row", "id": "r", "namespace": "g2", "table": "kv", "key": "order"}`)))
	if got := answer(); gjson.Get(got, "body.row.v").Int() != writes-1 {
		c.t.Errorf("after the writes, the row is %s", got)
	}
}

func (c *clusterRig) checkForwardedRights(front, host int) {
	c.t.Helper()
	c.sql(host, `CREATE ROLE member; GRANT USAGE ON SCHEMA g2 TO member;
		CREATE TABLE g2.own (id INT PRIMARY KEY, author TEXT DEFAULT current_user); GRANT SELECT, INSERT ON g2.own TO member`)
	c.rows(front, "SELECT 1")
	ann := c.memberToken(front, "ann", "{}")
	c.wantReply(front, "POST /v1/tables/g2/own/rows?mode=insert", `{"id": 1}`, http.StatusOK, "", ann...)
	c.wantReply(front, "GET /v1/tables/g2/own/rows/1", "", http.StatusOK, `"author":"ann"`, ann...)
	c.wantReply(front, "GET /v1/tables/g2/kv/rows/order", "", http.StatusForbidden, "forbidden", ann...)
	c.wantReply(front, "GET /v1/auth/me", "", http.StatusOK, "g2.own", ann...)
	c.sql(host, "REVOKE INSERT ON g2.own FROM member")
	c.wantReply(front, "POST /v1/tables/g2/own/rows?mode=insert", `{"id": 2}`, http.StatusForbidden, "forbidden", ann...)
}
