package http

import (
	"context"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/net/cork"
	"kalamlog.dev/kalam/internal/security/identity"
)

// dialCorked returns a client whose messages are buffered and sent together while its connection
// expects more.
func (s *stack) dialCorked(t *testing.T) (*socketClient, *cork.Conn) {
	t.Helper()
	var tcp *cork.Conn
	transport := &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		tcp = &cork.Conn{Conn: conn}
		return tcp, err
	}}
	return s.dialOver(t, &http.Client{Transport: transport}), tcp
}

// TestSocketWritesTogether checks that writes that arrive together are committed together, and that
// each receives the same response as over HTTP.
func TestSocketWritesTogether(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{Row: 1 << 10})
	s.sql(`CREATE TABLE one (id BIGINT PRIMARY KEY, name TEXT); CREATE TABLE two (id BIGINT PRIMARY KEY, name TEXT)`)
	writes := []struct{ mode, key, body string }{
		{"", "", `[{"id":1,"name":"one"}]`},
		{"", "", `{"id":2,"name":"two"}`},
		{"", "", `[{"id":1,"name":"again"}]`},
		{"", "k", `[{"id":3},{"id":4}]`},
		{"", "k", `[{"id":3},{"id":4}]`},
		{"", "k", `[{"id":5}]`},
		{"", "", `[]`},
		{"", "", `"text"`},
		{"", "", `[{"id":"x"}]`},
		{"", "", `[{"id":6,"nam":"typo"}]`},
		{"", "", `[{"id":7,"name":"` + strings.Repeat("long ", 1000) + `"}]`},
		{"upsert", "", `[{"id":1,"name":"changed"}]`},
		{"patch", "", `[{"id":2,"name":"patched"},{"id":3,"name":"three"}]`},
		{"patch", "", `[{"id":99,"name":"nobody"}]`},
		{"delete", "", `[{"id":4}]`},
		{"remove", "", `[{"id":4}]`},
	}
	c, tcp := s.dialCorked(t)
	tcp.Expect(true)
	for i, w := range writes {
		if i == len(writes)-1 {
			tcp.Expect(false)
		}
		c.send(`{"type":"rows","id":"%d","table":"one","mode":%q,"idempotency_key":%q,"body":%s}`, i, w.mode, w.key, w.body)
	}
	place := regexp.MustCompile(`"position":"1:\d+"|default\.\w+|\w+_pkey|"table":"\w+"`)
	positions := make(map[string]bool)
	for i, w := range writes {
		got := c.next(strconv.Itoa(i), "")
		if w.key != "" {
			w.key += " of two"
		}
		want := s.do(http.MethodPost, "/v1/tables/default/two/rows?mode="+w.mode, strings.NewReader(w.body), "Idempotency-Key", w.key)
		if got.Status != want.status || place.ReplaceAllString(string(got.Body), "") != place.ReplaceAllString(strings.TrimSpace(string(want.body)), "") {
			t.Errorf("%s %.100s: %d, %s; over HTTP %d, %s", w.mode, w.body, got.Status, got.Body, want.status, want.body)
		}
		if at := place.FindString(string(got.Body)); w.mode == "" && got.Status == http.StatusOK && w.body != "[]" {
			positions[at] = true
		}
	}
	if len(positions) != 1 {
		t.Errorf("the inserts were committed at %v, not at once", positions)
	}
	for _, table := range []string{"one", "two"} {
		if got := first(s.sql(`SELECT string_agg(id || name, ' ' ORDER BY id) FROM ` + table)); got != `"1changed 2patched 3three"` {
			t.Errorf("%s has %s", table, got)
		}
	}
	counted := regexp.MustCompile(`http_requests_total\{method="POST",route="/v1/tables/:namespace/:table/rows",status="200"\} \d+`)
	if got := string(counted.Find(s.do(http.MethodGet, "/metrics", nil).body)); !strings.HasSuffix(got, " 16") {
		t.Errorf("not 8 of each kind are counted: %s", got)
	}
}

// TestSocketWriteBeforeHalfAMessage checks that a write is committed while the next message is
// still incomplete.
func TestSocketWriteBeforeHalfAMessage(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	c, tcp := s.dialCorked(t)
	tcp.Expect(true)
	c.send(`{"type":"rows","id":"a","namespace":"app","table":"items","body":[{"id":1,"name":"one"}]}`)
	tcp.Expect(false)
	_, err := tcp.Write([]byte{0x81, 0x80 | 126, 1, 0, 0, 0, 0, 0, '{'}) // announces 256 bytes
	must(t, err)
	if m := c.next("a", ""); m.Status != http.StatusOK {
		t.Errorf("%d, %s", m.Status, m.Body)
	}
}

// TestSocketWritesUnderAPolicyKeepTheirOrder pipelines writes to one row. Each write reads the row
// to check the policy. If it conflicted with its predecessor, it would be retried after later
// writes.
func TestSocketWritesUnderAPolicyKeepTheirOrder(t *testing.T) {
	t.Parallel()
	const writes = 60
	root := newStack(t, RequestLimits{})
	root.sql(`CREATE USER ann; CREATE TABLE t (id INT PRIMARY KEY, n INT); GRANT ALL ON t TO ann; CREATE POLICY p ON t USING (n >= 0)`)
	c := root.serveAs(t, identity.Caller{Name: "ann", Access: identity.Connect | identity.Write | identity.Select}).dial(t)
	for n := range writes {
		c.send(`{"type":"rows","id":"%d","table":"t","mode":"upsert","body":{"id":1,"n":%[1]d}}`, n)
	}
	for n := range writes {
		if m := c.next(strconv.Itoa(n), ""); !strings.Contains(string(m.Body), `{"first":`+strconv.Itoa(n)+`,`) {
			t.Fatalf("write %d: %s", n, m.Body)
		}
	}
}
