package http

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
)

// liveConnection returns the events of a live query one by one, until it is closed.
type liveConnection struct {
	next  func() wire.LiveEvent
	close func()
}

// liveTransports has a function that opens a live query for each supported transport.
var liveTransports = []func(*testing.T, *stack, wire.SubscribeRequest) liveConnection{overEvents, overPolls, overSocket}

// livePatience is how long a connection waits for events before the test fails.
const livePatience = time.Minute

func overEvents(t *testing.T, s *stack, q wire.SubscribeRequest) liveConnection {
	values := url.Values{"sql": {q.SQL}, "params": {string(encode(q.Params))}, "name": {q.Name}, "ack": {q.Ack}, "replace": {strconv.FormatBool(q.Replace)}}
	reply, stream := s.open("/v1/subscribe?"+values.Encode(), "Last-Event-ID", q.From)
	if reply.StatusCode != http.StatusOK {
		t.Fatalf("%+v: status %d", q, reply.StatusCode)
	}
	limit := time.AfterFunc(livePatience, func() { reply.Body.Close() })
	return liveConnection{
		next: func() wire.LiveEvent {
			f, ok := stream.next()
			if !ok {
				t.Fatalf("%+v: the stream has ended", q)
			}
			return wire.LiveEvent{Event: f.event, Position: f.id, Data: json.RawMessage(f.data)}
		},
		close: func() { limit.Stop(); reply.Body.Close() },
	}
}

func overPolls(t *testing.T, s *stack, q wire.SubscribeRequest) liveConnection {
	var events []wire.LiveEvent
	began := time.Now()
	q.Poll = new(0.001)
	return liveConnection{close: func() {}, next: func() wire.LiveEvent {
		if len(events) == 0 {
			a := s.do(http.MethodPost, "/v1/subscribe", strings.NewReader(string(encode(q))))
			if a.status != http.StatusOK || time.Since(began) > livePatience {
				t.Fatalf("%+v: status %d after %s: %s", q, a.status, time.Since(began), a.body)
			}
			var reply wire.PollReply
			a.decode(t, &reply)
			events, q.From = append(reply.Events, wire.LiveEvent{Event: "progress", Position: reply.Position, Data: []byte("{}")}), reply.Position
		}
		e := events[0]
		events = events[1:]
		return e
	}}
}

func overSocket(t *testing.T, s *stack, q wire.SubscribeRequest) liveConnection {
	c := s.dial(t)
	c.send(`{"type":"subscribe","id":"q","body":%s}`, encode(q))
	limit := time.AfterFunc(livePatience, func() { c.conn.CloseNow() })
	return liveConnection{close: func() { limit.Stop(); c.conn.CloseNow() }, next: func() wire.LiveEvent {
		m, err := c.read()
		if err != nil || m.Event == "" {
			t.Fatalf("%+v: %v, %s", q, err, m.Body)
		}
		return wire.LiveEvent{Event: m.Event, Position: m.Position, Data: m.Data}
	}}
}

// rowBag counts rows by their JSON, with sorted members.
type rowBag map[string]int

// bagOf returns the rows of a SELECT.
func bagOf(r wire.SQLReply) rowBag {
	bag := rowBag{}
	for _, values := range r.Results[0].Rows {
		row := map[string]json.RawMessage{}
		for i, c := range r.Results[0].Columns {
			row[c.Name] = values[i]
		}
		bag[string(encode(row))]++
	}
	return bag
}

// foldingClient maintains the rows of a live query as the manual describes: it applies events when
// their position arrives.
type foldingClient struct {
	t        *testing.T
	rows     rowBag
	position string
	resets   int
}

// foldUntil reads events until the client has exactly the wanted rows at a position.
func (f *foldingClient) foldUntil(c liveConnection, want rowBag) {
	f.t.Helper()
	rows := maps.Clone(f.rows)
	for {
		e := c.next()
		var data struct{ Row, Old, New map[string]json.RawMessage }
		must(f.t, json.Unmarshal(e.Data, &data))
		switch e.Event {
		case "error":
			f.t.Fatalf("the live query failed: %s", e.Data)
		case "reset":
			clear(rows)
			f.resets++
			continue
		case "row", "insert":
			rows[string(encode(data.Row))]++
		case "update":
			f.remove(rows, data.Old)
			rows[string(encode(data.New))]++
		case "delete":
			f.remove(rows, data.Row)
		}
		if e.Position == "" {
			continue
		}
		if f.rows, f.position = maps.Clone(rows), e.Position; maps.Equal(rows, want) {
			return
		}
	}
}

func (f *foldingClient) remove(rows rowBag, row map[string]json.RawMessage) {
	f.t.Helper()
	key := string(encode(row))
	if rows[key]--; rows[key] < 0 {
		f.t.Fatalf("the client does not have the row %s: %v", key, rows)
	} else if rows[key] == 0 {
		delete(rows, key)
	}
}
