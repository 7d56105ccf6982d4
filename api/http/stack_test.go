package http

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/service/auth"
	"kalamlog.dev/kalam/subscribe"
)

// Values of the protocol, as clients see them.
const (
	mediaNDJSON      = "application/x-ndjson"
	mediaArrow       = "application/vnd.apache.arrow.stream"
	mediaParquet     = "application/vnd.apache.parquet"
	maxLiveBody      = 2 << 20
	maxSocketMessage = 16 << 20
	maxTrailingBytes = 4 << 10
	maxWrites        = 256
	exceededPause    = 200 * time.Millisecond
)

func encode(v any) []byte { return response.Encode(v) }

// stack is a complete in-process server, without mocks.
type stack struct {
	t       testing.TB
	options Options
	server  *Server
	url     string
}

// newStack starts a stack in a temporary directory and stops it when the test ends.
func newStack(t testing.TB, limits RequestLimits) *stack {
	t.Helper()
	return newStackOfGroups(t, limits, 1)
}

// newStackOfGroups is newStack with several Raft groups.
func newStackOfGroups(t testing.TB, limits RequestLimits, groups int) *stack {
	t.Helper()
	dir := t.TempDir()
	states := make([]materializer.Opener, groups)
	for i := range states {
		states[i] = func(before func() error) (storage.Backend, error) {
			return pebble.Open(pebble.Options{Dir: filepath.Join(dir, "state"+strings.Repeat("+", i)), BeforeDurable: before})
		}
	}
	features := feature.NewState(feature.Options{})
	must(t, features.Activate(feature.Latest))
	m, err := materializer.New(materializer.Options{Backend: states[0], Others: states[1:], Features: features})
	must(t, err)
	quiet := slog.New(slog.DiscardHandler)
	l, err := log.Open(t.Context(), log.Options{Dir: dir, Fold: m, Others: m.Others(), Logger: quiet})
	must(t, err)
	t.Cleanup(func() { must(t, l.Close()) })
	return stackOver(t, dir, l, m, 1, limits)
}

// stackOver starts the layers above the log and the state of a node.
func stackOver(t testing.TB, dir string, l *log.Log, m *materializer.Materializer, node uint64, limits RequestLimits) *stack {
	t.Helper()
	quiet := slog.New(slog.DiscardHandler)
	w := m.Writer(l).WithFences(policy.FenceOptions(m, l))
	ids := drafting.NewIDs(node)
	metrics := prometheus.NewRegistry()
	engine, err := query.New(query.Options{IDs: ids, Log: l, Materializer: m, Writer: w, DataDir: dir, Logger: quiet, Registerer: metrics})
	must(t, err)
	t.Cleanup(func() { must(t, engine.Close()) })
	registry := subscribe.New(subscribe.Options{Log: l, Materializer: m, Writer: w, Logger: quiet, Registerer: metrics, StoreInterval: time.Millisecond})
	t.Cleanup(func() { must(t, registry.Close()) })
	signIn, err := auth.New(auth.Options{Log: l, Materializer: m, Writer: w, Open: true})
	must(t, err)
	return serveStack(t, Options{
		Auth: signIn, Engine: engine, Registry: registry, Log: l, Materializer: m, Writer: w, IDs: ids, Logger: quiet,
		Registerer: metrics, Gatherer: metrics, Limits: limits, Schemas: newSchemas(t, l, m, w),
	})
}

func newSchemas(t testing.TB, l *log.Log, m *materializer.Materializer, w *materializer.Writer) *schemaregistry.Registry {
	t.Helper()
	r, err := schemaregistry.New(schemaregistry.Options{Log: l, Materializer: m, Writer: w})
	must(t, err)
	return r
}

// serveStack serves the components in o until the test ends.
func serveStack(t testing.TB, o Options) *stack {
	t.Helper()
	server, err := New(o)
	must(t, err)
	listener := httptest.NewServer(server)
	t.Cleanup(func() {
		http.DefaultClient.CloseIdleConnections()
		listener.Close()
		must(t, server.Close())
		must(t, server.hijacked.Wait(context.Background()))
	})
	return &stack{t: t, options: o, server: server, url: listener.URL}
}

// beside starts another server on the same components, with different options.
func (s *stack) beside(t *testing.T, change func(*Options)) *stack {
	t.Helper()
	o := s.options
	o.Registerer = nil
	change(&o)
	return serveStack(t, o)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// answer is a fully read reply.
type answer struct {
	status int
	header http.Header
	body   []byte
}

// decode decodes the JSON body into v and rejects unknown members.
func (a answer) decode(t testing.TB, v any) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(a.body))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		t.Fatalf("status %d, body %s: %v", a.status, a.body, err)
	}
}

// do sends one request. header holds name-value pairs.
func (s *stack) do(method, path string, body io.Reader, header ...string) answer {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), method, s.url+path, body)
	must(s.t, err)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	reply, err := http.DefaultClient.Do(r)
	must(s.t, err)
	defer reply.Body.Close()
	raw, err := io.ReadAll(reply.Body)
	must(s.t, err)
	return answer{status: reply.StatusCode, header: reply.Header, body: raw}
}

// open starts a request with a streaming reply, and cancels it when the test ends.
func (s *stack) open(path string, header ...string) (*http.Response, *sseClient) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.url+path, http.NoBody)
	must(s.t, err)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	reply, err := http.DefaultClient.Do(r)
	must(s.t, err)
	s.t.Cleanup(func() { reply.Body.Close() })
	return reply, newSSEClient(s.t, reply)
}

// sql runs statements that must succeed.
func (s *stack) sql(text string, params ...any) wire.SQLReply {
	s.t.Helper()
	a := s.try(text, params...)
	if a.status != http.StatusOK {
		s.t.Fatalf("%s: status %d, %s", text, a.status, a.body)
	}
	var reply wire.SQLReply
	a.decode(s.t, &reply)
	return reply
}

func (s *stack) try(text string, params ...any) answer {
	s.t.Helper()
	request := map[string]any{"sql": text}
	if len(params) > 0 {
		request["params"] = params
	}
	body, err := json.Marshal(request)
	must(s.t, err)
	return s.do(http.MethodPost, "/v1/sql", bytes.NewReader(body))
}

// write posts rows that must be accepted.
func (s *stack) write(path, body string, header ...string) wire.WriteReply {
	s.t.Helper()
	a := s.do(http.MethodPost, path, strings.NewReader(body), header...)
	if a.status != http.StatusOK {
		s.t.Fatalf("%s: status %d, %s", path, a.status, a.body)
	}
	var reply wire.WriteReply
	a.decode(s.t, &reply)
	return reply
}

// first returns the rows of the first result as JSON text.
func first(r wire.SQLReply) string {
	var rows []string
	for _, row := range r.Results[0].Rows {
		var cells []string
		for _, c := range row {
			cells = append(cells, string(c))
		}
		rows = append(rows, strings.Join(cells, "|"))
	}
	return strings.Join(rows, "\n")
}
