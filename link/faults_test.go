package link

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/api/wire"
)

// gateway sets the state of the test's gateway to the shared server, and returns its address.
func gateway(t *testing.T, state string) string {
	t.Helper()
	address, err := ask(t.Context(), http.MethodPost, os.Getenv("LINKTEST_RIG")+"/gateways/"+url.PathEscape(t.Name())+"/"+state)
	must(t, err)
	return address
}

func tokenOf(t *testing.T, root *Client, user string, seconds int) string {
	t.Helper()
	var reply wire.TokenReply
	body := fmt.Appendf(nil, `{"user": %q, "ttl_seconds": %d}`, user, seconds)
	must(t, root.call(within(t), &root.defaults, request{method: http.MethodPost, path: "/v1/auth/token", body: body}, &reply))
	return reply.Token
}

// awaitWrites returns when the client has so many unfinished writes.
func awaitWrites(t *testing.T, c *Client, n int) {
	t.Helper()
	for ctx, o := within(t), &c.session.Load().writes; ; must(t, wait(ctx, time.Millisecond)) {
		got := 0
		o.mu.Lock()
		for _, q := range o.queues {
			got += q.inLine
		}
		o.mu.Unlock()
		if got == n {
			return
		}
	}
}

var quiet = OnRetry(func(error) {})

func TestOrderThroughOutage(t *testing.T) {
	table := newTable(t, shared(t), "(id BIGINT PRIMARY KEY) WITH (partitions = 1)")
	c := newClient(t, gateway(t, "down"), quiet)
	var writes sync.WaitGroup
	var want []string
	for id := range 12 {
		want = append(want, strconv.Itoa(id))
		writes.Go(func() {
			var err error
			if id%3 == 0 {
				_, err = c.Exec(within(t), "INSERT INTO "+table+" VALUES ($1)", Params(id))
			} else {
				_, err = c.Table(table).Insert(within(t), map[string]int{"id": id})
			}
			if err != nil {
				t.Error(err)
			}
		})
		awaitWrites(t, c, id+1)
	}
	gateway(t, "up")
	writes.Wait()
	results, err := c.Exec(within(t), "SELECT string_agg(id::TEXT, ',' ORDER BY _offset) FROM "+table)
	must(t, err)
	if got := string(results[0].Rows[0][0]); got != `"`+strings.Join(want, ",")+`"` {
		t.Errorf("the order was %s", got)
	}
}

func TestWriteOrder(t *testing.T) {
	ready := func(turns ...*turn) (got []bool) {
		for _, one := range turns {
			got = append(got, one.ready == nil)
		}
		return got
	}
	synctest.Test(t, func(t *testing.T) {
		var o writeOrder
		a, b := o.enter("ann"), o.enter("ann")
		time.Sleep(2 * leastOverdue)
		c, d, other := o.enter("ann"), o.enter("ann"), o.enter("bob")
		if got := ready(a, b, c, d, other); !slices.Equal(got, []bool{true, true, false, false, true}) {
			t.Fatalf("behind an overdue write: %v", got)
		}
		b.failed(errSilent)
		a.leave(true)
		if got := ready(b, c, d); !slices.Equal(got, []bool{true, false, false}) {
			t.Fatalf("behind a retry: %v", got)
		}
		if _, err := d.wait(t.Context(), time.Minute); !errors.Is(err, errSilent) {
			t.Fatalf("after its patience: %v", err)
		}
		d.leave(false)
		b.leave(true)
		// Eight goroutines that write without a pause become concurrent again.
		busy := []*turn{c}
		for range 2 * catchUpWrites {
			if busy = append(busy, o.enter("ann")); len(busy) > 8 {
				busy[0].leave(true)
				busy = busy[1:]
			}
		}
		if got := ready(busy...); slices.Contains(got, false) {
			t.Errorf("after the outage: %v", got)
		}
	})
}

func TestIsQuery(t *testing.T) {
	for sql, want := range map[string]bool{
		"SELECT updated FROM t;": true, "-- a\n/* b **/ (select 1)": true, "WITH a AS (SELECT 1) FROM a": true,
		"WITH a AS (SELECT 1) DELETE FROM t": false, "SELECT 1; DROP TABLE t": false, "/* select */ DROP TABLE t": false,
	} {
		if got := isQuery(sql); got != want {
			t.Errorf("%s: %t", sql, got)
		}
	}
}

func TestSilentConnection(t *testing.T) {
	c := newClient(t, gateway(t, "up"), quiet, Timeout(300*time.Millisecond))
	table := newTable(t, c, "(id BIGINT PRIMARY KEY)")
	for id := range 2 { // the first one opens the connection for rows
		gateway(t, "mute")
		_, err := c.Table(table).Insert(within(t), map[string]int{"id": id})
		must(t, err)
	}
	_, err := c.Exec(within(t), "SELECT 1")
	must(t, err)
	gateway(t, "mute")
	_, err = c.Exec(within(t), "INSERT INTO "+table+" VALUES (2)")
	must(t, err)
}

