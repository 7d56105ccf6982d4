package policy

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"testing"

	"github.com/coder/websocket"
)

// apiToken runs CREATE TOKEN with the clauses after its comment.
func (n *node) apiToken(clauses string) (token, id string) {
	row := n.admin("CREATE TOKEN 'test' " + clauses).Rows[0]
	return strings.Trim(string(row[0]), `"`), strings.Trim(string(row[1]), `"`)
}

func TestLimitedTokensLeaveOtherTokensAndLiveQueries(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t)}
	w.admin("CREATE USER kim; CREATE TABLE d (id INT PRIMARY KEY); CREATE TABLE own.e (id INT PRIMARY KEY); GRANT ALL ON d, own.e TO kim")
	check := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	subscribe := func(token, table string) string {
		options := map[string]any{"name": "billing", "replace": true, "poll": 0}
		_, reply := w.request(token, http.MethodPost, "/v1/subscribe", w.body("SELECT * FROM "+table, options))
		return string(reply)
	}
	full, fullID := w.apiToken("FOR kim")
	check(subscribe(full, "d"), "subscribed")
	for _, scope := range []string{"schemas = 'own'", "privileges = 'SELECT'"} {
		var id string
		w.token, id = w.apiToken("FOR kim WITH (" + scope + ")")
		check(w.outcome("DROP TOKEN '"+fullID+"'"), "forbidden")
		check(w.outcome("KILL LIVE QUERY 'billing'"), "forbidden")
		check(subscribe(w.token, "own.e"), "forbidden")
		check(w.outcome("DROP TOKEN '"+id+"'")+".", "ok.")
	}
	w.token, _ = w.apiToken("FOR kim WITH (schemas = 'default', privileges = 'SUBSCRIBE')")
	check(w.outcome("KILL LIVE QUERY 'billing'")+".", "ok.")
}

func TestTicketsMakeNoCredentials(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.admin("CREATE USER kim PASSWORD 'correct horse'")
	const basic = "Basic a2ltOmNvcnJlY3QgaG9yc2U="
	_, body := n.request(visitor, http.MethodPost, "/v1/auth/ticket", "", "Authorization", basic)
	var reply struct{ Ticket string }
	must(t, json.Unmarshal(body, &reply))
	conn, _, err := websocket.Dial(t.Context(), "ws://"+n.HTTPAddr().String()+"/v1/ws?ticket="+reply.Ticket, nil)
	must(t, err)
	s := &socket{n, conn}
	defer s.close()
	for _, sql := range []string{"CREATE TOKEN 'x'", "ALTER USER CURRENT_USER PASSWORD 'another password'"} {
		if answer := s.ask(message{Type: "sql", Body: json.RawMessage(n.body(sql, nil))}); answer.Status != http.StatusForbidden {
			t.Errorf("%s with a ticket: %s", sql, answer.Body)
		}
		if status, reply := n.request(visitor, http.MethodPost, "/v1/sql", n.body(sql, nil), "Authorization", basic); status != http.StatusOK {
			t.Errorf("%s with the password: %s", sql, reply)
		}
	}
}

func TestRequestsEndWithTheirCredentials(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.admin("CREATE USER kim SUPERUSER; CREATE TABLE d (id INT PRIMARY KEY)")
	for _, c := range []struct{ path, media, before, after string }{
		{"/v1/tables/default/d/rows", "application/x-ndjson", "{\"id\":", "1}\n"},
		{"/v1/sql", "application/json", "{", `"sql":"INSERT INTO d VALUES (2)"}`},
		{"/v1/sql", "application/json", "{", `"sql":"SELECT * FROM d"}`},
		{"/v1/sql", "application/json", "{", `"sql":"CREATE USER back SUPERUSER"}`},
	} {
		token, id := n.apiToken("FOR kim")
		body, rest := io.Pipe()
		asked := make(chan struct{}) // the handler reads the body only after authentication
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got100Continue: func() { close(asked) }})
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+n.HTTPAddr().String()+c.path, io.MultiReader(strings.NewReader(c.before), body))
		must(t, err)
		r.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {c.media}, "Expect": {"100-continue"}}
		r.Close = true
		status := make(chan int, 1)
		go func() {
			defer close(status)
			if response, err := n.client.Do(r); err == nil {
				response.Body.Close()
				status <- response.StatusCode
			}
		}()
		select {
		case <-asked:
		case got := <-status:
			t.Fatalf("%s: status %d before the body", c.path, got)
		}
		n.admin("DROP TOKEN '" + id + "'")
		_, _ = io.WriteString(rest, c.after)
		rest.Close()
		if got := <-status; got != http.StatusUnauthorized {
			t.Errorf("%s %s: status %d", c.path, c.after, got)
		}
	}
	if rows := n.admin("SELECT * FROM d").Rows; len(rows) > 0 {
		t.Errorf("written: %s", rows)
	}
}
