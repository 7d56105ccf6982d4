package integration

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/test/fixture"
)

// served is a server in the test's process.
type served struct {
	t       *testing.T
	url     string
	kafka   string
	signals chan os.Signal
	output  *output
	done    chan struct{}
	err     error // with which the server has ended, valid once done is closed
}

// output collects what a server prints.
type output struct {
	mu    sync.Mutex
	text  bytes.Buffer
	ready chan []string
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.text.Write(b)
	if m := regexp.MustCompile(`(?m)^kalam ready http=(\S+) kafka=(\S+) postgres=\S+\n`).FindStringSubmatch(o.text.String()); m != nil && o.ready != nil {
		o.ready <- m
		o.ready = nil
	}
	return len(b), nil
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

func testConfig(dir string) config.Config {
	c := config.Default()
	c.S3.MetadataLookup = false
	c.Server.Data, c.Server.HTTP, c.Server.Kafka = dir, "127.0.0.1:0", "127.0.0.1:0"
	c.Server.Postgres = ""
	c.Storage.SmallTableRows = 0 // scans check the data files
	return c
}

// start serves c until stop or the end of the test, which waits for the server.
func start(t *testing.T, c config.Config) *served {
	t.Helper()
	ready := make(chan []string, 1)
	s := &served{t: t, signals: make(chan os.Signal, 2), output: &output{ready: ready}, done: make(chan struct{})}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer close(s.done)
		s.err = kalamProgram.Serve(ctx, c, s.output, s.signals)
	}()
	t.Cleanup(func() {
		cancel()
		<-s.done
	})
	select {
	case m := <-ready:
		s.url, s.kafka = "http://"+m[1], m[2]
	case <-s.done:
		t.Fatalf("the server ended: %v\n%s", s.err, s.output)
	case <-time.After(fixture.Patience):
		t.Fatalf("the server is not ready\n%s", s.output)
	}
	return s
}

// stop sends SIGTERM and waits for the end.
func (s *served) stop() {
	s.t.Helper()
	s.signals <- syscall.SIGTERM
	select {
	case <-s.done:
		if s.err != nil {
			s.t.Fatalf("the server ended with %v\n%s", s.err, s.output)
		}
	case <-time.After(fixture.Patience):
		s.t.Fatalf("the server does not end\n%s", s.output)
	}
}

// command runs kalam with args and returns what it printed and its exit code.
func command(t *testing.T, stdin string, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs bytes.Buffer
	code = kalamProgram.Run(t.Context(), args, strings.NewReader(stdin), &out, &errs)
	return out.String(), errs.String(), code
}

func (s *served) sql(sql string, args ...string) string {
	s.t.Helper()
	out, errs, code := command(s.t, "", append([]string{"sql", "--url", s.url, "-c", sql}, args...)...)
	if code != 0 {
		s.t.Fatalf("%s: exit code %d\n%s%s", sql, code, out, errs)
	}
	return out
}

// want fails the test unless got has want in it.
func (s *served) want(got, want string) {
	s.t.Helper()
	if !strings.Contains(got, want) {
		s.t.Errorf("got %.500s, want %s", got, want)
	}
}

// cell returns the first value of a query.
func (s *served) cell(sql string) string {
	s.t.Helper()
	_, rows, _ := strings.Cut(s.sql(sql, "--format", "csv"), "\n")
	return strings.Trim(strings.TrimSpace(rows), `"`)
}

// await repeats a query until its first value is want.
func (s *served) await(sql, want string) {
	s.t.Helper()
	s.until(sql+" is "+want, func() bool { return s.cell(sql) == want })
}

func (s *served) awaitMetric(line string) {
	s.t.Helper()
	s.until("the metrics say "+line, func() bool { return strings.Contains(s.body(http.MethodGet, "/metrics", ""), line) })
}

// until waits for what another goroutine or the server brings about.
func (s *served) until(what string, holds func() bool) {
	s.t.Helper()
	deadline := time.After(fixture.Patience)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-deadline:
			s.t.Fatalf("it never comes that %s", what)
		}
	}
}

// ask sends a request and returns the reply's header and body. header is pairs of name and value.
func (s *served) ask(method, path, body string, header ...string) (http.Header, string) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), method, s.url+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	r.Host = r.Header.Get("Host")
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer reply.Body.Close()
	raw, err := io.ReadAll(reply.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return reply.Header, string(raw)
}

func (s *served) body(method, path, body string, header ...string) string {
	s.t.Helper()
	_, text := s.ask(method, path, body, header...)
	return text
}

// statement sends SQL that may be refused.
func (s *served) statement(sql string) string {
	s.t.Helper()
	body, _ := json.Marshal(wire.SQLRequest{SQL: sql})
	return s.body(http.MethodPost, "/v1/sql", string(body))
}
