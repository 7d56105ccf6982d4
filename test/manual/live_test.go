package manual

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/test/manual/page"
	"kalamlog.dev/kalam/test/process"
)

// started returns a reader with its own running server.
func started(t *testing.T) *reader {
	t.Helper()
	binary := binary(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	server, err := process.Start(ctx, process.Options{Binary: binary, Data: filepath.Join(t.TempDir(), "data")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Kill)
	server.HTTP = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	return &reader{server: server, dir: t.TempDir()}
}

// event is a live query event.
type event struct {
	Type string          `json:"type"`
	Data json.RawMessage `json:"data"`
}

// events starts a live query. The returned function reads the next event.
func (r *reader) events(t *testing.T, token, sql string) (next func() event) {
	t.Helper()
	try := r.tryEvents(t, token, sql)
	return func() event {
		t.Helper()
		e, err := try()
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
}

// tryEvents is like events, but the end of the live query is an error instead of a test failure.
func (r *reader) tryEvents(t *testing.T, token, sql string) (next func() (event, error)) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.server.URL+"/v1/subscribe?sql="+url.QueryEscape(sql), http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := r.server.HTTP.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { res.Body.Close() })
	lines := bufio.NewScanner(res.Body)
	return func() (e event, err error) {
		for lines.Scan() {
			if name, ok := strings.CutPrefix(lines.Text(), "event: "); ok {
				e.Type = name
			}
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				e.Data = json.RawMessage(data)
				return e, nil
			}
		}
		return e, fmt.Errorf("the live query ends with status %d: %w", res.StatusCode, cmp.Or(lines.Err(), io.EOF))
	}
}

// token returns a token for the user kim with the given lifetime.
func (r *reader) token(t *testing.T, life time.Duration) string {
	t.Helper()
	results, err := r.server.SQL(t.Context(), fmt.Sprintf("CREATE TOKEN 'for %v' FOR kim WITH (expires = '%d seconds')", life, int(life.Seconds())))
	if err != nil {
		t.Fatal(err)
	}
	token := regexp.MustCompile(`kalam_\w+`).FindString(rowsOf(results)[0])
	if token == "" {
		t.Fatalf("there is no token in %q", rowsOf(results))
	}
	return token
}

// TestRenewedStream runs the command in docs/reference/live-access.md that renews a stream's expiring token.
func TestRenewedStream(t *testing.T) {
	t.Parallel()
	r := started(t)
	if _, err := r.server.SQL(t.Context(), "CREATE TABLE t (id BIGINT PRIMARY KEY); CREATE USER kim; GRANT SUBSCRIBE ON t TO kim"); err != nil {
		t.Fatal(err)
	}
	const life = 15 * time.Second // the server checks every five seconds
	err := r.renewStream(t, life)
	if errors.Is(err, errTokenExpired) { // the machine may have been busy
		t.Log(err)
		err = r.renewStream(t, 2*life)
	}
	if err != nil {
		t.Fatal(err)
	}
}

var errTokenExpired = errors.New("the token has expired before its renewal")

// renewStream follows a live query with a token that has the given lifetime, renews the token, and
// expects an event after that lifetime.
func (r *reader) renewStream(t *testing.T, life time.Duration) error {
	t.Helper()
	expires := time.Now().Add(life) // at the earliest
	token := r.token(t, life)
	ended := time.After(life + 1500*time.Millisecond) // expiry takes effect within a second
	next := r.tryEvents(t, token, "SELECT * FROM t")
	until := func(last string) (e event, err error) {
		for err == nil && e.Type != last {
			e, err = next()
		}
		return e, err
	}
	first, err := until("subscribed")
	if err == nil {
		_, err = until("expiring")
	}
	if err == nil {
		var opened struct{ ID string }
		if err := json.Unmarshal(first.Data, &opened); err != nil || opened.ID == "" {
			t.Fatalf("the query has the id %q: %v", opened.ID, err)
		}
		for _, b := range page.RunBy(t, root, "docs/reference/live-access.md") {
			b.Text = "ID=" + opened.ID + "\nTOKEN=" + r.token(t, time.Hour) + "\n" + b.Text
			r.shell(t, b)
		}
	}
	if !time.Now().Before(expires) {
		return errors.Join(errTokenExpired, err)
	}
	if err != nil {
		return err
	}
	<-ended
	if _, err := r.server.SQL(t.Context(), "INSERT INTO t VALUES (1)"); err != nil {
		return err
	}
	_, err = until("insert")
	return err
}

// TestListInOrder maintains a list with the code in docs/reference/live-aggregates.md, and compares it with a
// SELECT.
func TestListInOrder(t *testing.T) {
	t.Parallel()
	r := started(t)
	const best = "SELECT id, score FROM games ORDER BY score DESC LIMIT 3"
	if _, err := r.server.SQL(t.Context(), "CREATE TABLE games (id BIGINT PRIMARY KEY, score INTEGER); INSERT INTO games SELECT range, range FROM range(5)"); err != nil {
		t.Fatal(err)
	}
	next := r.events(t, "", best)
	var events []event
	until := func(last string) {
		for len(events) == 0 || events[len(events)-1].Type != last {
			events = append(events, next())
		}
	}
	until("ready")
	for _, write := range []string{
		"UPDATE games SET score = 10 WHERE id = 2", "DELETE FROM games WHERE id = 4", "INSERT INTO games VALUES (9, 7)", "UPDATE games SET score = 5 WHERE id = 2",
	} {
		if _, err := r.server.SQL(t.Context(), write); err != nil {
			t.Fatal(err)
		}
		events = append(events, next())
		until("progress")
	}
	raw, err := json.Marshal(events)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range page.RunBy(t, root, "docs/reference/live-aggregates.md") {
		b.Text = "const list = []\nfor (const { type, data } of " + string(raw) + ") {\nif (!data.row && !data.new) continue\n" + b.Text +
			"}\nfor (const row of list) console.log(`${row.id}, ${row.score}`)"
		r.script(t, b)
	}
	results, err := r.server.SQL(t.Context(), best)
	if want := strings.Join(rowsOf(results), "\n") + "\n"; err != nil || r.printed != want {
		t.Errorf("the list is\n%swant\n%s%v\n%s", r.printed, want, err, raw)
	}
}
