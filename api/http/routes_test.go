package http

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/http/account"
	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/ws"
	"kalamlog.dev/kalam/api/iceberg"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/query/call/errorclass"
)

// TestOpenAPIDescribesEveryRoute compares openapi.json with the routes, their query parameters and
// the members of their bodies.
func TestOpenAPIDescribesEveryRoute(t *testing.T) {
	t.Parallel()
	var doc struct {
		Paths map[string]map[string]struct {
			Parameters []struct{ In, Name string }
		}
		Components struct {
			Schemas map[string]*struct{ Properties map[string]any }
		}
	}
	must(t, json.Unmarshal(openAPIDocument, &doc))
	for _, m := range regexp.MustCompile(`"#/components/schemas/(\w+)"`).FindAllSubmatch(openAPIDocument, -1) {
		if name := string(m[1]); doc.Components.Schemas[name] == nil {
			t.Errorf("openapi.json has no schema %s", name)
		}
	}
	var described []string
	for path, methods := range doc.Paths {
		for method, operation := range methods {
			var query []string
			for _, p := range operation.Parameters {
				if p.In == "query" {
					query = append(query, p.Name)
				}
			}
			slices.Sort(query)
			described = append(described, fmt.Sprint(strings.ToUpper(method), " ", path, query))
		}
	}
	var routed []string
	for _, r := range new(Server).routes() {
		path := strings.NewReplacer(":namespace", "{namespace}", ":table", "{table}", ":change", "{change}", ":id/*", "{id}/{part}", ":id", "{id}", ":name", "{name}", "*", "{key}",
			":subject", "{subject}", ":version", "{version}", ":guid", "{guid}").Replace(r.path)
		routed = append(routed, fmt.Sprint(r.method, " ", path, slices.Sorted(slices.Values(r.parameters))))
	}
	slices.Sort(described)
	slices.Sort(routed)
	if !slices.Equal(described, routed) {
		t.Errorf("described %q\nrouted    %q", described, routed)
	}
	for _, body := range []reflect.Type{
		reflect.TypeFor[wire.SQLRequest](), reflect.TypeFor[wire.SubscribeRequest](), reflect.TypeFor[wire.SocketRequest](), reflect.TypeFor[wire.Ack](),
	} {
		got, want := slices.Sorted(maps.Keys(doc.Components.Schemas[body.Name()].Properties)), slices.Sorted(slices.Values(request.MembersOf(body)))
		if body == reflect.TypeFor[wire.SubscribeRequest]() {
			want = slices.Sorted(slices.Values(append(want, "queries"))) // see liveRequest
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s is described with %q, and has %q", body.Name(), got, want)
		}
	}
}

// TestEveryRouteAsksForItsAccess calls each route as a caller without privileges, and as one with
// all privileges except those that the route requires.
func TestEveryRouteAsksForItsAccess(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	for _, r := range s.server.routes() {
		name := r.method + " " + r.path
		if r.access == 0 {
			t.Errorf("%s has no access", name)
		}
		for _, caller := range []identity.Caller{{}, {Name: "nobody"}, {Name: "other", Access: ^r.access}} {
			a := s.as(caller, r.method, strings.NewReplacer(":namespace", "app", ":table", "items", ":change", "add", ":id", "x", ":name", "x", "*", "1").Replace(r.path))
			if r.access&identity.Public != 0 {
				if a.status >= http.StatusBadRequest && r.path != "/v1/auth/setup" && !account.IsSessionPath(r.path) {
					t.Errorf("%s is public and says %d, %s", name, a.status, a.body)
				}
				continue
			}
			code := problem.Forbidden
			if caller.Name == "" && r.access != 0 {
				code = problem.Unauthorized
			}
			if strings.HasPrefix(r.path, schemaregistry.Prefix) { // its errors have another form
				if want := errorclass.Of(code).Status; a.status != want || !strings.Contains(string(a.body), fmt.Sprintf(`"error_code":%d`, want)) {
					t.Errorf("%s: status %d, %s, want %d", name, a.status, a.body, want)
				}
				continue
			}
			if iceberg.Serves(r.path) {
				if strings.HasPrefix(r.path, iceberg.FilesPrefix) { // S3 has no status 401
					code = problem.Forbidden
				}
				if want := errorclass.Of(code).Status; a.status != want {
					t.Errorf("%s: status %d, %s, want %d", name, a.status, a.body, want)
				}
				continue
			}
			s.checkError(a, name, code)
		}
	}
}

// as sends a request on behalf of a caller.
func (s *stack) as(caller identity.Caller, method, path string) answer {
	w := httptest.NewRecorder()
	r := httptest.NewRequestWithContext(identity.NewContext(context.Background(), caller), method, path, strings.NewReader("{}"))
	s.server.ServeHTTP(w, r)
	return answer{status: w.Code, header: w.Header(), body: w.Body.Bytes()}
}

// TestSocketRequestsAskForTheirAccess sends every kind of request as a caller who is only permitted
// to connect.
func TestSocketRequestsAskForTheirAccess(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	s.sql("CREATE USER ann")
	for kind, k := range ws.Kinds {
		others := identity.Connect &^ k.Access
		// Any connected caller may send a new token, or statements, which are authorized
		// separately.
		if kind == "sql" || kind == "auth" || kind == "close" {
			continue
		}
		c := s.serveAs(t, identity.Caller{Name: "ann", Access: others}).dial(t)
		c.send(`{"type":%q,"id":"1","table":"items","namespace":"app","key":"1","name":"x","credit":1,"body":{}}`, kind)
		if k.Access&identity.Public != 0 {
			if m := c.next("1", ""); m.Status != http.StatusOK {
				t.Errorf("%s is public and says %d, %s", kind, m.Status, m.Body)
			}
			continue
		}
		c.refused("1", http.StatusForbidden, problem.Forbidden)
	}
}

// serveAs opens a listener that runs all requests as caller.
func (s *stack) serveAs(t *testing.T, caller identity.Caller) *stack {
	t.Helper()
	listener := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.server.ServeHTTP(w, r.WithContext(identity.NewContext(r.Context(), caller)))
	}))
	t.Cleanup(listener.Close)
	other := *s
	other.url = listener.URL
	return &other
}
