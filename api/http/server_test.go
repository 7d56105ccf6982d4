package http

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestRouterErrorsHaveTheOneShape(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.checkError(s.do(http.MethodGet, "/v1/nothing", nil), "no path", problem.NotFound)
	s.checkError(s.do(http.MethodGet, "/v1/sql", nil), "GET sql", problem.MethodNotAllowed)
	a := s.do(http.MethodDelete, "/v1/tables/a/b/rows", nil)
	s.checkError(a, "DELETE rows", problem.MethodNotAllowed)
	if a.header.Get("Allow") == "" || a.header.Get("X-Request-Id") == "" {
		t.Errorf("header %v", a.header)
	}
	if a := s.do(http.MethodGet, "/health", nil, "X-Request-Id", "mine-1"); a.header.Get("X-Request-Id") != "mine-1" {
		t.Errorf("header %v", a.header)
	}
	if a := s.do(http.MethodGet, "/health", nil, "X-Request-Id", "not mine"); a.header.Get("X-Request-Id") == "not mine" {
		t.Error("a request id with a space was taken")
	}
}

func TestHealthWhileDraining(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	for _, path := range []string{"/health", "/ready", "/metrics", "/openapi.json", "/"} {
		if a := s.do(http.MethodGet, path, nil); a.status != http.StatusOK || len(a.body) == 0 {
			t.Errorf("%s: status %d, %.100s", path, a.status, a.body)
		}
	}
	if a := s.do(http.MethodGet, "/health", nil); strings.TrimSpace(string(a.body)) != `{"status":"ok"}` {
		t.Errorf("health says %s", a.body)
	}
	s.server.Drain()
	if a := s.do(http.MethodGet, "/health", nil); a.status != http.StatusServiceUnavailable || strings.TrimSpace(string(a.body)) != `{"status":"draining"}` {
		t.Errorf("while draining: status %d, %s", a.status, a.body)
	}
	s.checkError(s.do(http.MethodGet, "/ready", nil), "ready", problem.ShuttingDown)
	metrics := s.do(http.MethodGet, "/metrics", nil)
	if !strings.Contains(string(metrics.body), `kalam_http_requests_total{method="GET",route="/health",status="503"} 1`) {
		t.Errorf("metrics: %.500s", metrics.body)
	}
}

func TestFaultsAreHiddenAndPanicsAnswered(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.server.echo.GET("/panic", func(echo.Context) error { panic("secret") })
	s.server.echo.GET("/fault", func(echo.Context) error { return errors.New("secret") })
	s.server.echo.GET("/late", func(c echo.Context) error {
		c.Response().WriteHeader(http.StatusOK)
		return errors.New("secret")
	})
	for _, path := range []string{"/panic", "/fault"} {
		a := s.do(http.MethodGet, path, nil)
		e := s.checkError(a, path, problem.Internal)
		if strings.Contains(string(a.body), "secret") || !strings.Contains(e.Hint, a.header.Get("X-Request-Id")) {
			t.Errorf("%s: %s", path, a.body)
		}
	}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.url+"/late", http.NoBody)
	must(t, err)
	if reply, err := http.DefaultClient.Do(r); err == nil {
		defer reply.Body.Close()
		if _, err := io.ReadAll(reply.Body); err == nil {
			t.Error("a reply that failed after its head ended as if it were whole")
		}
	}
}

func TestRequestsWaitForASlotAndAreRefused(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{InFlight: 1, SlotWait: 300 * time.Millisecond})
	_, done, err := s.server.Admit(identity.NewContext(t.Context(), identity.Caller{Admin: true}))
	must(t, err)
	a := s.try(`SELECT 1`)
	s.checkError(a, "no slot", problem.Overloaded)
	if a.header.Get("Retry-After") == "" {
		t.Errorf("header %v", a.header)
	}
	done(nil)
	s.sql(`SELECT 1`)
}

func TestSilentClientsAreCutOff(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{}).beside(t, func(o *Options) { o.Limits.ClientTimeout = 500 * time.Millisecond })
	var dialer net.Dialer
	conn, err := dialer.DialContext(t.Context(), "tcp", strings.TrimPrefix(s.url, "http://"))
	must(t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, "POST "+itemsPath+" HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\n\r\n{\"id\":1")
	must(t, err)
	reply, err := io.ReadAll(conn)
	must(t, err)
	if !strings.HasPrefix(string(reply), "HTTP/1.1 504 ") || !strings.Contains(string(reply), `"code":"timeout"`) {
		t.Errorf("reply %s", reply)
	}
}

// A statement may run longer than the client timeout, because the client has nothing to send.
func TestClientTimeoutIsNotForStatements(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := newStack(t, RequestLimits{ClientTimeout: 200 * time.Millisecond})
	run := func() error {
		const body = `{"sql": "SELECT count(*) FROM range(600000000) AS a(i) WHERE i % 7 = 3"}`
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.url+"/v1/sql", strings.NewReader(body))
		must(t, err)
		reply, err := http.DefaultClient.Do(r)
		if err != nil {
			return err
		}
		defer reply.Body.Close()
		raw, err := io.ReadAll(reply.Body)
		if err == nil && (reply.StatusCode != http.StatusOK || !strings.Contains(string(raw), "85714286")) {
			err = fmt.Errorf("status %d, %s", reply.StatusCode, raw)
		}
		return err
	}
	// A busy machine can delay reading the request or writing the reply beyond the timeout. The
	// timeout is not raised for the next attempt, because the statement must outlast it.
	err := run()
	for attempt := 1; err != nil && attempt < 4; attempt++ {
		t.Log(err)
		err = run()
	}
	must(t, err)
}

func TestShutdownAnswersWhatIsInProgress(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	served := make(chan error, 1)
	go func() { served <- s.server.Serve(l) }()
	entered, release := make(chan struct{}), make(chan struct{})
	s.server.echo.GET("/slow", func(c echo.Context) error {
		close(entered)
		<-release
		return c.JSON(http.StatusOK, wire.Health{Status: "done"})
	})
	got := make(chan string, 1)
	go func() {
		r, _ := http.NewRequestWithContext(context.Background(), http.MethodGet, "http://"+l.Addr().String()+"/slow", http.NoBody)
		reply, err := http.DefaultClient.Do(r)
		if err != nil {
			got <- err.Error()
			return
		}
		defer reply.Body.Close()
		raw, _ := io.ReadAll(reply.Body)
		got <- string(raw)
	}()
	<-entered
	down := make(chan error, 1)
	go func() { down <- s.server.Shutdown(context.Background()) }()
	for !s.server.draining.Load() {
		runtime.Gosched()
	}
	close(release)
	must(t, <-down)
	must(t, <-served)
	if reply := <-got; !strings.Contains(reply, "done") {
		t.Errorf("the request in progress got %q", reply)
	}
	w := httptest.NewRecorder()
	s.server.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/health", nil))
	if w.Code != http.StatusServiceUnavailable {
		t.Errorf("status %d", w.Code)
	}
}
