package http

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/service/sessions"
)

const counterTable = `CREATE TABLE counter (id INT PRIMARY KEY, n INT); INSERT INTO counter VALUES (1, 0)`

const increment = `UPDATE counter SET n = n + 1 WHERE id = 1 RETURNING n`

// in sends statements to a session.
func (s *stack) in(session, key, sql string) answer {
	return s.do(http.MethodPost, "/v1/sql", bytes.NewReader(encode(wire.SQLRequest{SQL: sql, Session: session})), "Idempotency-Key", key)
}

// wantState checks that a request has succeeded, and returns its session.
func wantState(t *testing.T, a answer, state string) string {
	t.Helper()
	if got := a.header.Get(wire.TransactionHeader); a.status != http.StatusOK || got != state {
		t.Fatalf("status %d in state %q, want %q: %s", a.status, got, state, a.body)
	}
	return a.header.Get(wire.SessionHeader)
}

func wantCounter(t *testing.T, s *stack, want string) {
	t.Helper()
	if got := first(s.sql(`SELECT n FROM counter WHERE id = 1`)); got != want {
		t.Errorf("the counter is %s, want %s", got, want)
	}
}

func awaitLockWaits(s *stack, want int) {
	for n := 0; n < want; s.do(http.MethodGet, "/health", nil) {
		_, n = s.server.slots.Load()
	}
}

func TestInvalidRequestFailsItsTransaction(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(counterTable)
	id := wantState(t, s.in("new", "", "SELECT 1"), "idle")
	for _, member := range []string{`"params": {"a": 1}`, `"parms": [1]`, `"at_least": "zz"`} {
		reject := func() {
			body := fmt.Appendf(nil, `{%s, "sql": "BEGIN", "session": %q}`, member, id)
			if a := s.do(http.MethodPost, "/v1/sql", bytes.NewReader(body)); a.status != http.StatusBadRequest {
				t.Errorf("%s: status %d", member, a.status)
			}
		}
		reject() // has no effect outside a transaction
		wantState(t, s.in(id, "", "BEGIN; "+increment), "open")
		reject()
		s.checkError(s.in(id, "", "COMMIT"), member, problem.FailedTransaction)
	}
	wantCounter(t, s, "0")
}

func TestSessionRunsRetriesOnce(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(counterTable)
	id := wantState(t, s.in("new", "a", "BEGIN"), "open")
	if again := wantState(t, s.in("new", "a", "BEGIN"), "open"); again != id {
		t.Error("the retry has opened another session")
	}
	for range 2 {
		var reply wire.SQLReply
		if s.in(id, "b", increment).decode(t, &reply); first(reply) != "1" {
			t.Errorf("the update returns %s", first(reply))
		}
	}
	wantCounter(t, s, "0")
	wantState(t, s.in(id, "c", "COMMIT"), "idle")
	wantState(t, s.in(id, "c", "COMMIT"), "idle")
	s.checkError(s.in(id, "b", increment), "a delayed duplicate", problem.AlreadyApplied)
	wantState(t, s.in(id, "", "BEGIN; "+increment), "open")
	s.checkError(s.in(id, "b", "SELECT 1"), "another statement", problem.IdempotencyMismatch)
	s.checkError(s.in(id, "", "COMMIT"), "a statement is missing", problem.FailedTransaction)
	wantState(t, s.in(id, "", "BEGIN; "+increment), "open")
	wantState(t, s.do(http.MethodDelete, "/v1/sessions/"+id, nil), "")
	s.checkError(s.in(id, "d", increment), "a closed session", problem.UnknownSession)
	s.sql(increment)
	wantCounter(t, s, "2")
}

func TestCommitIsSettledWithoutItsSession(t *testing.T) {
	t.Parallel()
	for _, groups := range []int{1, 3} {
		s := newStackOfGroups(t, RequestLimits{}, groups)
		other := s.beside(t, func(*Options) {})
		s.sql(counterTable)
		id := wantState(t, s.in("new", "", "BEGIN; "+increment), "open")
		wantState(t, s.in(id, "early", "COMMIT"), "idle")
		wantState(t, other.in(id, "early", "COMMIT"), "")
		second := wantState(t, s.in("new", "", "BEGIN; "+increment), "open")
		s.checkError(s.in(second, "early", "COMMIT"), "the key of another session", problem.IdempotencyMismatch)

		wantState(t, s.in(id, "", "BEGIN; "+increment), "open")
		s.checkError(other.in(id, "late", "COMMIT"), "the retry arrives first", problem.UnknownSession)
		s.checkError(s.in(id, "late", "COMMIT"), "the delayed attempt", problem.IdempotencyMismatch)
		s.checkError(other.in(id, "late", "COMMIT"), "another retry", problem.UnknownSession)
		wantCounter(t, s, "1")
	}
}

