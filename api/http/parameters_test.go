package http

import (
	"net/http"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/internal/problem"
)

// TestMisspelledParametersAreRefused sends an unknown query parameter to every /v1 route.
func TestMisspelledParametersAreRefused(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	paths := strings.NewReplacer(":namespace", "app", ":table", "items", "*", "1", ":name", "x", ":change", "add", ":id", "x")
	routes := 0
	for _, r := range s.server.echo.Routes() {
		if !strings.HasPrefix(r.Path, "/v1/") {
			continue
		}
		routes++
		a := s.do(r.Method, paths.Replace(r.Path)+"?colour=red", nil)
		if e := s.checkError(a, r.Method+" "+r.Path, problem.BadRequest); !strings.Contains(e.Message, `"colour"`) {
			t.Errorf("%s %s: %+v", r.Method, r.Path, e)
		}
	}
	if routes < 10 {
		t.Errorf("%d routes", routes)
	}
	for query, name := range map[string]string{
		itemsPath + "?mdoe=upsert": "mode", itemsPath + "?atomc=true": "atomic", itemsPath + "/1?atleast=latest": "at_least",
		"/v1/subscribe?sql=SELECT+id+FROM+app.items&snapshott=false": "snapshot",
	} {
		method := http.MethodPost
		if strings.HasPrefix(query, "/v1/subscribe") || strings.Contains(query, "/1?") {
			method = http.MethodGet
		}
		if e := s.checkError(s.do(method, query, strings.NewReader(`{"id":9,"name":"x"}`)), query, problem.BadRequest); e.Hint != "did you mean "+name+"?" {
			t.Errorf("%s: %+v", query, e)
		}
	}
	s.checkError(s.do(http.MethodPost, itemsPath+"?mode=upsert;atomic=true", nil), "a semicolon", problem.BadRequest)
	s.write(itemsPath+"?_=1733&lastEventId=&mode=insert", `{"id":9,"name":"x"}`)
}

// TestMisspelledMembersAreRefused sends an unknown member in each body that is one JSON object.
func TestMisspelledMembersAreRefused(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	for _, c := range []struct{ path, body, want string }{
		{"/v1/sql", `{"sql":"SELECT 1","time_out_ms":5}`, "did you mean timeout_ms?"},
		{"/v1/subscribe", `{"sql":"SELECT id FROM app.items","snapshott":false}`, "did you mean snapshot?"},
		{"/v1/subscriptions/x/ack", `{"positions":"1:1"}`, "did you mean position?"},
	} {
		if e := s.checkError(s.do(http.MethodPost, c.path, strings.NewReader(c.body)), c.path, problem.BadRequest); e.Hint != c.want {
			t.Errorf("%s: %+v", c.path, e)
		}
	}
}

func TestLastEventIDAsParameter(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	at := s.write(itemsPath, `{"id":1,"name":"a"}`).Position
	s.write(itemsPath, `{"id":2,"name":"b"}`)
	if got := eventsOf(s.poll("sql", "SELECT id FROM app.items", "poll", "60", "from", "1:1", request.LastEventParameter, at)); got != "subscribed ready insert" {
		t.Errorf("behind the first row: %s", got)
	}
}
