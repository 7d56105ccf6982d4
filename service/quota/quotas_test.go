package quota

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/rights"
)

func newQuotas(t testing.TB, roles ...*rights.Role) (*Quotas, *clock.Manual) {
	t.Helper()
	r, err := new(rights.Rights).Change(func(n *rights.Rights) error {
		for _, role := range roles {
			row, err := role.Row()
			if err != nil {
				return err
			}
			if err := n.PutRole(role.Name, row); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	now := clock.NewManual(time.Unix(1_800_000_000, 0))
	return New(Options{
		Clock: now, Rights: func() *rights.Rights { return r }, User: rights.Limits{Connections: 1}, Address: rights.Limits{Requests: 5, LiveQueries: 2},
	}), now
}

func TestRequests(t *testing.T) {
	t.Parallel()
	q, now := newQuotas(t, &rights.Role{Name: "ann", Limits: rights.Limits{Requests: 10}}, &rights.Role{Name: "bob"})
	allowed := func(c identity.Caller) int {
		for n := range 100 {
			if err := q.Request(&c); err != nil {
				if p := problem.As(err); p.Code != problem.RateLimited || p.Retry <= 0 || p.Retry > time.Second {
					t.Errorf("err = %v, retry in %s", err, p.Retry)
				}
				return n
			}
		}
		return 100
	}
	from := func(address string) identity.Caller { return identity.Caller{Login: identity.Login{Address: address}} }
	for _, c := range []struct {
		who  string
		call identity.Caller
		want int
	}{
		{"ann", identity.Caller{Name: "ann"}, 10},
		{"ann elsewhere", identity.Caller{Name: "ann", Login: identity.Login{Address: "192.0.2.1", Token: "t"}}, 0},
		{"another ann", identity.Caller{Name: "ann", Login: identity.Login{Foreign: true}}, 100},
		{"a user with ann's role", identity.Caller{Name: "u1", Login: identity.Login{Foreign: true, Role: "ann"}}, 10},
		{"bob", identity.Caller{Name: "bob"}, 100},
		{"root of an open server", identity.Caller{Name: "root", Login: identity.Login{Open: true}}, 100},
		{"nobody", from("2001:db8::1"), 5},
		{"nobody, from the same network", from("2001:db8::2"), 0},
		{"nobody, from another one", from("192.0.2.1"), 5},
	} {
		if got := allowed(c.call); got != c.want {
			t.Errorf("%s: %d requests at once, want %d", c.who, got, c.want)
		}
	}
	now.Move(300 * time.Millisecond)
	if got := allowed(identity.Caller{Name: "ann"}); got != 3 {
		t.Errorf("%d requests after 0.3 s, want 3", got)
	}
}

func TestWhatIsHeld(t *testing.T) {
	t.Parallel()
	q, _ := newQuotas(t)
	ann, nobody := identity.Caller{Name: "ann"}, identity.Caller{}
	release, err := q.Connect(&ann)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := q.Connect(&ann); !problem.Is(err, problem.RateLimited) {
		t.Errorf("a second connection: %v", err)
	}
	release()
	release()
	if _, err := q.Connect(&ann); err != nil {
		t.Errorf("once the first is gone: %v", err)
	}
	if _, err := q.Connect(&ann); !problem.Is(err, problem.RateLimited) {
		t.Errorf("a connection was given back twice: %v", err)
	}
	for i := range 3 {
		if _, err := q.Live(&nobody); (err != nil) != (i == 2) {
			t.Errorf("live query %d: %v", i, err)
		}
	}
}

// TestManyCallers has more callers than are remembered. One of them has used all it has, and holds a
// live query, which stay counted.
func TestManyCallers(t *testing.T) {
	t.Parallel()
	q, _ := newQuotas(t)
	caller := func(i int) *identity.Caller {
		return &identity.Caller{Login: identity.Login{Address: fmt.Sprint("host", i)}}
	}
	for range 5 {
		if err := q.Request(caller(0)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := q.Live(caller(0)); err != nil {
		t.Fatal(err)
	}
	for i := range mostMeters + 1000 {
		if err := q.Request(caller(i + 1)); err != nil {
			t.Fatal(err)
		}
	}
	if len(q.meters) > mostMeters {
		t.Errorf("%d callers are remembered", len(q.meters))
	}
	if err := q.Request(caller(0)); !problem.Is(err, problem.RateLimited) {
		t.Errorf("the first one is forgotten: %v", err)
	}
}

// TestShares has two users at one address, of which one has a token with limits of its own.
func TestShares(t *testing.T) {
	t.Parallel()
	token := &rights.Token{ID: "t1", Owner: "ann", Limits: rights.Limits{Requests: 2, Connections: 1, Body: 10}}
	row, err := token.Row()
	if err != nil {
		t.Fatal(err)
	}
	q, now := newQuotas(t, &rights.Role{Name: "ann", Limits: rights.Limits{Requests: 4, Connections: 2, Body: 20}}, &rights.Role{Name: "bob"})
	r, err := q.Rights().Change(func(n *rights.Rights) error { return n.PutToken(token.ID, row) })
	if err != nil {
		t.Fatal(err)
	}
	q.Rights, q.Total = func() *rights.Rights { return r }, rights.Limits{Requests: 10, Connections: 3}
	from := func(name, token string) *identity.Caller {
		return &identity.Caller{Name: name, Login: identity.Login{Token: token, Address: "192.0.2.1"}}
	}
	ann, byToken, bob := from("ann", ""), from("ann", "t1"), from("bob", "")
	for _, c := range []struct {
		caller  *identity.Caller
		allowed int
		why     string
	}{
		{byToken, 2, `the token "t1" may have 2 a second`},
		{ann, 2, `the user "ann" may have 4 a second`}, // the rest of hers
		{bob, 4, "an address may have 10 a second"},    // two more were refused, and count for the address
	} {
		allowed := 0
		var refused error
		for refused = q.Request(c.caller); refused == nil && allowed < 100; refused = q.Request(c.caller) {
			allowed++
		}
		if p := problem.As(refused); allowed != c.allowed || p == nil || !strings.Contains(p.Message, c.why) {
			t.Errorf("%s with the token %q: %d requests, then %v", c.caller.Name, c.caller.Login.Token, allowed, refused)
		}
	}
	if got := q.Of(byToken).Body; got != 10 {
		t.Errorf("a body by the token has %d bytes", got)
	}

	now.Move(time.Minute)
	var release func()
	for i, c := range []struct {
		caller *identity.Caller
		may    bool
	}{{byToken, true}, {byToken, false}, {ann, true}, {ann, false}, {from("carl", ""), true}, {from("dora", ""), false}} {
		free, err := q.Connect(c.caller)
		if (err == nil) != c.may {
			t.Errorf("connection %d of %s: %v", i, c.caller.Name, err)
		}
		if i == 0 {
			release = free
		}
	}
	release()
	if _, err := q.Connect(byToken); err != nil {
		t.Errorf("once the first is gone: %v", err)
	}
}

// TestWait has a client that is answered whatever it sends, and waits as it is told: it gets no more
// than its limit.
func TestWait(t *testing.T) {
	t.Parallel()
	q, now := newQuotas(t, &rights.Role{Name: "ann", Limits: rights.Limits{Requests: 10}})
	ann := &identity.Caller{Name: "ann"}
	start, sent := now.Now(), 0
	for ; now.Now().Sub(start) < 10*time.Second; sent++ {
		now.Move(q.Wait(ann))
	}
	if sent < 105 || sent > 115 { // ten at once, then ten a second
		t.Errorf("%d requests in 10 s", sent)
	}
}

func BenchmarkRequest(b *testing.B) {
	q, _ := newQuotas(b, &rights.Role{Name: "ann", Limits: rights.Limits{Requests: 1e9}}, &rights.Role{Name: "bob"})
	for _, name := range []string{"ann", "bob", ""} {
		b.Run("user="+name, func(b *testing.B) {
			c := identity.Caller{Name: name, Login: identity.Login{Address: "192.0.2.1"}}
			for b.Loop() {
				_ = q.Request(&c)
			}
		})
	}
}

func TestRequestsAfterTheClockWasSetBack(t *testing.T) {
	t.Parallel()
	q, now := newQuotas(t, &rights.Role{Name: "ann", Limits: rights.Limits{Requests: 10}})
	for range 2 {
		if err := q.Request(&identity.Caller{Name: "ann"}); err != nil {
			t.Error(err)
		}
		now.Move(-time.Hour)
	}
}

func TestNewLimitCountsWhatIsOpen(t *testing.T) {
	t.Parallel()
	q, _ := newQuotas(t)
	for _, hold := range []func(*identity.Caller) (func(), error){q.Connect, q.Live} {
		ann := &identity.Caller{Name: "ann"}
		q.User = rights.Limits{}
		release, err := hold(ann)
		if err != nil {
			t.Fatal(err)
		}
		q.User = rights.Limits{Connections: 1, LiveQueries: 1}
		if _, err := hold(ann); !problem.Is(err, problem.RateLimited) {
			t.Errorf("over the limit: %v", err)
		}
		release()
		if _, err := hold(ann); err != nil {
			t.Errorf("within the limit: %v", err)
		}
	}
}

func TestByteRates(t *testing.T) {
	t.Parallel()
	q, now := newQuotas(t, &rights.Role{Name: "ann", Limits: rights.Limits{ByteRates: rights.ByteRates{Producer: 1000}}})
	defaults := rights.ByteRates{Producer: 10, Consumer: 100}
	q.DefaultRates = func() rights.ByteRates { return defaults }
	ann, bob := &identity.Caller{Name: "ann"}, &identity.Caller{Name: "bob"}
	expect := func(what string, got, want time.Duration) {
		t.Helper()
		if got != want {
			t.Errorf("%s: the wait is %s, want %s", what, got, want)
		}
	}
	expect("the bytes of one second", q.Produce(ann, 1000), 0)
	expect("further bytes", q.Produce(ann, 2000), 2*time.Second)
	expect("the other direction", q.Consume(ann, 200), time.Second)
	expect("another user", q.Produce(bob, 40), 3*time.Second)
	now.Move(2 * time.Second)
	expect("after the wait", q.Produce(ann, 500), time.Second/2)
	expect("a huge batch", q.Produce(bob, 1<<30), maxByteWait)
	defaults.Producer = 1000
	expect("a raised rate", q.Produce(bob, 100), 0)
}
