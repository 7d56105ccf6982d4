package integration

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"kalamlog.dev/kalam/test/fixture"
)

func doorSettings(t *testing.T) []setting {
	data, address, profiler := filepath.Join(t.TempDir(), "elsewhere"), fixture.FreeAddress(t), fixture.FreeAddress(t)
	return []setting{
		{"server.data", strconv.Quote(data), func(s *served) {
			if _, err := os.Stat(filepath.Join(data, "segments")); err != nil {
				s.t.Error(err)
			}
		}},
		{"server.http", strconv.Quote(address), func(s *served) { s.want(s.url, address) }},
		{"server.kafka", `""`, func(s *served) { s.want(s.kafka, "off") }},
		{"server.postgres", `"127.0.0.1:0"`, func(s *served) { s.want(s.output.String(), " postgres=127.0.0.1:") }},
		{"server.advertise", `"db.example"`, func(s *served) { s.want(s.body(http.MethodGet, "/v1/cluster", ""), `"http":"db.example:`) }},
		{"server.insecure", "true", func(s *served) { s.want(s.body(http.MethodGet, "/health", "", "Host", "db.example"), `"ok"`) }},
		{"server.cors_origins", `["https://app.example"]`, func(s *served) {
			header, _ := s.ask(http.MethodGet, "/health", "", "Origin", "https://app.example")
			s.want(header.Get("Access-Control-Allow-Origin"), "https://app.example")
		}},
		{"server.trusted_proxies", `["127.0.0.1"]`, func(s *served) {
			s.body(http.MethodGet, "/health", "", "X-Forwarded-For", "198.51.100.1")
			s.until("the log names the client", func() bool { return strings.Contains(s.output.String(), `"remote":"198.51.100.1"`) })
		}},
		{"server.proxy_headers", `"x-forwarded"`, func(s *served) {
			s.body(http.MethodGet, "/health", "", "X-Forwarded-For", "198.51.100.2", "Forwarded", "for=203.0.113.9")
			s.until("the log names the client", func() bool { return strings.Contains(s.output.String(), `"remote":"198.51.100.2"`) })
		}},
		{"server.pprof", strconv.Quote(profiler), func(s *served) {
			beside := *s
			beside.url = "http://" + profiler
			s.want(beside.body(http.MethodGet, "/debug/pprof/", ""), "goroutine")
		}},
		{"cluster.node_id", "7", func(s *served) { s.want(s.body(http.MethodGet, "/v1/cluster", ""), `"node":7`) }},
		{"log.level", `"debug"`, func(s *served) {
			s.until("the log has a line for debugging", func() bool { return strings.Contains(s.output.String(), `"level":"DEBUG"`) })
		}},
		{"log.slow_statement", `"1ns"`, func(s *served) {
			s.sql(`SELECT 'a value' AS logged`)
			s.until("the statement is logged", func() bool { return strings.Contains(s.output.String(), "SELECT $1 AS logged") })
		}},
		{"log.format", `"json"`, func(s *served) { s.want(s.output.String(), `{"time":`) }},
		{"session_cache.max_registrations_per_session", "3", func(s *served) {
			s.await(`SELECT capacity FROM system.caches WHERE cache = 'sessions'`, "3")
		}},
		{"session_cache.ttl_seconds", "1", func(s *served) {
			s.sql(`CREATE TABLE t (id BIGINT PRIMARY KEY)`)
			s.statement(`SELECT * FROM t`) // on a connection that stays
			s.await(`SELECT evicted_idle > 0 FROM system.caches WHERE cache = 'sessions'`, "true")
		}},
		{"query_cache.max_plans", "5", func(s *served) { s.await(`SELECT capacity FROM system.caches WHERE cache = 'plans'`, "5") }},
	}
}

// openTable shows that root has a password, and makes a table that everybody may watch.
func openTable(s *served) {
	signsIn(s)
	s.body(http.MethodPost, "/v1/sql", `{"sql": "CREATE ROLE anonymous; CREATE TABLE t (id BIGINT PRIMARY KEY); GRANT SUBSCRIBE ON t TO anonymous"}`,
		"Authorization", basic("root", "secret"))
}

