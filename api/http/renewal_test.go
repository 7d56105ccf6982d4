package http

import (
	"encoding/json"
	"net/http"
	"net/url"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/subscribe"
)

// newTeam returns a stack with a table that the users ann and bob may subscribe to, and a listener
// for each of them.
func newTeam(t *testing.T) (root, ann, bob *stack) {
	t.Helper()
	root = newItems(t, RequestLimits{})
	root.sql("CREATE USER ann; CREATE USER bob; GRANT SUBSCRIBE ON SCHEMA app TO ann; GRANT SUBSCRIBE ON SCHEMA app TO bob")
	user := func(name string) *stack {
		return root.serveAs(t, identity.Caller{Name: name, Access: identity.Connect | identity.Subscribe})
	}
	return root, user("ann"), user("bob")
}

const itemsQuery = "SELECT * FROM app.items"

// TestRevokedRightsEndStreams revokes SUBSCRIBE from ann and then drops her account, while she has
// live queries open on every transport. Unauthenticated callers lose their live queries when root
// is given a password.
func TestRevokedRightsEndStreams(t *testing.T) {
	t.Parallel()
	const protect = "ALTER USER root PASSWORD 'correct horse'"
	for statement, code := range map[string]problem.Code{
		"REVOKE SUBSCRIBE ON SCHEMA app FROM ann": problem.Forbidden,
		"ALTER USER ann NOLOGIN":                  problem.Unauthorized,
		protect:                                   problem.Unauthorized,
	} {
		t.Run(statement, func(t *testing.T) {
			t.Parallel()
			root, ann, bob := newTeam(t)
			if statement == protect {
				nobody := identity.Root
				nobody.Login.Open = true
				ann, root = root.serveAs(t, nobody), root.serveAs(t, identity.Root)
			}
			path := "/v1/subscribe?sql=" + url.QueryEscape(itemsQuery)
			_, hers := ann.open(path)
			_, his := bob.open(path)
			socket := ann.dial(t)
			socket.send(`{"type":"subscribe","id":"1","body":{"sql":%q}}`, itemsQuery)
			socket.next("1", "ready")
			hers.until("ready")
			his.until("ready")
			polled := make(chan wire.PollReply, 1)
			from := ann.poll("sql", itemsQuery, "poll", "0").Position
			go func() { polled <- ann.poll("name", "polled", "sql", itemsQuery, "from", from, "poll", "60") }()
			for first(root.sql("SELECT id FROM system.live_queries WHERE id LIKE '%polled'")) == "" {
				runtime.Gosched() // a poll that comes after the statement is refused instead
			}
			root.sql(statement)
			frames := hers.until("error")
			if last := frames[len(frames)-1]; !strings.Contains(last.data, string(code)) {
				t.Errorf("the stream ends with %+v", last)
			}
			if code == problem.Unauthorized {
				if why, status := socket.ended(); why == nil || why.Code != string(code) || status != websocket.StatusPolicyViolation {
					t.Errorf("the socket ends with %+v, %d", why, status)
				}
			} else if m := socket.next("1", "error"); !strings.Contains(string(m.Data), string(code)) {
				t.Errorf("the live query on the socket ends with %+v", m)
			}
			if got := eventsOf(<-polled); !strings.Contains(got, "error") {
				t.Errorf("the poll gets %s", got)
			}
			root.sql("INSERT INTO app.items (id, name) VALUES (4711, 'x')")
			his.until("insert")
		})
	}
}

// TestStreamDoesNotOutliveEarlierRevocation opens streams as a caller who authenticated before a
// revocation. This simulates a request that is delayed between authentication and subscription.
func TestStreamDoesNotOutliveEarlierRevocation(t *testing.T) {
	t.Parallel()
	root, ann, _ := newTeam(t)
	root.sql("ALTER USER ann NOLOGIN")
	_, stream := ann.open("/v1/subscribe?sql=" + url.QueryEscape(itemsQuery))
	if f, _ := stream.next(); f.event != "error" || !strings.Contains(f.data, string(problem.Unauthorized)) {
		t.Errorf("the stream begins with %+v", f)
	}
	if got := eventsOf(ann.poll("sql", itemsQuery, "poll", "0")); got != "error" {
		t.Errorf("the poll gets %s", got)
	}
	if why, _ := ann.dial(t).ended(); why == nil || why.Code != string(problem.Unauthorized) {
		t.Errorf("the socket ends with %+v", why)
	}
}

