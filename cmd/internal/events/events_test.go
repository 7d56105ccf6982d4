package events

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/link"
)

// played answers the n-th subscription with the n-th text and then breaks the connection. It notes
// what it was asked.
type played struct {
	*httptest.Server
	texts []string

	mu    sync.Mutex
	asked []string
}

func play(t *testing.T, texts ...string) *played {
	t.Helper()
	p := &played{texts: texts}
	p.Server = httptest.NewServer(p)
	t.Cleanup(p.Close)
	return p
}

func (p *played) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	p.mu.Lock()
	defer p.mu.Unlock()
	if strings.HasSuffix(r.URL.Path, "/ack") {
		p.asked = append(p.asked, "ack "+string(body))
		_, _ = w.Write(body)
		return
	}
	var q wire.SubscribeRequest
	_ = json.Unmarshal(body, &q)
	p.asked = append(p.asked, "from "+q.From)
	if len(p.texts) == 0 {
		<-r.Context().Done()
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	_, _ = io.WriteString(w, p.texts[0])
	p.texts = p.texts[1:]
}

func event(name, position, data string) string {
	return fmt.Sprintf("event: %s\nid: %s\ndata: %s\n\n", name, position, data)
}

const columns = `{"id":"x","columns":[{"name":"id","type":"BIGINT"},{"name":"a,b","type":"TEXT"},{"name":"doc","type":"JSON"}]}`

var (
	first = event("subscribed", "", columns) + event("row", "", `{"row":{"id":1,"a,b":"<\"x\">","doc":"j"}}`) + event("ready", "1:5", `{"position":"1:5"}`)
	again = event("subscribed", "", columns) + event("insert", "1:6", `{"row":{"id":2,"a,b":null,"doc":{"k":1}}}`) +
		event("update", "1:7", `{"old":{"id":2,"a,b":null,"doc":null},"new":{"id":2,"a,b":"","doc":null}}`)
	reset = event("subscribed", "", columns) + event("reset", "", `{"reason":"old"}`) + event("delete", "1:9", `{"row":{"id":2,"a,b":"","doc":null}}`)
)

// printed follows a query and returns what was printed.
func printed(t *testing.T, q *Query, format func(io.Writer) Printer) (out, notes string) {
	t.Helper()
	var o, n strings.Builder
	q.HTTP = &http.Client{Transport: &http.Transport{}}
	defer q.HTTP.CloseIdleConnections()
	if err := Print(t.Context(), q.Follow, format(&o), &n); err != nil {
		t.Error(err)
	}
	return o.String(), n.String()
}

func TestJSONGoesOnAfterALostConnection(t *testing.T) {
	t.Parallel()
	s := play(t, first, again, reset)
	got, notes := printed(t, &Query{URL: s.URL, SQL: "SELECT", Count: 4}, JSON)
	want := `{"event":"subscribed","data":` + columns + `}
{"event":"row","data":{"row":{"id":1,"a,b":"<\"x\">","doc":"j"}}}
{"event":"ready","position":"1:5","data":{"position":"1:5"}}
{"event":"insert","position":"1:6","data":{"row":{"id":2,"a,b":null,"doc":{"k":1}}}}
{"event":"update","position":"1:7","data":{"old":{"id":2,"a,b":null,"doc":null},"new":{"id":2,"a,b":"","doc":null}}}
{"event":"reset","data":{"reason":"old"}}
{"event":"delete","position":"1:9","data":{"row":{"id":2,"a,b":"","doc":null}}}
`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	const note = "kalam: the connection was lost, trying again: the server ended the live query\nkalam: connected again; the events go on where they were\n"
	if notes != note+note {
		t.Errorf("notes:\n%s", notes)
	}
	if got, want := fmt.Sprint(s.asked), "[from  from 1:5 from 1:7]"; got != want {
		t.Errorf("asked %s, want %s", got, want)
	}
}

func TestCSV(t *testing.T) {
	t.Parallel()
	s := play(t, first, again, reset)
	got, _ := printed(t, &Query{URL: s.URL, SQL: "SELECT", Count: 4}, CSV)
	want := `event,id,"a,b",doc
row,1,"<""x"">","""j"""
insert,2,,"{""k"":1}"
update,2,"",
reset,,,
delete,2,"",
`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// The server hears which events of a query with a name were printed, at the end at the latest.
func TestANamedQueryIsAcknowledged(t *testing.T) {
	t.Parallel()
	s := play(t, first, again)
	q := &Query{URL: s.URL, SQL: "SELECT", Options: []link.Option{link.Name("lobby")}, Named: true, Count: 2}
	printed(t, q, JSON)
	if got := s.asked[len(s.asked)-1]; got != `ack {"position":"1:6"}` {
		t.Errorf("the last request was %s", got)
	}
}

func TestAnOverloadedServerIsTriedAgain(t *testing.T) {
	t.Parallel()
	s := play(t, event("error", "", `{"error":{"code":"overloaded","message":"busy"}}`), first)
	got, notes := printed(t, &Query{URL: s.URL, SQL: "SELECT", Count: 1}, JSON)
	if !strings.Contains(got, `"event":"row"`) || !strings.Contains(notes, "overloaded: busy") {
		t.Errorf("got\n%s\nwith the notes\n%s", got, notes)
	}
}

func TestTheFirstConnectionIsTriedOnce(t *testing.T) {
	t.Parallel()
	s := play(t)
	s.Close()
	h := &http.Client{Transport: &http.Transport{}}
	err := Print(t.Context(), (&Query{URL: s.URL, HTTP: h, SQL: "SELECT"}).Follow, JSON(io.Discard), io.Discard)
	if err == nil || !strings.Contains(err.Error(), "connection refused") {
		t.Errorf("ended with %v", err)
	}
}

func TestTheEndOfTheContextIsNoError(t *testing.T) {
	t.Parallel()
	s := play(t, first)
	ctx, cancel := context.WithCancel(t.Context())
	h := &http.Client{Transport: &http.Transport{}}
	defer h.CloseIdleConnections()
	untilReady := func(e wire.LiveEvent) error {
		if e.Event == "ready" {
			cancel()
		}
		return nil
	}
	if err := Print(ctx, (&Query{URL: s.URL, HTTP: h, SQL: "SELECT"}).Follow, untilReady, io.Discard); err != nil {
		t.Error(err)
	}
}