// signsIn shows that root has the password secret, and that nobody gets in without one.
func signsIn(s *served) {
	s.want(s.statement(`SELECT 1`), "unauthorized")
	s.want(s.body(http.MethodGet, "/v1/auth/me", "", "Authorization", basic("root", "secret")), `"superuser":true`)
}

func secretFile(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(path, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func limitSettings() []setting {
	const rows = "/v1/tables/default/t/rows"
	return []setting{
		{"limits.body", `"2KiB"`, func(s *served) {
			s.sql(`CREATE TABLE t (id BIGINT PRIMARY KEY, body TEXT)`)
			s.want(s.statement("SELECT 1 --"+strings.Repeat("x", 2500)), "larger than 2048 bytes")
		}},
		{"limits.rows_body", `"5KiB"`, func(s *served) {
			s.want(s.body(http.MethodPost, rows, strings.Repeat(" ", 6000)+`{"id":1}`), "larger than 5120 bytes")
		}},
		{"limits.row", `"1KiB"`, func(s *served) {
			s.want(s.body(http.MethodPost, rows, `{"id":1,"body":"`+strings.Repeat("x", 1200)+`"}`), "larger than 1024 bytes")
		}},
		{"limits.result", `"3KiB"`, func(s *served) { s.want(s.statement(`SELECT repeat('x', 4000)`), "limits.result") }},
		{"limits.live_result", `"64KiB"`, func(s *served) {
			s.sql(`INSERT INTO t SELECT i, repeat('x', 500) || i FROM range(1000) AS r(i)`)
			s.want(s.body(http.MethodGet, "/v1/subscribe?poll=60&sql="+url.QueryEscape(`SELECT body, count(*) AS n FROM t GROUP BY body`), ""), "limits.live_result")
		}},
		{"limits.user_live_cpu", "2", delaysLiveJoins},
		{"limits.subscriber", `"64KiB"`, func(s *served) { s.fallsBehind(300) }},
		{"limits.user_requests", "3", func(s *served) {
			s.sql(`CREATE USER ann PASSWORD 'secret'; GRANT SUBSCRIBE ON t TO ann`)
			s.until("ann sends too much", func() bool {
				return strings.Contains(s.body(http.MethodGet, "/v1/auth/me", "", "Authorization", basic("ann", "secret")), "may have 3 a second")
			})
			s.sql(`ALTER USER ann SET (requests = 1000000)`)
		}},
		{"limits.user_connections", "1", func(s *served) { s.refusesStream("ann", "too many connections") }},
		{"limits.connections", "4", func(s *served) {
			for range 8 {
				if s.refusesConnection() {
					return
				}
			}
			s.t.Error("more than 8 connections are open")
		}},
	}
}

// refusesStream opens event streams, as a user or without one, until the server says why there are
// too many.
func (s *served) refusesStream(user, why string) {
	s.t.Helper()
	for range 3 {
		r, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.url+"/v1/subscribe?sql=SELECT+*+FROM+t", http.NoBody)
		if err != nil {
			s.t.Fatal(err)
		}
		if user != "" {
			r.SetBasicAuth(user, "secret")
		}
		reply, err := http.DefaultClient.Do(r)
		if err != nil {
			s.t.Fatal(err)
		}
		defer reply.Body.Close()
		if reply.StatusCode != http.StatusOK {
			text, _ := io.ReadAll(reply.Body)
			s.want(string(text), why)
			return
		}
	}
	s.t.Error("no stream is refused")
}

// fallsBehind opens a live query that takes no events, and writes so many KiB that it does not see.
func (s *served) fallsBehind(kib int) {
	s.t.Helper()
	conn, _, err := websocket.Dial(s.t.Context(), s.url+"/v1/ws", nil)
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.CloseNow()
	request := `{"type":"subscribe","id":"1","credit":2,"body":{"sql":"SELECT id, body FROM t WHERE id < 0"}}`
	if err := conn.Write(s.t.Context(), websocket.MessageText, []byte(request)); err != nil {
		s.t.Fatal(err)
	}
	for range 2 {
		if _, _, err := conn.Read(s.t.Context()); err != nil {
			s.t.Fatal(err)
		}
	}
	s.awaitMetric("kalam_subscribe_attached 1\n")
	for i := range kib / 100 {
		s.sql(fmt.Sprintf(`INSERT INTO t SELECT -1 - i - 100 * %d, repeat('x', 1000) FROM range(100) AS r(i)`, i))
	}
	s.awaitMetric("kalam_subscribe_attached 0\n") // it is to read the log by itself
}

// refusesConnection opens another connection, which stays until the end of the test.
func (s *served) refusesConnection() bool {
	s.t.Helper()
	transport := &http.Transport{}
	s.t.Cleanup(transport.CloseIdleConnections)
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.url+"/v1/cluster", http.NoBody)
	if err != nil {
		s.t.Fatal(err)
	}
	reply, err := (&http.Client{Transport: transport}).Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer reply.Body.Close()
	_, _ = io.Copy(io.Discard, reply.Body)
	return reply.StatusCode == http.StatusServiceUnavailable
}

