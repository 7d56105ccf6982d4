package mux

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"
)

// rig is a server that answers each message with itself, and each HTTP request with "over HTTP".
type rig struct {
	t      *testing.T
	url    string
	client *http.Client
	// answers a message, unless it returns ""; default the message itself
	answer func(message string) string
	// closes the first WebSocket at the first ping, in place of answers; nil: nothing does
	pinged chan struct{}
	opened atomic.Int32 // WebSockets asked for
	users  sync.Map     // Authorizations of the WebSockets
}

func newRig(t *testing.T) *rig {
	t.Helper()
	r := &rig{t: t}
	s := httptest.NewServer(r)
	t.Cleanup(s.Close)
	server, err := url.Parse(s.URL + "/db/")
	if err != nil {
		t.Fatal(err)
	}
	r.url = s.URL + "/db"
	base := new(http.Transport)
	r.client = &http.Client{Transport: New(server, base, base, time.Minute)}
	t.Cleanup(r.client.CloseIdleConnections)
	return r
}

func (r *rig) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	if q.URL.Path != "/db/v1/ws" {
		_, _ = io.WriteString(w, "over HTTP")
		return
	}
	first := r.opened.Add(1) == 1
	r.users.Store(q.Header.Get("Authorization"), true)
	if q.Header.Get("Authorization") == "nobody" {
		http.Error(w, "no WebSockets here", http.StatusForbidden)
		return
	}
	options := &websocket.AcceptOptions{OnPingReceived: func(context.Context, []byte) bool {
		if r.pinged != nil && first {
			close(r.pinged)
		}
		return true
	}}
	conn, err := websocket.Accept(w, q, options)
	if err != nil {
		r.t.Error(err)
		return
	}
	defer conn.CloseNow()
	if r.pinged != nil && first {
		go func() {
			<-r.pinged
			_ = conn.CloseNow()
		}()
		_, _, _ = conn.Read(q.Context())
		_, _, _ = conn.Read(q.Context())
		return
	}
	for {
		_, text, err := conn.Read(q.Context())
		if err != nil {
			return
		}
		var m struct{ ID string }
		if err := json.Unmarshal(text, &m); err != nil {
			r.t.Errorf("%s: %v", text, err)
		}
		body := string(text)
		if r.answer != nil {
			if body = r.answer(body); body == "" {
				return
			}
		}
		if err := conn.Write(q.Context(), websocket.MessageText, fmt.Appendf(nil, `{"id":%q,"status":201,"body":%s}`, m.ID, body)); err != nil {
			return
		}
	}
}

// ask returns the body of the answer to a request, whose header is pairs of names and values.
func (r *rig) ask(ctx context.Context, method, path, body string, header ...string) (string, error) {
	var in io.Reader
	if body != "" {
		in = strings.NewReader(body)
	}
	q, err := http.NewRequestWithContext(ctx, method, r.url+path, in)
	if err != nil {
		r.t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		q.Header.Set(header[i], header[i+1])
	}
	response, err := r.client.Do(q)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return string(text), err
}

func TestWhatGoesWhere(t *testing.T) {
	r := newRig(t)
	const byHTTP = "over HTTP"
	long := `[{"a":"` + strings.Repeat("x", largestBody) + `"}]`
	for _, c := range []struct{ method, path, body, want string }{
		{"POST", "/v1/tables/a%20b/t/rows?mode=upsert&atomic=true", `[{"id":1}]`, `{"type":"rows","namespace":"a b","table":"t","mode":"upsert","atomic":true,"body":[{"id":1}],"id":`},
		{"GET", "/v1/tables/a/%22t%22/rows/x%2Fy/z?at_least=1%3A5", "", `{"type":"row","key":"x%2Fy/z","namespace":"a","table":"\"t\"","at_least":"1:5","id":`},
		{"POST", "/v1/tables/a/t/rows?rejects=b", `{}`, byHTTP},
		{"POST", "/v1/tables/a/t/rows?atomic=perhaps", `{}`, byHTTP},
		{"POST", "/v1/tables/a/t/rows", `{}{}`, byHTTP},
		{"POST", "/v1/tables/a/t/rows", long, byHTTP},
		{"POST", "/v1/tables/a/t/rows", "", byHTTP},
		{"GET", "/v1/tables/a/t/rows", "", byHTTP},
		{"POST", "/v1/sql", `{"sql":"SELECT 1"}`, byHTTP},
		{"DELETE", "/v1/tables/a/t/rows/1", "", byHTTP},
	} {
		if got, err := r.ask(t.Context(), c.method, c.path, c.body); err != nil || !strings.HasPrefix(got, c.want) {
			t.Errorf("%s %s: %.200s, %v", c.method, c.path, got, err)
		}
	}
	if got, err := r.ask(t.Context(), "GET", "/v1/tables/a/t/rows/1", "", "X-Request-Id", "7"); got != byHTTP || err != nil {
		t.Errorf("with a header of its own: %s, %v", got, err)
	}
	if got, err := r.ask(t.Context(), "POST", "/v1/tables/a/t/rows", "{}", "Idempotency-Key", `"k"`, "Content-Type", "application/json"); !strings.Contains(got, `"idempotency_key":"\"k\"","body":{}`) || err != nil {
		t.Errorf("with a key: %s, %v", got, err)
	}
	if r.opened.Load() != 1 {
		t.Errorf("%d WebSockets", r.opened.Load())
	}
}

