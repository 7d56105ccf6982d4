package http

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// store polls a named live query once.
func (s *stack) store(name, sql string) answer {
	s.t.Helper()
	return s.do(http.MethodGet, "/v1/subscribe?"+url.Values{"name": {name}, "sql": {sql}, "poll": {"0"}}.Encode(), nil)
}

func TestEachUserHasItsOwnLiveQueryNames(t *testing.T) {
	t.Parallel()
	root, ann, bob := newTeam(t)
	_, hers := ann.open("/v1/subscribe?name=inbox&sql=" + url.QueryEscape(itemsQuery))
	if got := hers.until("ready")[0].data; !strings.Contains(got, `"id":"inbox"`) {
		t.Errorf("ann's query starts with %s", got)
	}
	bob.checkError(bob.store("inbox", ""), "resuming another user's name", problem.UnknownLiveQuery)
	bob.checkError(bob.do(http.MethodGet, "/v1/subscribe?poll=0&id=ann/inbox", nil), "resuming another user's key", problem.UnknownLiveQuery)
	for _, name := range []string{"inbox", "ann/inbox"} {
		bob.checkError(bob.try("KILL LIVE QUERY '"+name+"'"), "killing "+name, problem.UnknownLiveQuery)
	}
	bob.post("/v1/subscriptions/inbox/ack", wire.Ack{Position: bob.poll("name", "inbox", "sql", "SELECT id FROM app.items", "poll", "0").Position})
	ann.post("/v1/subscriptions/inbox/renew", nil)
	if got := first(bob.sql("SELECT id, owner FROM system.live_queries")); got != `"inbox"|"bob"` {
		t.Errorf("bob sees %s", got)
	}
	root.checkError(root.try("KILL LIVE QUERY 'inbox'"), "a name that two users have", problem.DuplicateLiveQuery)
	bob.sql("KILL LIVE QUERY 'inbox'")
	root.sql("INSERT INTO app.items (id, name) VALUES (1, 'x')")
	hers.until("insert")
	root.sql("KILL LIVE QUERY 'inbox'")
	hers.until("error")
}

func TestAnonymousVisitorsDoNotShareLiveQueries(t *testing.T) {
	t.Parallel()
	root := newItems(t, RequestLimits{})
	root.sql("CREATE ROLE anonymous; GRANT SELECT, SUBSCRIBE ON SCHEMA app TO anonymous")
	visitor := root.serveAs(t, identity.Caller{Name: "anonymous", Access: identity.Connect | identity.Select | identity.Subscribe})
	_, stream := visitor.open("/v1/subscribe?sql=" + url.QueryEscape(itemsQuery))
	stream.until("ready")
	id := ""
	for id == "" {
		id = strings.Trim(first(root.sql("SELECT id FROM system.live_queries")), `"`)
	}
	for _, table := range []string{"system.live_queries", "system.sessions"} {
		if got := first(visitor.sql("SELECT * FROM " + table)); got != "" {
			t.Errorf("a visitor sees %s in %s", got, table)
		}
	}
	visitor.checkError(visitor.try("KILL LIVE QUERY '"+id+"'"), "killing", problem.Forbidden)
	visitor.checkError(visitor.store("inbox", itemsQuery), "a name", problem.Forbidden)
	root.sql("INSERT INTO app.items (id, name) VALUES (1, 'x')")
	stream.until("insert")
}

func TestStoredLiveQueriesAreLimited(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	root, ann, bob := newTeam(t)
	root.sql("ALTER USER ann SET (live_queries = 3)")
	var clients sync.WaitGroup
	for i := range 10 {
		clients.Go(func() { ann.store(fmt.Sprint("early", i), itemsQuery) })
	}
	clients.Wait()
	for i := range 3 {
		ann.store(fmt.Sprint("late", i), itemsQuery)
	}
	names := strings.Fields(strings.ReplaceAll(first(ann.sql("SELECT id FROM system.live_queries")), `"`, ""))
	if len(names) != 3 {
		t.Fatalf("ann has stored %v", names)
	}
	ann.checkError(ann.store("more", itemsQuery), "a fourth name", problem.RateLimited)
	ann.poll("name", names[0], "poll", "0")
	ann.poll("name", names[0], "sql", "SELECT id FROM app.items", "replace", "true", "poll", "0")
	ann.sql("KILL LIVE QUERY '" + names[0] + "'")
	ann.poll("name", "more", "sql", itemsQuery, "poll", "0")

	large := wire.SubscribeRequest{SQL: itemsQuery + strings.Repeat(" ", 1_000_000), Poll: new(0.0)}
	for i := range 16 {
		large.Name = fmt.Sprint("large", i)
		bob.post("/v1/subscribe", large)
	}
	large.Name = "too.much"
	bob.checkError(bob.do(http.MethodPost, "/v1/subscribe", strings.NewReader(string(encode(large)))), "more than 16 MiB", problem.RateLimited)
}

func TestAcknowledgementNeedsAName(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	s.checkError(s.do(http.MethodPost, "/v1/subscriptions//ack", strings.NewReader(`{"position":"1:1"}`)), "no name", problem.BadRequest)
}

// TestKeyWithoutOwnerIsKilledByOwnerAndName uses a name owned by root, whose key has the format
// that earlier releases used for all users.
func TestKeyWithoutOwnerIsKilledByOwnerAndName(t *testing.T) {
	t.Parallel()
	root, ann, _ := newTeam(t)
	root.store("inbox", itemsQuery)
	ann.store("inbox", itemsQuery)
	root.checkError(root.try("KILL LIVE QUERY 'bob/inbox'"), "another owner", problem.UnknownLiveQuery)
	root.sql("KILL LIVE QUERY 'root/inbox'")
	if got := first(root.sql("SELECT string_agg(owner) FROM system.live_queries")); got != `"ann"` {
		t.Errorf("the queries of %s are left", got)
	}
}
