package policy

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/server"
)

const (
	secret       = "a-secret-of-32-bytes-or-more-0001"
	rootPassword = "correct horse"
	visitor      = "none" // token placeholder for an anonymous caller
)

// node is a running server with the roles editor and other.
type node struct {
	*server.Server        // nil: it is another process
	address        string // of HTTP
	t              *testing.T
	client         *http.Client
	schema         string // schema for unqualified names
}

// onBothExecutors runs a test with nodes that scan small tables by themselves, and with nodes that
// leave all scans to DuckDB.
func onBothExecutors(t *testing.T, test func(t *testing.T, start func() *node)) {
	t.Parallel()
	for name, rows := range map[string]string{"indexes": "2000", "DuckDB": "0"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, func() *node { return startNodeWith(t, rows) })
		})
	}
}

func startNode(t *testing.T) *node {
	t.Helper()
	return startNodeWith(t, "2000")
}

func startNodeWith(t *testing.T, smallTableRows string) *node {
	t.Helper()
	n := launch(t, map[string]any{"server.data": t.TempDir(), "storage.small_table_rows": smallTableRows}, nil)
	n.admin("CREATE ROLE editor; CREATE ROLE other; CREATE SCHEMA own; GRANT CREATE ON SCHEMA own TO editor")
	return n
}

// launch starts a node without creating its roles.
func launch(t *testing.T, flags map[string]any, beforeLargeStep func(context.Context, int, int)) *node {
	t.Helper()
	maps.Copy(flags, map[string]any{
		"server.http": "127.0.0.1:0", "server.kafka": "127.0.0.1:0", "server.postgres": "127.0.0.1:0",
		"auth.root_password": rootPassword, "auth.test.secret": secret, "auth.test.role_claim": "role",
		"auth.x.issuer": "x", "auth.x.secret": secret, "auth.x.role_claim": "role",
		"auth.y.issuer": "y", "auth.y.secret": secret, "auth.y.role_claim": "role",
		"storage.default_partitions": "2", "limits.query_threads": "1", "server.trusted_proxies": "127.0.0.1",
		"limits.user_live_cpu": "100",
	})
	c, err := config.Load(config.Sources{Flags: flags})
	must(t, err)
	strategies, err := shard.NewRegistry(c.Sharding.HashShards)
	must(t, err)
	s, err := server.Start(context.Background(), server.Options{
		Config: c, Strategies: strategies, Clock: clock.System{}, Logger: slog.New(slog.DiscardHandler), Version: "test",
		Hooks: server.Hooks{BeforeLargeStep: beforeLargeStep},
	})
	must(t, err)
	n := &node{Server: s, address: s.HTTPAddr().String(), t: t, client: &http.Client{Transport: &http.Transport{}}}
	t.Cleanup(func() {
		n.client.CloseIdleConnections()
		must(t, s.Close())
	})
	return n
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// token returns a token for ann with the role editor. claims holds additional JSON members.
func token(claims string) string {
	encode := base64.RawURLEncoding.EncodeToString
	payload := fmt.Appendf(nil, `{"sub":"ann","role":"editor","exp":%d%s}`, time.Now().Add(24*time.Hour).Unix(), claims)
	text := encode([]byte(`{"alg":"HS256"}`)) + "." + encode(payload)
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(text))
	return text + "." + encode(mac.Sum(nil))
}

// send sends a request with a token, or as root if the token is empty. header holds alternating
// names and values.
func (n *node) send(ctx context.Context, token, method, path, body string, header ...string) *http.Response {
	n.t.Helper()
	r, err := http.NewRequestWithContext(ctx, method, "http://"+n.address+path, strings.NewReader(body))
	must(n.t, err)
	r.SetBasicAuth("root", rootPassword)
	if token == visitor {
		r.Header.Del("Authorization")
	} else if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	response, err := n.client.Do(r)
	must(n.t, err)
	return response
}

// request is like send, but reads the whole response.
func (n *node) request(token, method, path, body string, header ...string) (status int, reply []byte) {
	n.t.Helper()
	response := n.send(n.t.Context(), token, method, path, body, header...)
	defer response.Body.Close()
	reply, err := io.ReadAll(response.Body)
	must(n.t, err)
	if response.StatusCode >= http.StatusInternalServerError {
		n.t.Fatalf("%s %s %s: %s", method, path, body, reply)
	}
	return response.StatusCode, bytes.TrimSpace(reply)
}

// body returns the body of a request with statements or a live query.
func (n *node) body(sql string, more map[string]any) string {
	members := map[string]any{"sql": sql}
	if n.schema != "" {
		members["namespace"] = n.schema
	}
	maps.Copy(members, more)
	body, err := json.Marshal(members)
	must(n.t, err)
	return string(body)
}

// sqlReply is the reply to statements.
type sqlReply struct {
	Results []wire.Result `json:"results"`
	Error   *wire.Error   `json:"error"`
}

func (n *node) sql(token, sql string) (reply sqlReply) {
	n.t.Helper()
	_, body := n.request(token, http.MethodPost, "/v1/sql", n.body(sql, nil))
	must(n.t, json.Unmarshal(body, &reply))
	return reply
}

// admin runs statements as root and returns the result of the last one.
func (n *node) admin(sql string) wire.Result {
	n.t.Helper()
	reply := n.sql("", sql)
	if reply.Error != nil {
		n.t.Fatalf("%s: %+v", sql, *reply.Error)
	}
	return reply.Results[len(reply.Results)-1]
}

// awaitJobs returns when no flush is waiting or running.
func (n *node) awaitJobs() {
	n.t.Helper()
	for len(n.admin("SELECT 1 FROM system.jobs WHERE state IN ('created', 'running')").Rows) > 0 {
		time.Sleep(5 * time.Millisecond)
	}
}

// useNewSchema drops the current schema and creates the next one.
func (n *node) useNewSchema(name string) {
	n.t.Helper()
	sql := "CREATE SCHEMA " + name
	if n.schema != "" {
		sql += "; DROP SCHEMA " + n.schema + " CASCADE"
	}
	n.admin(sql)
	n.schema = name
}
