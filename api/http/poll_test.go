package http

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
)

// poll requests the events of a live query. query holds name-value pairs.
func (s *stack) poll(query ...string) wire.PollReply {
	s.t.Helper()
	values := url.Values{}
	for i := 0; i < len(query); i += 2 {
		values.Set(query[i], query[i+1])
	}
	a := s.do(http.MethodGet, "/v1/subscribe?"+values.Encode(), nil)
	if a.status != http.StatusOK || a.header.Get("Content-Type") != "application/json" || a.header.Get("Cache-Control") != "no-store" {
		s.t.Fatalf("status %d, header %v: %s", a.status, a.header, a.body)
	}
	var reply wire.PollReply
	a.decode(s.t, &reply)
	return reply
}

// eventsOf returns the types of events.
func eventsOf(reply wire.PollReply) string {
	var types []string
	for _, e := range reply.Events {
		types = append(types, e.Event)
	}
	return strings.Join(types, " ")
}

func TestPollsLoseAndRepeatNothing(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := newItems(t, RequestLimits{})
	const query, rows = "SELECT id FROM app.items WHERE id % 2 = 0", 400
	// The client has no state yet, so even an empty result is returned immediately.
	reply := s.poll("sql", query, "poll", "60")
	if got := eventsOf(reply); got != "subscribed ready" {
		t.Errorf("an empty table: %s", got)
	}
	written := make(chan struct{})
	go func() {
		defer close(written)
		for id := 1; id <= rows; id++ {
			s.write(itemsPath, fmt.Sprintf(`[{"id":%d,"name":"x"}]`, id))
		}
	}()
	defer func() { <-written }()
	next := 2
	for polls := 0; next <= rows; polls++ {
		reply = s.poll("sql", query, "poll", "60", "from", reply.Position)
		for _, e := range reply.Events {
			var data struct{ Row struct{ ID int } }
			must(t, json.Unmarshal(e.Data, &data))
			if e.Event != "insert" {
				continue
			}
			if data.Row.ID != next {
				t.Fatalf("poll %d: row %d where %d was due", polls, data.Row.ID, next)
			}
			next += 2
		}
	}
}

func TestPollWaits(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	const query = "SELECT id FROM app.items"
	s.write(itemsPath, `[{"id":1,"name":"a"},{"id":2,"name":"b"}]`)
	first := s.poll("sql", query, "poll", "0")
	if got := eventsOf(first); got != "subscribed row row ready" {
		t.Errorf("the present: %s", got)
	}
	s.sql(`CREATE TABLE app.other (id BIGINT PRIMARY KEY)`)
	other := s.sql(`INSERT INTO app.other VALUES (1)`).Results[0].Position
	quiet := s.poll("sql", query, "poll", "0.01", "from", first.Position)
	at, err := log.ParsePosition(quiet.Position)
	must(t, err)
	seen, err := log.ParsePosition(other)
	must(t, err)
	if got := eventsOf(quiet); got != "subscribed ready" || !at.Covers(seen) {
		t.Errorf("nothing new: %s at %s; the log is at %s", got, at, seen)
	}
	gone := s.poll("sql", query, "poll", "60", "from", "1:1", "last_rows", "1")
	if got := eventsOf(gone); got != "subscribed ready insert insert" {
		t.Errorf("from the beginning: %s", got)
	}
	rows := s.sql(`SELECT count(*) FROM system.live_queries`)
	if got := first.Events[0]; len(got.Data) == 0 || rows.Results[0].RowCount != 1 || string(rows.Results[0].Rows[0][0]) != "0" {
		t.Errorf("polls are stored: %s", rows.Results[0].Rows)
	}
}

// TestPollOfWhatWaits polls with a zero timeout. Changes already in the log are returned
// immediately.
func TestPollOfWhatWaits(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	for i, query := range []string{"SELECT id FROM app.items", "SELECT count(*) AS n FROM app.items"} {
		at := s.poll("sql", query, "poll", "0").Position
		for id := range 3 {
			s.write(itemsPath, fmt.Sprintf(`{"id":%d,"name":"x"}`, 10*i+id))
			reply := s.poll("sql", query, "poll", "0", "from", at)
			if len(reply.Events) < 3 || reply.Position == at {
				t.Fatalf("%s, write %d: %s at %s", query, id, eventsOf(reply), reply.Position)
			}
			at = reply.Position
		}
		if got := eventsOf(s.poll("sql", query, "poll", "0", "from", at)); got != "subscribed ready" {
			t.Errorf("%s, nothing waits: %s", query, got)
		}
	}
}

