package http

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/service/auth"
)

func TestOriginGuard(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, method, host, origin, site string
		loopbackOnly, refused            bool
	}{
		{"an allowed site", http.MethodPost, "127.0.0.1:2900", "https://app.example", "cross-site", true, false},
		{"an allowed site on another port", http.MethodPost, "127.0.0.1:2900", "https://app.example:8443", "cross-site", true, true},
		{"an allowed site, by another name of the server", http.MethodPost, "kalam.example:2900", "https://app.example", "cross-site", true, true},
		{"a program", http.MethodPost, "127.0.0.1:2900", "", "", true, false},
		{"a program by name", http.MethodPost, "localhost:2900", "", "", true, false},
		{"IPv6", http.MethodPost, "[::1]:2900", "", "", true, false},
		{"no port", http.MethodGet, "localhost", "", "", true, false},
		{"our own page", http.MethodPost, "127.0.0.1:2900", "http://127.0.0.1:2900", "same-origin", true, false},
		{"a link from elsewhere", http.MethodGet, "127.0.0.1:2900", "", "cross-site", true, false},
		{"another site's page", http.MethodPost, "127.0.0.1:2900", "https://evil.example", "cross-site", true, true},
		{"an old browser", http.MethodPost, "127.0.0.1:2900", "https://evil.example", "", true, true},
		{"DNS rebinding", http.MethodGet, "evil.example:2900", "", "same-origin", true, true},
		{"a name like it", http.MethodGet, "localhost.evil.example", "", "", true, true},
		{"an open server by name", http.MethodPost, "kalam.example:2900", "", "", false, false},
		{"an open server, another site", http.MethodPost, "kalam.example:2900", "https://evil.example", "", false, true},
	} {
		r := httptest.NewRequest(c.method, "/v1/sql", http.NoBody)
		r.Host = c.host
		if c.origin != "" {
			r.Header.Set("Origin", c.origin)
		}
		if c.site != "" {
			r.Header.Set("Sec-Fetch-Site", c.site)
		}
		guard, err := newOriginGuard(func() bool { return c.loopbackOnly }, []string{"https://app.example"})
		must(t, err)
		if err := guard.check(r); problem.Is(err, problem.Forbidden) != c.refused {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestPagesOfOtherSitesAreRefused(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	a := s.do(http.MethodPost, "/v1/sql", strings.NewReader(`{"sql":"SELECT 1"}`), "Origin", "https://evil.example")
	s.checkError(a, "cross-site", problem.Forbidden)
	a = s.do(http.MethodGet, "/v1/subscribe?poll=0&sql=SELECT+name+FROM+system.tables", nil, "Origin", "https://evil.example")
	s.checkError(a, "a live query", problem.Forbidden)
}

// A proxy may send the server a different host name than the browser used.
func TestPageBehindAProxy(t *testing.T) {
	t.Parallel()
	trusted, err := remote.ParseProxies([]string{"127.0.0.1"})
	must(t, err)
	behind := newItems(t, RequestLimits{}).beside(t, func(o *Options) {
		o.Proxies = trusted
		o.Auth, err = auth.New(auth.Options{Log: o.Log, Materializer: o.Materializer, Writer: o.Writer, Open: true, Insecure: true})
		must(t, err)
	})
	from := []string{"Origin", "https://kalam.example", "X-Forwarded-For", "198.51.100.1", "X-Forwarded-Host", "kalam.example"}
	if a := behind.do(http.MethodPost, "/v1/sql", strings.NewReader(`{"sql":"SELECT 1"}`), from...); a.status != http.StatusOK {
		t.Errorf("the server's own page is told %d, %s", a.status, a.body)
	}
	a := behind.do(http.MethodPost, "/v1/sql", strings.NewReader(`{"sql":"SELECT 1"}`), append(from, "Origin", "https://evil.example")...)
	behind.checkError(a, "another site's", problem.Forbidden)
}

func TestPagesOfAllowedSites(t *testing.T) {
	t.Parallel()
	const site = "https://app.example"
	s := newItems(t, RequestLimits{}).beside(t, func(o *Options) { o.CORSOrigins = []string{site} })
	wanted := func(what string, a answer, status int, headers ...string) {
		t.Helper()
		if a.status != status {
			t.Errorf("%s: status %d, %s", what, a.status, a.body)
		}
		for i := 0; i < len(headers); i += 2 {
			if got := a.header.Get(headers[i]); !strings.Contains(got, headers[i+1]) || headers[i+1] == "" && got != "" {
				t.Errorf("%s: %s is %q, want %q", what, headers[i], got, headers[i+1])
			}
		}
	}
	ask := func(origin string) answer {
		return s.do(http.MethodOptions, itemsPath, nil, "Origin", origin, "Access-Control-Request-Method", "POST",
			"Access-Control-Request-Headers", "content-type,idempotency-key")
	}
	wanted("preflight", ask(site), http.StatusNoContent, "Access-Control-Allow-Origin", site, "Access-Control-Allow-Credentials", "true",
		"Access-Control-Allow-Methods", "POST", "Access-Control-Allow-Headers", "idempotency-key", "Access-Control-Max-Age", "3600")
	wanted("another site's preflight", ask("https://evil.example"), http.StatusNoContent, "Access-Control-Allow-Origin", "")

	from := []string{"Origin", site, "Sec-Fetch-Site", "cross-site"}
	readable := []string{"Access-Control-Allow-Origin", site, "Access-Control-Allow-Credentials", "true", "Access-Control-Expose-Headers", "Kalam-Position", "Vary", "Origin"}
	wanted("rows", s.do(http.MethodPost, itemsPath, strings.NewReader(`{"id":1,"name":"a"}`), from...), http.StatusOK, readable...)
	wanted("sql", s.do(http.MethodPost, "/v1/sql", strings.NewReader(`{"sql":"SELECT 1"}`), from...), http.StatusOK, readable...)
	wanted("a refusal", s.do(http.MethodPost, "/v1/sql", strings.NewReader(`{"sql":"SELEC 1"}`), from...), http.StatusBadRequest, readable...)
	stream, _ := s.open("/v1/subscribe?sql="+url.QueryEscape("SELECT id FROM app.items"), from...)
	wanted("a live query", answer{status: stream.StatusCode, header: stream.Header}, http.StatusOK, readable...)
	for origin, allowed := range map[string]bool{site: true, "https://evil.example": false} {
		conn, reply, err := websocket.Dial(t.Context(), s.url+"/v1/ws", &websocket.DialOptions{HTTPHeader: http.Header{"Origin": {origin}}})
		if reply != nil && reply.Body != nil {
			defer reply.Body.Close()
		}
		if (err == nil) != allowed {
			t.Errorf("a WebSocket from %s: %v", origin, err)
		}
		if err == nil {
			must(t, conn.CloseNow())
		}
	}
}
