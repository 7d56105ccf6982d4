package http

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/readiness"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/service/auth"
	"kalamlog.dev/kalam/subscribe"
)

// liveRig is a server on a data directory, with one table t(id BIGINT, name TEXT, doc JSON).
type liveRig struct {
	engine   *query.Engine
	t        *testing.T
	dir      string
	log      *log.Log
	registry *subscribe.Registry
	writer   *materializer.Writer
	state    *materializer.Materializer
	server   *Server
	http     *httptest.Server
}

func newLiveRig(t *testing.T) *liveRig {
	t.Helper()
	r := &liveRig{t: t, dir: t.TempDir()}
	r.start()
	t.Cleanup(r.stop)
	r.createTable()
	return r
}

func (r *liveRig) start() {
	r.t.Helper()
	must := func(err error) {
		r.t.Helper()
		if err != nil {
			r.t.Fatal(err)
		}
	}
	var err error
	r.state, err = materializer.New(materializer.Options{Backend: func(before func() error) (storage.Backend, error) {
		return pebble.Open(pebble.Options{Dir: filepath.Join(r.dir, "state"), BeforeDurable: before})
	}})
	must(err)
	r.log, err = log.Open(r.t.Context(), log.Options{Dir: r.dir, Fold: r.state, Logger: slog.New(slog.DiscardHandler)})
	must(err)
	r.writer = materializer.NewWriter(r.log)
	r.registry = subscribe.New(subscribe.Options{Log: r.log, Materializer: r.state, Progress: 10 * time.Millisecond})
	signIn, err := auth.New(auth.Options{Log: r.log, Materializer: r.state, Writer: r.writer, Open: true})
	must(err)
	r.engine, err = query.New(query.Options{
		IDs: drafting.NewIDs(1), Log: r.log, Materializer: r.state, Writer: r.writer, DataDir: r.dir, Logger: slog.New(slog.DiscardHandler),
	})
	must(err)
	r.server, err = New(Options{
		Auth: signIn, Engine: r.engine, Registry: r.registry, Log: r.log, Materializer: r.state, Writer: r.writer,
		IDs: drafting.NewIDs(1), Schemas: newSchemas(r.t, r.log, r.state, r.writer),
	})
	must(err)
	r.http = httptest.NewServer(r.server)
}

func (r *liveRig) stop() {
	if err := errors.Join(r.registry.Close(), r.engine.Close(), r.log.Close()); err != nil {
		r.t.Error(err)
	}
	r.http.Close()
	if err := errors.Join(r.server.Close(), r.server.hijacked.Wait(context.Background())); err != nil {
		r.t.Error(err)
	}
}

func (r *liveRig) createTable() {
	r.t.Helper()
	def := &catalog.Table{Namespace: "default", Name: "t", Partitions: 2, Versions: []*row.Schema{{
		Version: 1, Key: []int{0}, Columns: []row.Column{
			{Name: "id", Type: datum.Type{Kind: datum.BigInt}, NotNull: true},
			{Name: "name", Type: datum.Type{Kind: datum.Text}},
			{Name: "doc", Type: datum.Type{Kind: datum.JSON}},
		},
	}}}
	_, mutations, err := ddl.Edit(r.state.Catalog()).CreateTable(def, 1)
	if err != nil {
		r.t.Fatal(err)
	}
	r.write(mutations...)
}

func (r *liveRig) write(mutations ...mutation.Mutation) log.Position {
	r.t.Helper()
	receipt, err := r.writer.Write(context.Background(), &mutation.Batch{Mutations: mutations})
	if err != nil {
		r.t.Fatal(err)
	}
	return receipt.Position
}

func (r *liveRig) row(id int64, name string) mutation.Mutation {
	r.t.Helper()
	t, err := r.state.Catalog().Table("default", "t")
	if err != nil {
		r.t.Fatal(err)
	}
	m, err := t.RowMutation(mutation.Upsert, []datum.Value{datum.IntOf(datum.BigInt, id), datum.TextOf(name), datum.JSONOf("{\n\"a\":\r\n[1,\r2]}")})
	if err != nil {
		r.t.Fatal(err)
	}
	return m
}

// sseFrame is one event as a client reads it.
type sseFrame struct{ event, id, data string }

// sseClient parses a stream according to the server-sent events standard.
type sseClient struct {
	t        testing.TB
	response *http.Response
	lines    *bufio.Scanner
	lastID   string
	comments int
}