func TestSilence(t *testing.T) {
	for name, c := range map[string]struct {
		running string // the answer to the question whether the statement runs; empty: none
		sent    int32
		err     error
	}{
		"a slow statement":        {`{"running":true}`, 1, nil},
		"another node is asked":   {`{"running":false}`, 5, nil},
		"the server stays silent": {"", 3, errSilent},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var sent atomic.Int32
				server := roundTrip(func(r *http.Request) (*http.Response, error) {
					reply, delay := c.running, time.Duration(0)
					if r.Method == http.MethodPost {
						sent.Add(1)
						reply, delay = `{"results":[]}`, 95*time.Second
					}
					if c.running == "" {
						delay = time.Hour
					}
					if err := wait(r.Context(), delay); err != nil {
						return nil, err
					}
					return answer(http.StatusOK, strings.NewReader(reply)), nil
				})
				client, err := New("http://played", HTTPClient(&http.Client{Transport: server}), quiet)
				must(t, err)
				if _, err := client.Exec(t.Context(), "DELETE FROM t"); !errors.Is(err, c.err) || sent.Load() != c.sent {
					t.Errorf("%d attempts: %v", sent.Load(), err)
				}
			})
		})
	}
}

// expectEvents returns a function that checks the next events of a live query, except progress.
func expectEvents(t *testing.T, s *Subscription) func(want ...string) {
	next, stop := iter.Pull2(s.Messages())
	t.Cleanup(stop)
	return func(want ...string) {
		t.Helper()
		for len(want) > 0 {
			m, err, _ := next()
			must(t, err)
			var data struct{ Row struct{ ID string } }
			must(t, json.Unmarshal(m.Data, &data))
			if got := strings.TrimSpace(m.Event + " " + data.Row.ID); got == want[0] {
				want = want[1:]
			} else if got != "progress" && got != "subscribed" {
				t.Fatalf("got %s, want %s", got, want[0])
			}
		}
	}
}

func TestSetToken(t *testing.T) {
	root := shared(t)
	table := newTable(t, root, "(id TEXT PRIMARY KEY)")
	_, err := root.Exec(within(t), fmt.Sprintf(`INSERT INTO %[1]s VALUES ('ann'), ('bob');
		GRANT SELECT, INSERT, SUBSCRIBE ON %[1]s TO authenticated;
		CREATE POLICY own ON %[1]s USING (id = current_user) WITH CHECK (true)`, table))
	must(t, err)
	c := newClient(t, gateway(t, "up"), quiet, Token(tokenOf(t, root, "ann", 3600)))
	expect := expectEvents(t, c.Subscribe(within(t), "SELECT * FROM "+table))
	expect("row ann", "ready")
	bob := tokenOf(t, root, "bob", 3600)
	c.SetTokenFrom(func(context.Context) (string, error) { return bob, nil })
	expect("reset", "row bob", "ready")

	gateway(t, "down")
	failed := make(chan error)
	for n, id := range []string{"x", "y"} {
		go func() {
			_, err := c.Table(table).Insert(within(t), map[string]string{"id": id})
			failed <- err
		}()
		awaitWrites(t, c, n+1)
	}
	c.SetToken("")
	expect("reset")
	gateway(t, "up")
	for range 2 {
		if err := <-failed; !errors.Is(err, ErrUserChanged) {
			t.Errorf("a queued write: %v", err)
		}
	}
	expect("row ann", "row bob", "ready") // the test server lets everybody in as root
}

func TestUserChangesAsAnAttemptFails(t *testing.T) {
	c := shared(t, quiet)
	s, err := c.settingsFor(forClient, nil)
	must(t, err)
	err = c.again(within(t), s, &request{}, func(ctx context.Context) error {
		c.SetToken("")
		<-ctx.Done()
		return &Error{Status: http.StatusBadGateway}
	})
	if !errors.Is(err, ErrUserChanged) {
		t.Errorf("the request fails with %v", err)
	}
}

func TestPositionOfFormerUserIsNotAcknowledged(t *testing.T) {
	root := shared(t)
	table := newTable(t, root, "(id TEXT PRIMARY KEY)")
	_, err := root.Exec(within(t), "GRANT SELECT, SUBSCRIBE ON "+table+" TO authenticated")
	must(t, err)
	c := shared(t, quiet, Token(tokenOf(t, root, "ann", 3600)))
	s := c.Subscribe(within(t), "SELECT * FROM "+table, Name(table))
	expect := expectEvents(t, s)
	expect("ready")
	former := s.Position()
	_, err = root.Exec(within(t), "INSERT INTO "+table+" VALUES ('a')")
	must(t, err)
	expect("insert a")
	c.SetToken(tokenOf(t, root, "bob", 3600))
	expect("reset")
	if err := s.Acknowledge(within(t), former); !errors.Is(err, ErrUserChanged) {
		t.Errorf("after the reset: %v", err)
	}
	expect("row a", "ready")
	must(t, s.Acknowledge(within(t), former)) // the server ignores it
	s.Close()
	expectEvents(t, c.Subscribe(within(t), "SELECT * FROM "+table, Name(table)))("reset", "row a", "ready")
}