func memorySettings() []setting {
	return []setting{
		{"limits.query_memory", `"64MiB"`, func(s *served) {
			s.want(s.statement(`SELECT length(string_agg(repeat('x', 1000), '')) FROM range(150000)`), "out_of_memory")
		}},
		{"limits.query_spill", `"1MiB"`, func(s *served) {
			s.want(s.statement(`SELECT count(*) FROM (SELECT md5(i::TEXT) AS m FROM range(1500000) AS r(i) ORDER BY m LIMIT 1400000)`), "out_of_memory")
		}},
		{"limits.subscriber", `"16MiB"`, nil},
		{"limits.subscribers", `"1MiB"`, func(s *served) {
			s.sql(`CREATE TABLE t (id BIGINT PRIMARY KEY, body TEXT)`)
			s.fallsBehind(3000)
		}},
	}
}

// hasThreads expects the process to have at least so many threads.
func (s *served) hasThreads(least int) {
	s.t.Helper()
	raw, err := os.ReadFile("/proc/self/status")
	if err != nil {
		s.t.Fatal(err)
	}
	if m := regexp.MustCompile(`Threads:\s+(\d+)`).FindSubmatch(raw); m == nil {
		s.t.Errorf("no threads in %s", raw)
	} else if n, _ := strconv.Atoi(string(m[1])); n < least {
		s.t.Errorf("%d threads, want %d", n, least)
	}
}

// delaysLiveJoins polls a join until it has waited ten times as long as it has occupied all cores. With
// the default limit, it would wait at most eight times as long. The table grows, because a slow machine
// polls too rarely to exceed the limit with a cheap join.
func delaysLiveJoins(s *served) {
	s.sql(`CREATE TABLE polled (id BIGINT PRIMARY KEY); INSERT INTO polled VALUES (1)`)
	s.until("the join is delayed", func() bool {
		s.sql(`INSERT INTO polled SELECT n + (SELECT max(id) FROM polled) FROM generate_series(1, 20) g(n)`)
		s.want(s.body(http.MethodGet, "/v1/subscribe?poll=0&sql="+url.QueryEscape(`SELECT median(a.id) FROM polled a, polled b`), ""), "ready")
		metrics := s.body(http.MethodGet, "/metrics", "")
		seconds := func(name string) (n float64) {
			_, value, _ := strings.Cut(metrics, "\nkalam_subscribe_"+name+"_seconds_total ")
			fmt.Sscan(value, &n)
			return n
		}
		return seconds("rerun_delay") > 10*seconds("rerun")/float64(runtime.GOMAXPROCS(0))
	})
}

func querySettings() []setting {
	return []setting{
		{"limits.query_threads", "150", func(s *served) { s.hasThreads(150) }},
		{"limits.memory_per_query", `"16MiB"`, func(s *served) {
			s.want(s.statement(`SELECT length(string_agg(repeat('x', 1000), '')) FROM range(50000)`), "more memory than it may take: 16MiB")
		}},
		{"limits.threads_per_query", "300", func(s *served) {
			s.sql(`SELECT 1`)
			s.hasThreads(450) // those of a query's engine stay a while
		}},
	}
}