func (r *liveRig) get(headers map[string]string, query ...string) *http.Response {
	r.t.Helper()
	values := url.Values{}
	for i := 0; i < len(query); i += 2 {
		values.Set(query[i], query[i+1])
	}
	return r.do(http.MethodGet, "/v1/subscribe?"+values.Encode(), "", headers)
}

func (r *liveRig) do(method, path, body string, headers map[string]string) *http.Response {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	r.t.Cleanup(cancel)
	request, err := http.NewRequestWithContext(ctx, method, r.http.URL+path, strings.NewReader(body))
	if err != nil {
		r.t.Fatal(err)
	}
	for name, value := range headers {
		request.Header.Set(name, value)
	}
	response, err := r.http.Client().Do(request)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { response.Body.Close() })
	return response
}

func (r *liveRig) stream(response *http.Response) *sseClient {
	r.t.Helper()
	if got := response.Header.Get("Content-Type"); response.StatusCode != http.StatusOK || !strings.HasPrefix(got, "text/event-stream") {
		body, _ := io.ReadAll(response.Body)
		r.t.Fatalf("status %d, type %q: %s", response.StatusCode, got, body)
	}
	return newSSEClient(r.t, response)
}

func newSSEClient(t testing.TB, response *http.Response) *sseClient {
	c := &sseClient{t: t, response: response, lines: bufio.NewScanner(response.Body)}
	c.lines.Buffer(nil, 1<<20)
	return c
}

// next returns the next event; ok is false at the end of the stream.
func (c *sseClient) next() (f sseFrame, ok bool) {
	c.t.Helper()
	var data []string
	for c.lines.Scan() {
		line := c.lines.Text()
		field, value, _ := strings.Cut(line, ":")
		value = strings.TrimPrefix(value, " ")
		switch {
		case line == "" && f.event != "":
			f.data = strings.Join(data, "\n")
			return f, true
		case line == "", field == "retry":
		case field == "":
			c.comments++
		case field == "event":
			f.event = value
		case field == "id":
			f.id, c.lastID = value, value
		case field == "data":
			data = append(data, value)
		default:
			c.t.Errorf("line %q", line)
		}
	}
	return f, false
}

// until returns the events up to the first of a type.
func (c *sseClient) until(event string) []sseFrame {
	c.t.Helper()
	var all []sseFrame
	for {
		f, ok := c.next()
		if !ok {
			c.t.Fatalf("the stream ended before %s: %v (%v)", event, all, c.lines.Err())
		}
		if !json.Valid([]byte(f.data)) {
			c.t.Errorf("%s is not JSON: %s", f.event, f.data)
		}
		moves := slices.Contains([]string{"ready", "insert", "update", "delete", "progress", "reset"}, f.event)
		if moves != (f.id != "") {
			c.t.Errorf("%s has id %q", f.event, f.id)
		}
		if all = append(all, f); f.event == event {
			return all
		}
	}
}

func (c *sseClient) close() { c.response.Body.Close() }

func TestStreamResumesByLastEventID(t *testing.T) {
	r := newLiveRig(t)
	r.write(r.row(1, "one"), r.row(2, "two"))
	response := r.get(nil, "sql", "SELECT id, doc FROM t WHERE name <> $1", "params", `["two"]`)
	for name, want := range map[string]string{"Cache-Control": "no-cache, no-transform", "X-Accel-Buffering": "no"} {
		if got := response.Header.Get(name); got != want {
			t.Errorf("%s: %q", name, got)
		}
	}
	c := r.stream(response)
	first := c.until("ready")
	if len(first) != 3 || !strings.Contains(first[1].data, `"id":1`) {
		t.Fatalf("got %v", first)
	}
	early := c.lastID
	r.write(r.row(3, "three"), r.row(4, "four"), r.row(5, "five"))
	got := c.until("insert")
	inside := c.lastID
	c.close()
	r.stop()
	r.start()

	again := r.stream(r.get(map[string]string{"Last-Event-ID": inside}, "sql", "SELECT id, doc FROM t WHERE name <> $1", "params", `["two"]`, "from", early))
	rest := again.until("insert")
	rest = append(rest, again.until("insert")...)
	ids := func(frames []sseFrame) (out []string) {
		for _, f := range frames {
			if f.event == "insert" {
				var p struct{ Row struct{ ID json.Number } }
				if err := json.Unmarshal([]byte(f.data), &p); err != nil {
					t.Error(err)
				}
				out = append(out, p.Row.ID.String())
			}
		}
		return out
	}
	all := append(ids(got), ids(rest)...)
	slices.Sort(all)
	if !slices.Equal(all, []string{"3", "4", "5"}) || strings.Contains(inside, ".0.") {
		t.Errorf("got %v with id %s between", all, inside)
	}
	r.write(r.row(1, "renamed")) // outside the projection
	if p := again.until("progress"); p[len(p)-1].id == "" {
		t.Error("no progress")
	}
}