func TestSessionOwnersAndLimits(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{Sessions: sessions.Limits{PerUser: 1}})
	as := func(name string, l identity.Login) *stack {
		return s.serveAs(t, identity.Caller{Name: name, Access: identity.Connect, Login: l})
	}
	ann := as("ann", identity.Login{})
	id := ann.in("new", "", "SELEC").header.Get(wire.SessionHeader)
	for i, other := range []*stack{s, as("ann", identity.Login{Foreign: true}), as("ann", identity.Login{Scope: &identity.Scope{Access: identity.Connect}})} {
		s.checkError(other.in(id, "", "SELECT 1"), fmt.Sprint("caller ", i), problem.UnknownSession)
		s.checkError(other.do(http.MethodDelete, "/v1/sessions/"+id, nil), fmt.Sprint("caller ", i), problem.UnknownSession)
	}
	wantState(t, ann.in(id, "", "SELECT 1"), "idle")
	s.checkError(ann.in("new", "", "SELECT 1"), "a second session", problem.RateLimited)
	wantState(t, s.in("new", "", "SELECT 1"), "idle")

	brief := s.beside(t, func(o *Options) { o.Limits.Sessions = sessions.Limits{PerUser: 1, Idle: 50 * time.Millisecond} })
	for opened := 0; opened < 2; { // the second one needs the first to expire
		if brief.in("new", "", "SELECT 1").status == http.StatusOK {
			opened++
		}
	}
}

func TestLockWaitsHoldNoSlots(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{InFlight: 1})
	s.sql(counterTable)
	id := wantState(t, s.in("new", "", "BEGIN; "+increment), "open")
	answers := make(chan answer)
	go func() { answers <- s.try(increment) }()
	go func() { answers <- s.try(`UPDATE counter SET n = n + 1 WHERE n >= 0`) }()
	go func() { answers <- s.try(`UPDATE counter SET n = n + 1 WHERE n >= 0`) }()
	go func() { answers <- s.in("new", "", "BEGIN; "+increment+"; COMMIT") }()
	awaitLockWaits(s, 4)
	wantState(t, s.in(id, "", "COMMIT"), "idle")
	for range 4 {
		if a := <-answers; a.status != http.StatusOK {
			t.Errorf("%s", a.body)
		}
	}
	wantCounter(t, s, "5")
}

func TestShutdownEndsLockWaits(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(counterTable)
	id := wantState(t, s.in("new", "", "BEGIN; "+increment), "open")
	other, answers := s.beside(t, func(*Options) {}), make(chan answer)
	go func() { answers <- other.try(increment) }()
	awaitLockWaits(other, 1)
	must(t, other.server.Shutdown(t.Context()))
	s.checkError(<-answers, "the waiting statement", problem.ShuttingDown)
	wantState(t, s.in(id, "", "COMMIT"), "idle")
	wantCounter(t, s, "1")
}

func TestSocketSession(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(counterTable)
	c := s.dial(t)
	send := func(session, sql string) {
		c.send(`{"type": "sql", "id": "1", "body": {"session": %q, "sql": %q}}`, session, sql)
	}
	send("new", "BEGIN; "+increment)
	opened := c.next("1", "")
	if opened.Transaction != "open" {
		t.Fatalf("%+v", opened)
	}
	send("", increment) // waits for the session, which must not wait for it
	send(opened.Session, increment)
	send(opened.Session, "COMMIT")
	for range 3 {
		c.next("1", "")
	}
	for _, missed := range []int{0, 1} {
		for i, sql := range []string{"BEGIN", increment, increment, "COMMIT"} {
			c.send(`{"type": "sql", "id": "1", "body": {"session": %q, "sql": %q, "params": %s}}`, opened.Session, sql, map[bool]string{true: "{}", false: "[]"}[i == missed])
		}
		for range 4 {
			if a := c.next("1", ""); a.Transaction == "idle" && a.Status == http.StatusOK {
				t.Errorf("a statement commits although number %d was rejected", missed)
			}
		}
	}
	c.send(`{"type": "close", "id": "2", "session": %q}`, opened.Session)
	c.next("2", "")
	send(opened.Session, increment)
	c.refused("1", http.StatusNotFound, problem.UnknownSession)
	send("new", "BEGIN; "+increment)
	c.next("1", "")
	must(t, c.conn.CloseNow())
	s.sql(increment) // this engine has no idle timeout
	wantCounter(t, s, "4")
}
