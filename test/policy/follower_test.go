package policy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
	"github.com/tidwall/gjson"
	"github.com/tmaxmax/go-sse"

	"kalamlog.dev/kalam/api/wire"
)

// errWrong marks the errors that a lost connection does not explain.
var errWrong = errors.New("wrong response")

// post is like send, but returns errors. key is an idempotency key, or empty.
func (w *world) post(ctx context.Context, path, key string, body []byte) (io.ReadCloser, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+w.address+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Authorization", "Bearer "+w.token)
	if key != "" {
		r.Header.Set("Idempotency-Key", key)
	}
	response, err := w.client.Do(r)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		defer response.Body.Close()
		reply, _ := io.ReadAll(response.Body)
		return nil, refusal(response.StatusCode, reply)
	}
	return response.Body, nil
}

func refusal(status int, reply []byte) error {
	if status >= http.StatusInternalServerError {
		return fmt.Errorf("status %d: %s", status, reply)
	}
	return fmt.Errorf("%w: %s", errWrong, reply)
}

// transport passes the events of one connection to receive, until that fails.
type transport func(w *world, ctx context.Context, request map[string]any, receive func(wire.LiveEvent) error) error

func (w *world) overSSE(ctx context.Context, request map[string]any, receive func(wire.LiveEvent) error) error {
	text, _ := json.Marshal(request)
	body, err := w.post(ctx, "/v1/subscribe", "", text)
	if err != nil {
		return err
	}
	defer body.Close()
	for e, err := range sse.Read(body, nil) {
		if err == nil {
			err = receive(wire.LiveEvent{Event: e.Type, Position: e.LastEventID, Data: []byte(e.Data)})
		}
		if err != nil {
			return err
		}
	}
	return io.ErrUnexpectedEOF
}

func (w *world) overPoll(ctx context.Context, request map[string]any, receive func(wire.LiveEvent) error) error {
	request["poll"] = 0.02
	text, _ := json.Marshal(request)
	body, err := w.post(ctx, "/v1/subscribe", "", text)
	if err != nil {
		return err
	}
	defer body.Close()
	var reply wire.PollReply
	if err := json.NewDecoder(body).Decode(&reply); err != nil {
		return err
	}
	for _, e := range append(reply.Events, wire.LiveEvent{Event: "progress", Position: reply.Position}) {
		if err := receive(e); err != nil {
			return err
		}
	}
	return nil
}

func (w *world) overSocket(ctx context.Context, request map[string]any, receive func(wire.LiveEvent) error) error {
	options := &websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {"Bearer " + w.token}}}
	conn, _, err := websocket.Dial(ctx, "ws://"+w.address+"/v1/ws", options)
	if err != nil {
		return err
	}
	defer conn.CloseNow()
	text, _ := json.Marshal(request)
	for err = wsjson.Write(ctx, conn, message{ID: "r", Type: "subscribe", Body: text}); err == nil; {
		var e struct {
			wire.LiveEvent
			Status int
			Body   json.RawMessage
		}
		if err := wsjson.Read(ctx, conn, &e); err != nil {
			return err
		}
		if e.Event == "" {
			return refusal(e.Status, e.Body)
		}
		err = receive(e.LiveEvent)
	}
	return err
}

// liveRows is the result of a query as a client maintains it.
type liveRows struct {
	sql      string
	position string
	rows     []string
	pending  []wire.LiveEvent // since position
}

// advance applies the pending events.
func (l *liveRows) advance(position string) error {
	for _, e := range l.pending {
		if !l.apply(e.Event, gjson.ParseBytes(e.Data).Map()) {
			return fmt.Errorf("%w: %s: %s %s does not fit %q", errWrong, l.sql, e.Event, e.Data, l.rows)
		}
	}
	l.position, l.pending = position, nil
	return nil
}

// apply reports whether an event fits the rows.
func (l *liveRows) apply(event string, data map[string]gjson.Result) bool {
	switch event {
	case "reset":
		l.rows = nil
		return true
	case "delete":
		return l.remove(valuesOf(data["row"]), data["index"])
	case "update":
		return l.remove(valuesOf(data["old"]), data["old_index"]) && l.insert(valuesOf(data["new"]), data["index"])
	}
	return l.insert(valuesOf(data["row"]), data["index"])
}

func (l *liveRows) remove(row string, index gjson.Result) bool {
	i := slices.Index(l.rows, row)
	if index.Exists() {
		i = int(index.Int())
	}
	if i < 0 || i >= len(l.rows) || l.rows[i] != row {
		return false
	}
	l.rows = slices.Delete(l.rows, i, i+1)
	return true
}

// insert keeps the rows of a query without ORDER BY sorted.
func (l *liveRows) insert(row string, index gjson.Result) bool {
	i, _ := slices.BinarySearch(l.rows, row)
	if index.Exists() {
		i = int(index.Int())
	}
	if i > len(l.rows) {
		return false
	}
	l.rows = slices.Insert(l.rows, i, row)
	return true
}

// valuesOf formats the members of an object as %s formats a row of a wire.Result.
func valuesOf(row gjson.Result) string {
	var values []string
	for _, v := range row.ForEach {
		values = append(values, v.Raw)
	}
	return "[" + strings.Join(values, " ") + "]"
}

// follower is a client with one live query, or with a set of several.
type follower struct {
	connect transport
	queries []*liveRows
	report  func(l *liveRows, position string)
}

// request discards the pending events, and returns the request that resumes the queries.
func (f *follower) request(schema string) map[string]any {
	var all []map[string]any
	for _, l := range f.queries {
		l.pending = nil
		all = append(all, map[string]any{"sql": l.sql, "namespace": schema, "from": l.position})
	}
	if len(all) == 1 {
		return all[0]
	}
	return map[string]any{"queries": all}
}

// receive handles an event, and reports whether it has brought all queries to a position.
func (f *follower) receive(e wire.LiveEvent) (complete bool, err error) {
	data := gjson.ParseBytes(e.Data)
	switch l := f.queries[data.Get("query").Int()]; e.Event {
	case "reset", "row", "insert", "update", "delete":
		l.pending = append(l.pending, e)
	case "ready", "progress":
		return f.advance(e.Position, []gjson.Result{{Str: e.Position}})
	case "consistent":
		return f.advance(data.Get("position").Str, data.Get("queries").Array())
	case "error", "ended":
		if slices.Contains([]string{"shutting_down", "not_ready", "timeout"}, data.Get("error.code").Str) {
			return false, errors.New(data.Raw)
		}
		return false, fmt.Errorf("%w: %s: %s", errWrong, l.sql, e.Data)
	}
	return false, nil
}

func (f *follower) advance(position string, cursors []gjson.Result) (complete bool, err error) {
	complete = true
	for i, l := range f.queries {
		if cursors[i].Str == "" {
			complete = false
			continue
		}
		if err := l.advance(cursors[i].Str); err != nil {
			return false, err
		}
		f.report(l, position)
	}
	return complete, nil
}