func TestPollRefusals(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	for _, seconds := range []string{"-1", "301", "NaN", "soon"} {
		a := s.do(http.MethodGet, "/v1/subscribe?sql=SELECT+id+FROM+app.items&poll="+seconds, nil)
		if a.status != http.StatusBadRequest {
			t.Errorf("poll=%s: status %d, %s", seconds, a.status, a.body)
		}
	}
	s.checkError(s.do(http.MethodPost, "/v1/subscribe", strings.NewReader(`{"sql":"SELECT id FROM app.missing","poll":5}`)), "unknown", problem.UnknownTable)
	failed := s.do(http.MethodPost, "/v1/subscribe", strings.NewReader(`{"sql":"SELECT id FROM app.items WHERE id + 9223372036854775800 > 0","poll":5}`))
	if failed.status != http.StatusOK {
		t.Errorf("status %d, %s", failed.status, failed.body)
	}
	var before wire.PollReply
	failed.decode(t, &before)
	s.write(itemsPath, `[{"id":100,"name":"a"}]`)
	reply := s.poll("sql", "SELECT id FROM app.items WHERE id + 9223372036854775800 > 0", "poll", "60", "from", before.Position)
	if got := eventsOf(reply); got != "subscribed ready error" || !strings.Contains(string(reply.Events[2].Data), "out_of_range") {
		t.Errorf("a filter that fails: %s", got)
	}
}

// TestPollReachesThePresent resumes with a backlog that is larger than one delivery.
func TestPollReachesThePresent(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := newItems(t, RequestLimits{})
	const query, rows = "SELECT * FROM app.items", 20
	at := []string{s.poll("sql", query, "poll", "0").Position}
	for id := range rows {
		insert := fmt.Sprintf(`INSERT INTO app.items (id, name) VALUES (%d, '%s')`, id, strings.Repeat("x", 300<<10))
		at = append(at, s.sql(insert).Results[0].Position)
	}
	inserts := func(options ...string) int {
		return strings.Count(eventsOf(s.poll(append(options, "sql", query)...)), "insert")
	}
	for _, seconds := range []string{"0", "60"} {
		if n := inserts("poll", seconds, "from", at[rows-3]); n != 3 {
			t.Errorf("poll=%s: %d of 3 rows", seconds, n)
		}
	}
	if n := inserts("poll", "0", "from", at[0], "at_least", at[rows]); n != rows {
		t.Errorf("with at_least: %d of %d rows", n, rows)
	}
	if n := inserts("poll", "0", "from", at[0]); n == 0 || n == rows {
		t.Errorf("more than one reply holds: %d of %d rows", n, rows)
	}
}

// TestPollOfResultAfterAnotherPoll resumes twice at one position, with a write before each.
func TestPollOfResultAfterAnotherPoll(t *testing.T) {
	t.Parallel()
	for _, query := range []string{"SELECT count(*) AS id FROM app.items", "SELECT id FROM app.items ORDER BY id DESC LIMIT 1"} {
		s := newItems(t, RequestLimits{})
		from := s.poll("sql", query, "poll", "0").Position
		for id := 1; id <= 3; id++ {
			written := s.sql(fmt.Sprintf(`INSERT INTO app.items (id, name) VALUES (%d, 'x')`, id)).Results[0].Position
			options := []string{"sql", query, "poll", "0", "from", from}
			if id == 3 {
				options = append(options, "at_least", written)
			}
			reply := s.poll(options...)
			if got := fmt.Sprintf("%s", reply.Events); len(reply.Events) != 3 || !strings.Contains(got, fmt.Sprintf(`{"id":%d}`, id)) {
				t.Errorf("%s, write %d: %s", query, id, got)
			}
		}
	}
}

func TestPollOfResultThatFails(t *testing.T) {
	t.Parallel()
	for _, query := range []string{"SELECT sum(id * 4000000000000000000) AS n FROM app.items", "SELECT id FROM app.items ORDER BY id * 4000000000000000000 LIMIT 1"} {
		s := newItems(t, RequestLimits{})
		from := s.poll("sql", query, "poll", "0").Position
		s.sql(`INSERT INTO app.items (id, name) VALUES (5, 'x')`)
		if reply := s.poll("sql", query, "poll", "0", "from", from); !strings.Contains(fmt.Sprintf("%s", reply.Events), "out_of_range") || reply.Position != from {
			t.Errorf("%s: %s at %s", query, reply.Events, reply.Position)
		}
	}
}
