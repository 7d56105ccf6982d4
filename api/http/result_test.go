package http

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestResultLimit checks that a JSON document ends with an error once it is too large, whether or
// not sending has started. The limit does not apply to other formats.
func TestResultLimit(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for _, most := range []int64{1000, 2 * response.BufferBytes} {
		s := newStack(t, RequestLimits{Result: most})
		const many = `{"sql":"SELECT range FROM range(1000000)"}`
		a := s.do(http.MethodPost, "/v1/sql", strings.NewReader(many))
		if most < response.BufferBytes {
			if e := s.checkError(a, "small limit", problem.BodyTooLarge); !strings.Contains(e.Hint, mediaNDJSON) {
				t.Errorf("hint: %s", e.Hint)
			}
		} else {
			var reply wire.SQLReply
			a.decode(t, &reply)
			if reply.Error == nil || reply.Error.Code != string(problem.BodyTooLarge) || !reply.Results[0].Incomplete || int64(len(a.body)) > most+1000 {
				t.Errorf("%d bytes, error %+v", len(a.body), reply.Error)
			}
		}
		if a := s.do(http.MethodPost, "/v1/sql", strings.NewReader(many), "Accept", mediaNDJSON); strings.Count(string(a.body), "\n") < 1000000 {
			t.Errorf("as NDJSON: %d bytes", len(a.body))
		}
		s.sql("SELECT 1")
	}
}

// TestQueryEndsWithItsClient checks that a nonterminating query is canceled when its client
// disconnects before the first row.
func TestQueryEndsWithItsClient(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	ended := make(chan struct{})
	listener := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer close(ended)
		s.server.ServeHTTP(w, r)
	}))
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	const endless = `{"sql":"SELECT count(*) FROM range(10000000) a, range(10000000) b WHERE a.range * b.range % 7 = 1"}`
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, listener.URL+"/v1/sql", strings.NewReader(endless))
	must(t, err)
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		if reply, err := listener.Client().Do(r); err == nil {
			reply.Body.Close()
			t.Error("the endless query was answered")
		}
	}()
	for running := false; !running; {
		running = strings.Contains(string(s.do(http.MethodGet, "/metrics", nil).body), `kalam_query_statements_total{way="duckdb"} 1`)
	}
	hangUp()
	select {
	case <-ended:
		<-answered
		listener.Close()
	case <-time.After(time.Minute):
		t.Fatal("the query runs on")
	}
}
