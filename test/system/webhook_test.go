package system

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

const webhookSecret = "whsec_a2FsYW0tdGVzdC1rZXktb2YtMzItYnl0ZXMtLS0tLS0="

// receiver verifies messages, and answers each as its column reply says.
type receiver struct {
	*httptest.Server
	mu       sync.Mutex
	attempts map[string][]string // the message IDs by reply
}

func newReceiver(t *testing.T) *receiver {
	t.Helper()
	r := &receiver{attempts: map[string][]string{}}
	verifier, err := standardwebhooks.NewWebhook(webhookSecret)
	if err != nil {
		t.Fatal(err)
	}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		var message struct {
			Type string
			Data struct{ Reply string }
		}
		body, _ := io.ReadAll(q.Body)
		if err := verifier.Verify(body, q.Header); err != nil || json.Unmarshal(body, &message) != nil || message.Type != "jobs" || q.URL.Path != "/private-path" {
			t.Errorf("%s got %s: %v", q.URL, body, err)
		}
		reply := message.Data.Reply
		r.mu.Lock()
		r.attempts[reply] = append(r.attempts[reply], q.Header.Get("Webhook-Id"))
		first := len(r.attempts[reply]) == 1
		r.mu.Unlock()
		switch {
		case reply == "redirect":
			http.Redirect(w, q, "/elsewhere", http.StatusTemporaryRedirect)
		case reply == "silence", reply == "late" && first:
			<-q.Context().Done()
		case reply == "once" && first:
			http.Error(w, "private body", http.StatusServiceUnavailable)
		case reply == "echo", reply == "upgrade", reply == "surplus":
			conn, _, _ := http.NewResponseController(w).Hijack()
			t.Cleanup(func() { conn.Close() })
			fmt.Fprint(conn, map[string]string{
				"echo": "POST " + q.URL.Path, "upgrade": "HTTP/1.1 101 Switching\r\nConnection: upgrade\r\nUpgrade: x", "surplus": "HTTP/1.1 204 No Content\r\n\r\n" + q.URL.Path,
			}[reply], "\r\n\r\n")
		case reply == "gone" && first:
			w.WriteHeader(http.StatusGone)
		}
	}))
	t.Cleanup(r.Close)
	return r
}

// count returns the number of attempts for a reply, or -1 if their IDs differ.
func (r *receiver) count(reply string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(slices.Compact(slices.Clone(r.attempts[reply]))) > 1 {
		return -1
	}
	return len(r.attempts[reply])
}

func TestWebhook(t *testing.T) {
	t.Parallel()
	r, k := newReceiver(t), newKillRig(t)
	k.start()
	defer func() { k.server.Kill() }()
	k.sql(`CREATE TABLE t (reply TEXT PRIMARY KEY); CREATE QUEUE jobs WITH (attempts = 3, lease = '1 second') AS SELECT reply FROM t`)
	create := func(queue, secret string) string {
		return fmt.Sprintf(`CREATE WEBHOOK w ON %s WITH (url = '%s/private-path', secret = '%s', timeout = '1s', retry_delays = '10ms')`, queue, r.URL, secret)
	}
	k.refuses(create("t", webhookSecret), "not a queue")
	k.refuses(create("jobs", "whsec_c2hvcnQ="), "at least 24 bytes")
	k.sql(create("jobs", "whsec_"+strings.Repeat("A", 32)+" "+webhookSecret))
	k.sql(`INSERT INTO t VALUES ('ok'), ('once'), ('redirect'), ('silence')`)
	k.awaitText(`SELECT reply, _attempts, _due <= now(), _error FROM jobs ORDER BY reply`,
		`[["redirect" 3 true "the receiver answered 307 Temporary Redirect, and redirects are not followed"] ["silence" 3 true "the receiver did not answer in time"]]`)
	if ok, once, redirect := r.count("ok"), r.count("once"), r.count("redirect"); ok < 1 || once < 2 || redirect != 3 {
		t.Errorf("%d, %d and %d attempts", ok, once, redirect)
	}

	k.sql(`DELETE FROM jobs; INSERT INTO t VALUES ('echo'), ('upgrade'), ('surplus')`)
	k.awaitText(`SELECT _attempts, _due <= now(), _error FROM jobs ORDER BY reply`,
		`[[3 true "the receiver did not send a valid HTTP reply"] [3 true "the receiver answered 101 Switching Protocols"]]`)
	k.sql(`DELETE FROM jobs; INSERT INTO t VALUES ('gone')`)
	k.awaitText(connectorStatus, `"stopped" "the receiver answered 410 Gone"`)
	k.sql(`ALTER WEBHOOK w ENABLE; INSERT INTO t VALUES ('late')`)
	k.eventually("a delivery runs", func() bool { return r.count("late") > 0 })
	k.server.Kill()
	k.start()
	k.awaitText(`SELECT count(*)::INT FROM jobs`, `[[0]]`)
	if gone, late := r.count("gone"), r.count("late"); gone < 2 || late < 2 {
		t.Errorf("%d and %d attempts", gone, late)
	}

	shown := k.text(`FROM system.connectors`) + k.text(`FROM system.audit_log`) + k.text(`SHOW CREATE ALL`) + k.server.Output()
	if strings.Contains(shown, "private-path") || strings.Contains(shown, "whsec_") {
		t.Errorf("a secret is shown: %s", shown)
	}
	k.refuses(`DROP QUEUE jobs`, "a webhook depends on jobs")
	k.sql(`DROP QUEUE jobs CASCADE`)
	shows(t, k.server, map[string]string{`SELECT count(*)::INT FROM system.connectors`: `[[0]]`})
	k.halt()
	k.verify()
}

func TestWebhookSlowsDownForAnOverloadedReceiver(t *testing.T) {
	t.Parallel()
	var refused, accepted atomic.Int32
	var recovered atomic.Bool
	r := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if recovered.Load() {
			accepted.Add(1)
			return
		}
		refused.Add(1)
		w.Header().Set("Retry-After", "3")
		w.WriteHeader(http.StatusTooManyRequests)
	}))
	defer r.Close()
	k := newKillRig(t)
	k.start()
	defer func() { k.server.Kill() }()
	k.sql(`CREATE TABLE t (id BIGINT PRIMARY KEY); CREATE QUEUE jobs AS SELECT id FROM t; INSERT INTO t SELECT * FROM range(300)`)
	k.sql(fmt.Sprintf(`CREATE WEBHOOK w ON jobs WITH (url = '%s', secret = '%s', retry_delays = '10ms')`, r.URL, webhookSecret))
	k.awaitText(`SELECT count(*) > 0 FROM jobs WHERE _error LIKE '%429%'`, `[[true]]`)
	k.awaitText(`SELECT sum(_attempts) BETWEEN 1 AND 3 FROM jobs`, `[[true]]`)
	recovered.Store(true)
	k.awaitText(`SELECT count(*)::INT FROM jobs`, `[[0]]`)
	if refused.Load() > 16 || accepted.Load() != 300 {
		t.Errorf("the receiver has refused %d requests and accepted %d", refused.Load(), accepted.Load())
	}
}
