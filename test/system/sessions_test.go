package system

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/process"
)

func TestLockoutEndsTicketsOnEveryNode(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.start(1, 2, 3)
	c.sql(1, `CREATE TABLE t (id BIGINT PRIMARY KEY); CREATE USER ann PASSWORD 'x'; GRANT SUBSCRIBE ON t TO ann`)
	ticket := func() string {
		var reply struct {
			Ticket string `json:"ticket"`
		}
		r := http.Request{Header: http.Header{}}
		r.SetBasicAuth("ann", "x")
		if err := ask(c.ctx, c.servers[1], "/v1/auth/ticket", "{}", r.Header, &reply); err != nil {
			t.Fatal(err)
		}
		return reply.Ticket
	}
	before := ticket()
	c.sql(1, `ALTER USER ann NOLOGIN; ALTER USER ann LOGIN`)
	c.kill(2)
	c.start(2)
	for node, s := range c.servers {
		c.sql(node, fmt.Sprintf(`INSERT INTO t VALUES (%d)`, node)) // the node has caught up
		for ticket, want := range map[string]int{before: http.StatusUnauthorized, ticket(): http.StatusOK} {
			r, _ := http.NewRequestWithContext(c.ctx, http.MethodGet, s.URL+"/v1/subscribe?sql=SELECT+*+FROM+t&ticket="+ticket, http.NoBody)
			stream, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			if stream.Body.Close(); stream.StatusCode != want {
				t.Errorf("node %d answers with status %d, want %d", node, stream.StatusCode, want)
			}
		}
	}
}

// TestSessionsInCluster uses and ends sessions on other nodes than the one that started them.
func TestSessionsInCluster(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.groups = 2
	c.env = func(int) []string { return []string{"KALAM_SESSIONS_SIGNUP_ROLE=member"} }
	c.start(1, 2, 3)
	c.sql(1, `CREATE TABLE t (id BIGINT PRIMARY KEY); CREATE ROLE member; GRANT SUBSCRIBE ON t TO member`)
	call := func(node int, action, body string) (session wire.Session, err error) {
		err = ask(c.ctx, c.servers[node], "/v1/auth/"+action, body, http.Header{"Idempotency-Key": {strconv.Itoa(node)}}, &session)
		return session, err
	}
	succeed := func(session wire.Session, err error) wire.Session {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return session
	}
	hasStatus := func(err error, status int) bool {
		refusal, ok := errors.AsType[*process.RefusedError](err)
		return ok && refusal.Status == status
	}
	const password = `{"user": "ann", "password": "correct horse"}`
	results, created := make(chan error), 0
	for node := range c.servers {
		go func() { _, err := call(node, "signup", password); results <- err }()
	}
	for range c.servers {
		if err := <-results; err == nil {
			created++
		} else if !hasStatus(err, http.StatusConflict) {
			t.Error(err)
		}
	}
	if created != 1 {
		t.Fatalf("%d concurrent sign-ups with one name succeeded", created)
	}
	for _, end := range []string{"", `ALTER USER ann PASSWORD 'correct horse'`, `ALTER USER ann NOLOGIN; ALTER USER ann LOGIN`, `DROP USER ann`} {
		session := succeed(call(1, "signin", password))
		token := fmt.Sprintf(`{"refresh_token": %q}`, session.RefreshToken)
		if end == "" {
			c.kill(2)
			c.start(2)
			succeed(call(2, "refresh", token))
		}
		r, _ := http.NewRequestWithContext(c.ctx, http.MethodGet, c.servers[2].URL+"/v1/subscribe?sql=SELECT+*+FROM+t", http.NoBody)
		r.Header.Set("Authorization", "Bearer "+session.Token)
		stream, err := http.DefaultClient.Do(r)
		if err != nil || stream.StatusCode != http.StatusOK {
			t.Fatalf("live query: %v, %v", stream, err)
		}
		if end == "" {
			succeed(call(3, "signout", token))
		} else {
			c.sql(3, end)
		}
		events, _ := io.ReadAll(stream.Body)
		stream.Body.Close()
		if _, err := call(1, "refresh", token); !hasStatus(err, http.StatusUnauthorized) || !strings.Contains(string(events), "unauthorized") {
			t.Errorf("after %q: refresh: %v, events: %s", end, err, events)
		}
	}
}
