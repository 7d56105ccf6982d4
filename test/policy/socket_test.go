package policy

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"kalamlog.dev/kalam/api/wire"
)

type message = wire.SocketRequest

// socket is a WebSocket with one request at a time.
type socket struct {
	*node
	conn *websocket.Conn
}

// dial opens a WebSocket. header holds alternating names and values.
func (n *node) dial(token string, header ...string) *socket {
	n.t.Helper()
	options := &websocket.DialOptions{HTTPHeader: http.Header{}}
	if token != visitor {
		options.HTTPHeader.Set("Authorization", "Bearer "+token)
	}
	for i := 0; i < len(header); i += 2 {
		options.HTTPHeader.Set(header[i], header[i+1])
	}
	conn, _, err := websocket.Dial(n.t.Context(), "ws://"+n.HTTPAddr().String()+"/v1/ws", options)
	must(n.t, err)
	conn.SetReadLimit(-1)
	return &socket{n, conn}
}

func (s *socket) close() { _ = s.conn.CloseNow() }

func (s *socket) write(m message) {
	s.t.Helper()
	m.ID = "r"
	must(s.t, wsjson.Write(s.t.Context(), s.conn, m))
}

func (s *socket) read(into any) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Minute)
	defer cancel()
	must(s.t, wsjson.Read(ctx, s.conn, into))
}

// ask sends a request and returns its answer.
func (s *socket) ask(m message) (answer wire.SocketAnswer) {
	s.t.Helper()
	s.write(m)
	if s.read(&answer); answer.Status == 0 || answer.Status >= http.StatusInternalServerError {
		s.t.Fatalf("%+v: %s", m, answer.Body)
	}
	return answer
}

// ask sends one request over a WebSocket.
func (w *world) ask(m message) wire.SocketAnswer {
	s := w.dial(w.token)
	defer s.close()
	return s.ask(m)
}

// socketRows is like route, over a WebSocket.
func (w *world) socketRows(m message) string {
	m.Namespace = w.schema
	answer := w.ask(m)
	return fmt.Sprint(answer.Status, " ", masked(answer.Body))
}

// socketSQL is like node.sql, over a WebSocket.
func (w *world) socketSQL(sql string) (reply sqlReply) {
	must(w.t, json.Unmarshal(w.ask(message{Type: "sql", Body: json.RawMessage(w.body(sql, nil))}).Body, &reply))
	return reply
}

// stream is a live query on a WebSocket, and its events so far.
type stream struct {
	*socket
	sql    string
	events []string
}

// open starts a live query and reads its initial rows.
func (w *world) open(sql string) *stream {
	s := &stream{socket: w.dial(w.token), sql: sql}
	s.write(message{Type: "subscribe", Body: json.RawMessage(w.body(sql, nil))})
	s.readUntil("^ready ")
	return s
}

// readUntil reads events up to the first that matches a pattern.
func (s *stream) readUntil(last string) {
	for pattern := regexp.MustCompile(last); ; {
		var e wire.SocketEvent
		if s.read(&e); e.Event == "" || e.Event == "error" {
			s.t.Fatalf("%s ends with %s after %q", s.sql, e.Data, s.events)
		}
		if e.Event == "progress" {
			continue
		}
		event := e.Event + " " + masked(e.Data)
		if s.events = append(s.events, event); pattern.MatchString(event) {
			return
		}
	}
}

// socketFollow is like follow, over a WebSocket.
func (w *world) socketFollow(sql string) (finish func(last string) string) {
	s := w.open(sql)
	return func(last string) string {
		defer s.close()
		s.readUntil(last)
		return inOrderOfKeys(s.events)
	}
}
