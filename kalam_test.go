package kalam_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"kalamlog.dev/kalam"
	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/link"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// only has all rows in one shard.
type only string

func (o only) ShardKey(string) string { return string(o) }
func (only) ShardCount() int          { return 1 }

// settings are those of a server in dir, with more of them.
func settings(dir string, more ...string) map[string]string {
	all := map[string]string{"server.data": dir, "server.http": "127.0.0.1:0", "server.kafka": ""}
	for i := 0; i < len(more); i += 2 {
		all[more[i]] = more[i+1]
	}
	return all
}

// start starts a server that ends with the test.
func start(t *testing.T, o kalam.Options) (*kalam.Server, *link.Client) {
	t.Helper()
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	s, err := kalam.Start(context.Background(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s, connect(t, "http://"+s.HTTPAddr().String(), http.DefaultClient)
}

func connect(t *testing.T, url string, h *http.Client) *link.Client {
	t.Helper()
	client, err := link.New(url, link.HTTPClient(h))
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// cell returns the first value of a query, "" if it has no rows.
func cell(t *testing.T, client *link.Client, sql string) string {
	t.Helper()
	results, err := client.Exec(t.Context(), sql)
	if err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	last := results[len(results)-1]
	if len(last.Rows) == 0 {
		return ""
	}
	return strings.Trim(string(last.Rows[0][0]), `"`)
}

// Two servers of one process have each its own data and strategies, and one goes on without the
// other.
func TestTwoServers(t *testing.T) {
	t.Parallel()
	servers, clients := make([]*kalam.Server, 2), make([]*link.Client, 2)
	for i := range servers {
		servers[i], clients[i] = start(t, kalam.Options{
			Settings:   settings(t.TempDir(), "sharding.default_strategy", "mine", "server.kafka", "127.0.0.1:0"),
			Strategies: map[string]shard.Strategy{"mine": only(fmt.Sprint("server-", i))},
		})
		cell(t, clients[i], fmt.Sprintf(`CREATE TABLE items (id BIGINT PRIMARY KEY); INSERT INTO items VALUES (%d); FLUSH TABLE items`, i))
	}
	if a, b := servers[0].KafkaAddr().String(), servers[1].KafkaAddr().String(); a == b {
		t.Errorf("both take Kafka clients at %s", a)
	}
	for i, client := range clients {
		file := ""
		for file == "" {
			file = cell(t, client, `SELECT shard FROM system.data_files`)
		}
		if want := fmt.Sprint("server-", i); file != want {
			t.Errorf("server %d has a file of %s", i, file)
		}
	}
	if err := servers[0].Close(); err != nil {
		t.Error(err)
	}
	if got := cell(t, clients[1], `INSERT INTO items VALUES (2); SELECT count(*) FROM items`); got != "2" {
		t.Errorf("the other server has %s rows", got)
	}
}

// exposed says of a listener on this machine that others can reach it.
type exposed struct{ net.Listener }

func (exposed) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4zero, Port: 2900} }

// One error names all that is wrong, in the settings, the strategies and the listeners, and a
// listener that was given is closed.
func TestStartNamesEveryFault(t *testing.T) {
	t.Parallel()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "never")
	_, err = kalam.Start(t.Context(), kalam.Options{
		Settings:     settings(dir, "cluster.raft", "0.0.0.0:2901", "limits.rwo", "1MiB", "flush.rows", "many", "sharding.default_strategy", "regoin"),
		Strategies:   map[string]shard.Strategy{"region": only("eu"), "hash": only("eu"), "a/b": only("eu")},
		HTTPListener: exposed{l},
	})
	if err == nil {
		t.Fatal("the server starts")
	}
	for _, want := range []string{
		"unknown key limits.rwo; did you mean limits.row?", "flush.rows: want a whole number", `no sharding strategy "regoin"`,
		`strategy "hash": the name is taken`, `strategy "a/b"`, "cluster.raft = 0.0.0.0:2901", "other machines could reach this address",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error does not say %q", want)
		}
	}
	if t.Failed() {
		t.Log(err)
	}
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("the listener is open: %v", err)
	}
}

// Profiles are there only if the program wants them: the package does not add them to its HTTP
// handlers.
func TestProfilerIsTheProgramsOwn(t *testing.T) {
	t.Parallel()
	_, err := kalam.Start(t.Context(), kalam.Options{
		Settings: settings(t.TempDir(), "server.pprof", "127.0.0.1:0"), Logger: slog.New(slog.DiscardHandler),
	})
	if err == nil || !strings.Contains(err.Error(), "must import net/http/pprof") {
		t.Errorf("err = %v", err)
	}
}

// A server that other machines can reach warns of it.
func TestInsecureWarns(t *testing.T) {
	t.Parallel()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var logged lines
	start(t, kalam.Options{
		Settings: settings(t.TempDir(), "server.insecure", "true"), HTTPListener: exposed{l}, Logger: slog.New(slog.NewTextHandler(&logged, nil)),
	})
	if text := logged.String(); !strings.Contains(text, "INSECURE") || !strings.Contains(text, "server.http = 0.0.0.0:2900") {
		t.Errorf("the log is\n%s", text)
	}
}

// lines collects what a server logs.
type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// A server takes HTTPS at a listener of the program, and uses its logger and its clock. It ends
// with its context.
func TestWhatProgramsBring(t *testing.T) {
	t.Parallel()
	example := httptest.NewTLSServer(nil) // for its certificate, and a client that trusts it
	defer example.Close()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var logged lines
	then := time.Date(2001, 2, 3, 4, 5, 6, 0, time.UTC)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s, err := kalam.Start(ctx, kalam.Options{
		Settings:     settings(t.TempDir()),
		HTTPListener: tls.NewListener(l, &tls.Config{Certificates: example.TLS.Certificates}),
		Logger:       slog.New(slog.NewTextHandler(&logged, nil)),
		Now:          func() time.Time { return then },
		Version:      "shop 1.2",
	})
	if err != nil {
		t.Fatal(err)
	}
	if s.HTTPAddr() != l.Addr() || s.KafkaAddr() != nil {
		t.Errorf("the server listens at %v and %v, not at %v", s.HTTPAddr(), s.KafkaAddr(), l.Addr())
	}
	client := connect(t, "https://"+l.Addr().String(), example.Client())
	if got := cell(t, client, `CREATE TABLE notes (id BIGINT PRIMARY KEY, at TIMESTAMPTZ DEFAULT now()); INSERT INTO notes (id) VALUES (1);
		SELECT at FROM notes WHERE id = 1`); got != "2001-02-03T04:05:06Z" {
		t.Errorf("the row was written at %s", got)
	}
	cancel()
	if err := s.Wait(); err != nil {
		t.Error(err)
	}
	if text := logged.String(); !strings.Contains(text, `version="shop 1.2"`) || !strings.Contains(text, "msg=stopped") {
		t.Errorf("the log is\n%s", text)
	}
	if err := s.Close(); err != nil {
		t.Errorf("a server that has ended is closed: %v", err)
	}
}