// TestSameStreamForAll sends identical events, larger than one write, to clients with the same
// query. A client that requests coalescing receives coalesced events instead.
func TestSameStreamForAll(t *testing.T) {
	r := newLiveRig(t)
	var clients []*sseClient
	for range 3 {
		c := r.stream(r.get(nil, "sql", "SELECT id, name FROM t"))
		c.until("ready")
		clients = append(clients, c)
	}
	latest := r.stream(r.get(nil, "sql", "SELECT id, name FROM t", "coalesce", "key"))
	latest.until("ready")
	var rows []mutation.Mutation
	for i := range 40 {
		rows = append(rows, r.row(int64(i), strings.Repeat("x", 5000)))
	}
	last := r.row(0, "latest")
	at := r.write(append(rows, last)...)
	var first []string
	for i, c := range clients {
		var got []string
		for len(got) < len(rows)+1 {
			if f, ok := c.next(); !ok {
				t.Fatalf("client %d: the stream ended after %d events", i, len(got))
			} else if f.event != "progress" {
				got = append(got, f.event+f.id+f.data)
			}
		}
		if i == 0 {
			first = got
		} else if !slices.Equal(got, first) {
			t.Errorf("client %d got other events than the first", i)
		}
	}
	told := map[string]int{}
	for !strings.HasPrefix(latest.lastID, at.String()+".0.") {
		f, ok := latest.next()
		if !ok {
			t.Fatal("the stream ended")
		}
		told[f.event]++
		if strings.Contains(f.data, `"id":0,`) && !strings.Contains(f.data, "latest") {
			t.Errorf("told what is no longer so: %.100s", f.data)
		}
	}
	if told["insert"] != len(rows) || told["update"] != 0 {
		t.Errorf("coalesced: %v", told)
	}
}

func TestStreamByPost(t *testing.T) {
	r := newLiveRig(t)
	r.write(r.row(1, "one"))
	at := r.write(r.row(2, "two"))
	body := fmt.Sprintf(`{"sql":"SUBSCRIBE TO SELECT name FROM t WHERE id > $1","params":[0],"last_rows":1,"at_least":%q,"namespace":"default"}`, at)
	c := r.stream(r.do(http.MethodPost, "/v1/subscribe", body, map[string]string{"Content-Type": "application/json"}))
	if got := c.until("ready"); len(got) != 3 || !strings.Contains(got[1].data, `"two"`) {
		t.Errorf("got %v", got)
	}
	c = r.stream(r.do(http.MethodPost, "/v1/subscribe", `{"sql":"SELECT name FROM t","snapshot":false}`, nil))
	if got := c.until("ready"); len(got) != 2 {
		t.Errorf("got %v", got)
	}
}

func TestStreamRefusals(t *testing.T) {
	r := newLiveRig(t)
	for _, c := range []struct {
		name   string
		query  []string
		status int
		code   problem.Code
	}{
		{"no sql", nil, 400, problem.BadRequest},
		{"unknown table", []string{"sql", "SELECT * FROM missing"}, 404, problem.UnknownTable},
		{"not live", []string{"sql", "SELECT * FROM t ORDER BY id"}, 400, problem.Unsupported},
		{"bad position", []string{"sql", "SELECT * FROM t", "from", "yesterday"}, 400, problem.PositionInvalid},
		{"bad at_least", []string{"sql", "SELECT * FROM t", "at_least", "1:0"}, 400, problem.PositionInvalid},
		{"bad snapshot", []string{"sql", "SELECT * FROM t", "snapshot", "maybe"}, 400, problem.BadRequest},
		{"bad last_rows", []string{"sql", "SELECT * FROM t", "last_rows", "ten"}, 400, problem.BadRequest},
		{"bad coalesce", []string{"sql", "SELECT * FROM t", "coalesce", "all"}, 400, problem.BadRequest},
		{"negative last_rows", []string{"sql", "SELECT * FROM t", "last_rows", "-1"}, 400, problem.OutOfRange},
		{"bad params", []string{"sql", "SELECT * FROM t", "params", "{}"}, 400, problem.BadRequest},
	} {
		t.Run(c.name, func(t *testing.T) { expectRefusal(t, r.get(nil, c.query...), c.status, c.code) })
	}
	expectRefusal(t, r.get(map[string]string{"Last-Event-ID": "x"}, "sql", "SELECT * FROM t"), 400, problem.PositionInvalid)
	expectRefusal(t, r.do(http.MethodPost, "/v1/subscribe", `{"sql":5}`, nil), 400, problem.BadJSON)
	expectRefusal(t, r.do(http.MethodPost, "/v1/subscribe", `{"sql":`, nil), 400, problem.BadJSON)
	expectRefusal(t, r.do(http.MethodPost, "/v1/subscribe", strings.Repeat(" ", maxLiveBody+1), nil), 413, problem.BodyTooLarge)
}