func TestChangeOfUserResetsAQueryThatHasNotConnected(t *testing.T) {
	for _, options := range [][]Option{nil, {Name("inbox")}, {From("1:5")}} {
		c := shared(t, quiet, Token("ann"))
		s := c.Subscribe(within(t), "SELECT * FROM notes", options...)
		c.SetToken("bob")
		expectEvents(t, s)("reset")
		if err := s.Acknowledge(within(t), "1:5"); !errors.Is(err, ErrUserChanged) {
			t.Errorf("acknowledge: %v", err)
		}
	}
}

func TestPositionOfBeforeAResetIsNotAcknowledged(t *testing.T) {
	c := shared(t)
	table := newTable(t, c, "(id TEXT PRIMARY KEY)")
	s := c.Subscribe(within(t), "SELECT * FROM "+table, Name(table), From(voidPosition))
	expect := expectEvents(t, s)
	expect("reset")
	must(t, s.Acknowledge(within(t), "invalid")) // it is not sent
	expect("ready")
	if s.Acknowledge(within(t), "invalid") == nil {
		t.Error("an acknowledgement after Ready was not sent")
	}
}

func TestLateToken(t *testing.T) {
	root := shared(t)
	table := newTable(t, root, "(id TEXT PRIMARY KEY)")
	_, err := root.Exec(within(t), "GRANT SUBSCRIBE ON "+table+" TO authenticated")
	must(t, err)
	token, retries := tokenOf(t, root, "guest", 1), 0
	c := shared(t, TokenFrom(func(context.Context) (string, error) { return token, nil }), OnRetry(func(error) {
		if retries++; retries == 2 {
			token = tokenOf(t, root, "guest", 3600)
			_, err := root.Table(table).Insert(within(t), map[string]string{"id": "a"})
			must(t, err)
		}
	}))
	for m, err := range c.Subscribe(within(t), "SELECT * FROM "+table).Messages() {
		must(t, err)
		if m.Event == "insert" || m.Event == "row" {
			break
		}
	}
	wrong := shared(t, TokenFrom(func(context.Context) (string, error) { return token + "wrong", nil }), OnRetry(func(err error) { t.Error(err) }))
	if _, err := wrong.Exec(within(t), "SELECT 1"); err == nil {
		t.Error("a wrong token was accepted")
	}
}

func TestNamedQueryAfterReset(t *testing.T) {
	root := shared(t)
	table := newTable(t, root, "(id TEXT PRIMARY KEY)")
	_, err := root.Exec(within(t), fmt.Sprintf("INSERT INTO %[1]s VALUES ('a'); GRANT SELECT, SUBSCRIBE ON %[1]s TO authenticated", table))
	must(t, err)
	token := tokenOf(t, root, "ann", 3600)
	c := shared(t, quiet, Token(token))
	s := c.Subscribe(within(t), "SELECT * FROM "+table, Name("room:"+table))
	expect := expectEvents(t, s)
	expect("row a", "ready")
	must(t, s.Acknowledge(within(t), s.Position()))
	c.SetTokenFrom(func(context.Context) (string, error) { return token, nil })
	expect("reset", "row a", "ready")
}

func TestLiveQueryOutlastsProxyFailure(t *testing.T) {
	bodies := []string{"<html>", "", `{"error":{"code":"internal"}}`}
	c := newClient(t, "http://proxy", quiet, HTTPClient(&http.Client{Transport: roundTrip(func(*http.Request) (*http.Response, error) {
		body := bodies[0]
		bodies = bodies[1:]
		return answer(http.StatusInternalServerError, strings.NewReader(body)), nil
	})}))
	for _, err := range c.Subscribe(within(t), "SELECT * FROM t").Events() {
		if refusal, ok := errors.AsType[*Error](err); !ok || refusal.Code != "internal" {
			t.Errorf("got %v", err)
		}
	}
}

func TestRequestThatWasCutIsSentAgain(t *testing.T) {
	attempts := 0
	c := newClient(t, "http://proxy", quiet, HTTPClient(&http.Client{Transport: roundTrip(func(*http.Request) (*http.Response, error) {
		if attempts++; attempts == 1 {
			return answer(499, strings.NewReader(`{"error":{"code":"cancelled"}}`)), nil
		}
		return answer(http.StatusOK, strings.NewReader(`{"results":[{"row_count":1}]}`)), nil
	})}))
	_, err := c.Exec(within(t), "DELETE FROM t")
	must(t, err)
}

// TestLostPosition checks that a position which the server has lost makes only one read fail.
func TestLostPosition(t *testing.T) {
	c := shared(t, ReadOwnWrites())
	c.seen.add("1:99999999")
	_, err := c.Exec(within(t), "SELECT 1")
	if refusal, ok := errors.AsType[*Error](err); !ok || refusal.Code != "invalid_position" {
		t.Errorf("the first read: %v", err)
	}
	_, err = c.Exec(within(t), "SELECT 1")
	must(t, err)
}