// TestCredentialsAreRenewed opens streams with a token that expires soon unless it is renewed.
func TestCredentialsAreRenewed(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	root := newItems(t, RequestLimits{})
	root.sql("GRANT SUBSCRIBE ON SCHEMA app TO authenticated")
	// Tokens expire by the registry's clock. It is ahead, so that none expires by the system clock.
	now := clock.NewManual(time.Now().Add(time.Hour))
	must(t, root.options.Registry.Close())
	root = root.beside(t, func(o *Options) {
		registry := subscribe.New(subscribe.Options{Log: o.Log, Materializer: o.Materializer, Writer: o.Writer, Logger: o.Logger, Clock: now})
		t.Cleanup(func() { must(t, registry.Close()) })
		o.Registry = registry
	})
	guest := func(name string, lasts time.Duration) *stack {
		login := identity.Login{Foreign: true, Expires: now.Now().Add(lasts).UnixMicro()}
		return root.serveAs(t, identity.Caller{Name: name, Access: identity.Connect | identity.Subscribe, Login: login})
	}
	short, long, other := guest("ann", 8*time.Second), guest("ann", time.Hour), guest("bob", time.Hour)
	path := "/v1/subscribe?sql=" + url.QueryEscape(itemsQuery)
	_, renewed := short.open(path)
	_, forgotten := short.open(path)
	var opened wire.Subscribed
	must(t, json.Unmarshal([]byte(renewed.until("subscribed")[0].data), &opened))
	frames := renewed.until(wire.Expiring)
	var expiry wire.Expiry
	must(t, json.Unmarshal([]byte(frames[len(frames)-1].data), &expiry))
	if left := expiry.At.Sub(now.Now()); left > 8*time.Second {
		t.Errorf("it expires in %s", left)
	}
	renew := "/v1/subscriptions/" + opened.ID + "/renew"
	root.checkError(other.do(http.MethodPost, renew, http.NoBody), "another user", problem.UnknownLiveQuery)
	if a := long.do(http.MethodPost, renew, http.NoBody); a.status != http.StatusOK {
		t.Fatalf("renew: %d %s", a.status, a.body)
	}
	now.Move(8 * time.Second)
	frames = forgotten.until("error")
	if last := frames[len(frames)-1]; !strings.Contains(last.data, string(problem.Unauthorized)) {
		t.Errorf("the other stream ends with %+v", last)
	}
	root.sql("INSERT INTO app.items (id, name) VALUES (4711, 'x')")
	renewed.until("insert")
}

// TestPoliciesOnStreams subscribes ann to her team's items during continuous writes, and moves her
// to another team and back.
func TestPoliciesOnStreams(t *testing.T) {
	t.Parallel()
	root, ann, _ := newTeam(t)
	root.sql(`CREATE TABLE app.members (who TEXT, team TEXT, PRIMARY KEY (who, team));
		CREATE POLICY mine ON app.items USING (name IN (SELECT team FROM app.members WHERE who = current_user_id()));
		INSERT INTO app.members VALUES ('ann', 'red');
		INSERT INTO app.items (id, name) VALUES (1, 'red'), (2, 'blue')`)
	path := "/v1/subscribe?sql=" + url.QueryEscape("SELECT id, name FROM app.items")
	_, stream := ann.open(path)
	socket := ann.dial(t)
	socket.send(`{"type":"subscribe","id":"1","body":{"sql":"SELECT count(*) AS n FROM app.items"}}`)
	socket.next("1", "ready")
	if frames := stream.until("ready"); len(frames) != 3 || !strings.Contains(frames[1].data, `"red"`) {
		t.Errorf("ann begins with %v", frames)
	}
	var writing sync.WaitGroup
	done := make(chan struct{})
	writing.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			default:
				root.sql("INSERT INTO app.items (id, name) VALUES ($1, 'green') ON CONFLICT (id) DO UPDATE SET n = n + 1", 10+i%5)
			}
		}
	})
	// next returns the next change delivered to ann. Other users' writes also advance her position.
	next := func() string {
		for {
			f, ok := stream.next()
			if !ok {
				t.Fatal("the stream has ended")
			}
			if f.event != "progress" {
				return f.event + f.data
			}
		}
	}
	for _, step := range []struct{ sql, event, holds string }{
		{"INSERT INTO app.members VALUES ('bob', 'blue')", "", ""},
		{"INSERT INTO app.members VALUES ('ann', 'blue')", "insert", `"id":2`},
		{"UPDATE app.items SET name = 'red' WHERE id = 2", "update", `"new":{"id":2,"name":"red"}`},
		{"DELETE FROM app.members WHERE who = 'ann' AND team = 'blue'", "", ""},
		{"UPDATE app.items SET name = 'blue' WHERE id = 2", "delete", `"row":{"id":2,"name":"red"}`},
		{"DELETE FROM app.members WHERE who = 'ann'", "delete", `"id":1`},
	} {
		root.sql(step.sql)
		if step.event == "" {
			continue
		}
		if got := next(); !strings.HasPrefix(got, step.event) || !strings.Contains(got, step.holds) {
			t.Errorf("%s: ann is told %s", step.sql, got)
		}
	}
	close(done)
	writing.Wait()
	for m := socket.next("1", "update"); !strings.Contains(string(m.Data), `"new":{"n":0}`); m = socket.next("1", "update") {
		t.Logf("she counts %s", m.Data)
	}
}
