package http

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/service/auth"
)

// TestOwnLimits exceeds the limits of a user, and those of an unauthenticated address.
func TestOwnLimits(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(`CREATE USER ann PASSWORD 'secret' WITH (connections = 1, live_queries = 2, body = '1KiB', query_memory = '16MiB')`)
	s.sql(`CREATE USER cid PASSWORD 'secret' WITH (statement = '300ms')`)
	s.sql(`CREATE USER bob PASSWORD 'secret' WITH (requests = 5); CREATE TABLE t (id BIGINT PRIMARY KEY); GRANT SELECT, SUBSCRIBE ON t TO ann, bob`)
	frozen := clock.NewManual(time.Now()) // the rate limit must not refill on a slow machine
	s = s.beside(t, func(o *Options) { o.Clock = frozen })
	as := func(name string) string {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.url, http.NoBody)
		must(t, err)
		r.SetBasicAuth(name, "secret")
		return r.Header.Get("Authorization")
	}
	ann, bob := as("ann"), as("bob")
	for _, test := range []struct{ user, sql, want string }{
		{ann, strings.Repeat(" ", 1100), "larger than 1024 bytes"},
		{ann, "SELECT length(string_agg(repeat('x', 1000), '')) FROM range(50000)", "out_of_memory"},
		{as("cid"), "SELECT count(*) FROM range(1000000000000) AS r(i) WHERE i % 7 = 3", "timeout"},
	} {
		a := s.do(http.MethodPost, "/v1/sql", strings.NewReader(`{"sql": "`+test.sql+`"}`), "Authorization", test.user)
		if !strings.Contains(string(a.body), test.want) {
			t.Errorf("%.50s: %d, %s, want %s", test.sql, a.status, a.body, test.want)
		}
	}
	large := strings.NewReader(`{"sql": "` + strings.Repeat(" ", 1100) + `"}`)
	if a := s.do(http.MethodPost, "/v1/subscribe", large, "Authorization", ann); a.status != http.StatusRequestEntityTooLarge {
		t.Errorf("a large live query: %d, %s", a.status, a.body)
	}
	const live = "/v1/subscribe?sql=SELECT+*+FROM+t"
	_, stream := s.open(live, "Authorization", ann)
	stream.next()
	if a := s.do(http.MethodGet, live, http.NoBody, "Authorization", ann); a.status != http.StatusTooManyRequests || a.header.Get("Retry-After") == "" {
		t.Errorf("a second stream: %d, %s", a.status, a.body)
	}
	if _, reply, err := websocket.Dial(t.Context(), s.url+"/v1/ws", &websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {ann}}}); err == nil || reply.StatusCode != http.StatusTooManyRequests {
		t.Errorf("a WebSocket beside it: %v", err)
	}
	conn, _, err := websocket.Dial(t.Context(), s.url+"/v1/ws", &websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {bob}}})
	must(t, err)
	defer conn.CloseNow()
	for range 10 {
		must(t, conn.Write(t.Context(), websocket.MessageText, []byte(`{"type": "row", "id": "1", "table": "t", "key": "1"}`)))
	}
	refused := 0
	for range 10 {
		_, raw, err := conn.Read(t.Context())
		must(t, err)
		if strings.Contains(string(raw), `"status":429`) {
			if !strings.Contains(string(raw), `"retry_after":0.2`) {
				t.Errorf("the client is not told when to try again: %s", raw)
			}
			refused++
		}
	}
	if refused == 0 {
		t.Error("a WebSocket takes any number of requests")
	}

	closed, err := auth.New(auth.Options{Log: s.options.Log, Materializer: s.options.Materializer, Writer: s.options.Writer})
	must(t, err)
	public := s.beside(t, func(o *Options) { o.Auth, o.Clock, o.Limits.Address = closed, frozen, rights.Limits{Requests: 3} })
	for i := range 5 {
		if a := public.do(http.MethodGet, "/health", http.NoBody); (a.status == http.StatusTooManyRequests) != (i >= 3) {
			t.Errorf("request %d without signing in: %d, %s", i, a.status, a.body)
		}
	}
}