func expectRefusal(t *testing.T, response *http.Response, status int, code problem.Code) {
	t.Helper()
	var reply wire.ErrorReply
	if err := json.NewDecoder(response.Body).Decode(&reply); err != nil {
		t.Fatal(err)
	}
	if response.StatusCode != status || reply.Error.Code != string(code) || reply.Error.SQLState == "" {
		t.Errorf("status %d, error %+v; want %d, %s", response.StatusCode, reply.Error, status, code)
	}
}

func TestStreamEnds(t *testing.T) {
	r := newLiveRig(t)
	failing := r.stream(r.get(nil, "sql", "SELECT id FROM t WHERE id + 9223372036854775800 > 0"))
	failing.until("ready")
	drained := r.stream(r.get(nil, "sql", "SELECT id FROM t"))
	drained.until("ready")
	r.write(r.row(100, "too much"))
	all := failing.until("error")
	var reply wire.ErrorReply
	if err := json.Unmarshal([]byte(all[len(all)-1].data), &reply); err != nil || reply.Error.Code != "out_of_range" || reply.Error.SQLState == "" {
		t.Errorf("got %v, %v", all, err)
	}
	if f, ok := failing.next(); ok || failing.lines.Err() != nil {
		t.Errorf("after the error: %v, %v", f, failing.lines.Err())
	}
	drained.until("insert")
	if err := r.registry.Close(); err != nil {
		t.Error(err)
	}
	for {
		f, ok := drained.next()
		if !ok {
			break
		}
		if f.event != "progress" {
			t.Errorf("got %v", f)
		}
	}
	if err := drained.lines.Err(); err != nil {
		t.Errorf("the stream was broken off: %v", err)
	}
	expectRefusal(t, r.get(nil, "sql", "SELECT id FROM t"), 503, problem.ShuttingDown)
}

// TestSlowClient stalls one client while another client and the writer continue. The stalled client
// must still receive every event afterward.
func TestSlowClient(t *testing.T) {
	r := newLiveRig(t)
	slow := r.stream(r.get(nil, "sql", "SELECT id, name FROM t"))
	slow.until("ready")
	quick := r.stream(r.get(nil, "sql", "SELECT id FROM t"))
	quick.until("ready")
	const batches, size = 40, 50
	text := strings.Repeat("x", 5000) // 10 MB in all: more than any socket buffer
	for b := range batches {
		var batch []mutation.Mutation
		for i := range size {
			batch = append(batch, r.row(int64(b*size+i), text))
		}
		r.write(batch...)
	}
	for _, c := range []*sseClient{quick, slow} {
		seen := map[string]bool{}
		for len(seen) < batches*size {
			f := c.until("insert")
			id := f[len(f)-1].id
			if seen[id] {
				t.Fatalf("%s twice", id)
			}
			seen[id] = true
		}
	}
}

// An EventSource gives up after an error status, or after a response that its page may not read.
func TestEventSourceOutlastsAStart(t *testing.T) {
	t.Parallel()
	const site = "https://app.example"
	for accept, status := range map[string]int{"text/event-stream": http.StatusOK, "*/*": http.StatusServiceUnavailable} {
		r, w := httptest.NewRequest(http.MethodGet, "/v1/subscribe?sql=FROM+t", nil), httptest.NewRecorder()
		r.Header = http.Header{"Accept": {accept}, "Origin": {site}}
		StartingHandler(new(readiness.Reasons), nil, []string{site}).ServeHTTP(w, r)
		retries := strings.HasPrefix(w.Body.String(), "retry: 1000\n\nevent: error\n")
		if w.Code != status || retries != (status == http.StatusOK) || w.Header().Get("Access-Control-Allow-Origin") != site {
			t.Errorf("%s: %d %v %s", accept, w.Code, w.Header(), w.Body)
		}
	}
}