func TestManyAtOnce(t *testing.T) {
	r := newRig(t)
	var asking sync.WaitGroup
	for i := range 64 {
		asking.Go(func() {
			user := fmt.Sprint("user ", i%2)
			for n := range 100 {
				key := fmt.Sprintf("%d-%d", i, n)
				got, err := r.ask(t.Context(), "GET", "/v1/tables/a/t/rows/"+key, "", "Authorization", user)
				if !strings.Contains(got, `"key":"`+key+`"`) || err != nil {
					t.Errorf("%s: %s, %v", key, got, err)
				}
			}
		})
	}
	asking.Wait()
	if _, ok := r.users.Load("user 1"); r.opened.Load() != 2 || !ok {
		t.Errorf("%d WebSockets for two users", r.opened.Load())
	}
}

// TestNoWebSockets sends everything over HTTP, and does not ask for a WebSocket each time.
func TestNoWebSockets(t *testing.T) {
	r := newRig(t)
	for range 3 {
		if got, err := r.ask(t.Context(), "GET", "/v1/tables/a/t/rows/1", "", "Authorization", "nobody"); got != "over HTTP" || err != nil {
			t.Errorf("%s, %v", got, err)
		}
	}
	if r.opened.Load() != 1 {
		t.Errorf("asked %d times", r.opened.Load())
	}
}

// TestLostAnswers sends again what the server may get twice.
func TestLostAnswers(t *testing.T) {
	r := newRig(t)
	var got atomic.Int32
	r.answer = func(m string) string {
		if got.Add(1)%2 == 1 {
			return "" // and the connection is closed
		}
		return m
	}
	if _, err := r.ask(t.Context(), "GET", "/v1/tables/a/t/rows/1", ""); err != nil || got.Load() != 2 {
		t.Errorf("a read: %v after %d messages", err, got.Load())
	}
	if _, err := r.ask(t.Context(), "POST", "/v1/tables/a/t/rows", "{}", "Idempotency-Key", "k"); err != nil || got.Load() != 4 {
		t.Errorf("a write with a key: %v after %d messages", err, got.Load())
	}
	if _, err := r.ask(t.Context(), "POST", "/v1/tables/a/t/rows", "{}"); !errors.Is(err, errLost) || got.Load() != 5 {
		t.Errorf("a write without one: %v after %d messages", err, got.Load())
	}
}

// TestLeaving ends the wait for an answer with the request's context, and leaves the others alone.
func TestLeaving(t *testing.T) {
	r := newRig(t)
	arrived, answered := make(chan struct{}), make(chan struct{})
	r.answer = func(m string) string {
		close(arrived)
		<-answered
		r.answer = nil
		return m
	}
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-arrived
		cancel()
	}()
	if _, err := r.ask(ctx, "GET", "/v1/tables/a/t/rows/1", ""); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	close(answered)
	if got, err := r.ask(t.Context(), "GET", "/v1/tables/a/t/rows/2", ""); !strings.Contains(got, `"key":"2"`) || err != nil {
		t.Errorf("%s, %v", got, err)
	}
	if r.opened.Load() != 1 {
		t.Errorf("%d WebSockets", r.opened.Load())
	}
}

// manualDeadline is a context whose deadline passes when the embedded context is canceled.
type manualDeadline struct{ context.Context }

func (c manualDeadline) Err() error {
	if c.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

// TestSilence tries another connection after a deadline by which nothing came.
func TestSilence(t *testing.T) {
	r := newRig(t)
	stuck := make(chan struct{})
	ctx, expire := context.WithCancelCause(t.Context())
	defer expire(nil)
	r.answer = func(m string) string {
		if strings.Contains(m, `"key":"stuck"`) {
			expire(context.DeadlineExceeded)
			<-stuck
		}
		return m
	}
	if _, err := r.ask(manualDeadline{ctx}, "GET", "/v1/tables/a/t/rows/stuck", ""); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
	if got, err := r.ask(t.Context(), "GET", "/v1/tables/a/t/rows/2", ""); !strings.Contains(got, `"key":"2"`) || err != nil {
		t.Errorf("%s, %v", got, err)
	}
	close(stuck)
	if r.opened.Load() != 2 {
		t.Errorf("%d WebSockets", r.opened.Load())
	}
}

// TestForgottenConnection asks again when the server has dropped a connection and could not say so.
func TestForgottenConnection(t *testing.T) {
	r := newRig(t)
	r.pinged = make(chan struct{})
	got, err := r.ask(t.Context(), "GET", "/v1/tables/a/t/rows/forgotten", "")
	if !strings.Contains(got, `"key":"forgotten"`) || err != nil || r.opened.Load() != 2 {
		t.Errorf("%s, %v, %d WebSockets", got, err, r.opened.Load())
	}
}
