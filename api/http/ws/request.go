package ws

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/http/rowapi"
	"kalamlog.dev/kalam/api/http/writeorder"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/format/charset"
	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/service/slots"
)

// parseSocketRequest decodes a message. An error cannot be reported under a request ID, so it ends
// the connection.
func parseSocketRequest(raw []byte) (*wire.SocketRequest, error) {
	const shape = `{"type": "sql", "id": "1", "body": {"sql": "SELECT 1"}}`
	m := new(wire.SocketRequest)
	if parseSimpleRequest(raw, m) {
		return m, nil
	}
	*m = wire.SocketRequest{}
	if err := request.ParseJSON(raw, m, "message", shape); err != nil {
		p := *problem.As(err)
		p.Code = problem.BadJSON // regardless of the cause
		return nil, &p
	}
	if m.ID == "" || len(m.ID) > maxSocketID {
		return nil, problem.New(problem.BadRequest, "the id of a request has 1 to %d bytes", maxSocketID).WithHint("send %s", shape)
	}
	return m, nil
}

// parseSimpleRequest is a fast path for row writes and key reads with only common members and no
// escapes. encoding/json, which handles all other messages, would take as long as the write itself.
// It reports whether m is complete.
func parseSimpleRequest(raw []byte, m *wire.SocketRequest) bool {
	if len(raw) == 0 || raw[0] != '{' || !gjson.ValidBytes(raw) || charset.CheckUTF8(raw) != nil {
		return false
	}
	_, err := jsontext.Members(raw, func(name, value []byte) error {
		var text *string
		switch string(name) {
		case "body":
			m.Body = value
			return nil
		case "type":
			text = &m.Type
		case "id":
			text = &m.ID
		case "namespace":
			text = &m.Namespace
		case "table":
			text = &m.Table
		case "key":
			text = &m.Key
		case "mode":
			text = &m.Mode
		case "idempotency_key":
			text = &m.IdempotencyKey
		default:
			return errNotSimple
		}
		if value[0] != '"' || bytes.IndexByte(value, '\\') >= 0 {
			return errNotSimple
		}
		*text = string(value[1 : len(value)-1])
		return nil
	})
	return err == nil && (m.Type == "rows" || m.Type == "row") && m.ID != "" && len(m.ID) <= maxSocketID
}

var errNotSimple = errors.New("not written in the usual way")

// Kind describes one type of WebSocket request.
type Kind struct {
	Access identity.Access // the access that the caller needs
	// handle starts a request of size bytes. An error ends the connection.
	handle func(k *socket, ctx context.Context, m *wire.SocketRequest, size int) error
}

// Kinds lists the request types by name. Those that correspond to an HTTP request also go
// through its route.
var Kinds = map[string]Kind{
	"row":         {identity.Select, (*socket).readRow},
	"sql":         {identity.Connect, (*socket).runSQL},
	"close":       {identity.Connect, (*socket).closeSession},
	"rows":        {identity.Write, (*socket).writeRows},
	"subscribe":   {identity.Subscribe, (*socket).subscribe},
	"credit":      {identity.Subscribe, (*socket).grantCredit},
	"unsubscribe": {identity.Subscribe, (*socket).unsubscribe},
	"ack":         {identity.Subscribe, (*socket).acknowledge},
	"auth":        {identity.Connect, (*socket).renew},
	"ping":        {identity.Public, (*socket).pong},
}

// dispatch starts a request of size bytes. An error ends the connection.
func (k *socket) dispatch(ctx context.Context, m *wire.SocketRequest, size int) error {
	if m.Type != "rows" && m.Type != "row" || m.AtLeast != "" {
		if err := k.flushDeferred(); err != nil {
			return err
		}
	}
	kind, known := Kinds[m.Type]
	if !known && gjson.GetBytes(m.Body, "session").Exists() { // a COMMIT may follow the missing statement
		return problem.New(problem.BadRequest, "a request of a session must have the type sql")
	}
	if !known {
		return k.refuse(m.ID, problem.New(problem.BadRequest, "no such type of request: %q", jsontext.Shortened([]byte(m.Type))).
			WithHint("there are subscribe, credit, ack, unsubscribe, sql, close, rows, row, auth and ping"))
	}
	if err := identity.Require(ctx, kind.Access); err != nil {
		switch m.Type {
		case "subscribe":
			return k.send(k.queryRefusal(m.ID, err))
		case "rows":
			if k.rows.IsElsewhere(m) { // only its route can tell whether it was applied before
				return kind.handle(k, ctx, m, size)
			}
			err = k.rows.Denied(ctx, m, err)
		}
		return k.refuse(m.ID, err)
	}
	return kind.handle(k, ctx, m, size)
}

func (k *socket) runSQL(ctx context.Context, m *wire.SocketRequest, size int) error {
	return k.startRelay(ctx, m, size, k.sqlTicket(m.Body), "/v1/sql")
}

func (k *socket) writeRows(ctx context.Context, m *wire.SocketRequest, size int) error {
	t, err := k.rows.Write(ctx, m, size)
	if t == nil {
		return err
	}
	if err := k.flushDeferred(); err != nil {
		t.Done()
		return err
	}
	return k.startRelay(ctx, m, size, *t, rowapi.WritePath(m))
}

func (k *socket) acknowledge(ctx context.Context, m *wire.SocketRequest, size int) error {
	return k.startRelay(ctx, m, size, writeorder.Unordered(), "/v1/subscriptions/"+url.PathEscape(m.Name)+"/ack")
}

func (k *socket) pong(_ context.Context, m *wire.SocketRequest, _ int) error {
	return k.send(response.Encode(wire.SocketAnswer{ID: m.ID, Status: http.StatusOK, Body: json.RawMessage("{}")}))
}

// startRelay runs relay asynchronously.
func (k *socket) startRelay(ctx context.Context, m *wire.SocketRequest, size int, t writeorder.Ticket, path string) error {
	began, err := k.start(ctx, m.ID, size, func() { k.relay(ctx, m, t, path) })
	if !began {
		t.Done()
	}
	return err
}

// costOf returns the bytes that a request of the given size is charged until it is answered.
func costOf(size int) int64 { return int64(min(size+socketRequestCost, maxSocketMessage)) }

// start runs a request asynchronously, or rejects it and returns false. It blocks the reader while
// too many bytes of requests are unanswered.
func (k *socket) start(ctx context.Context, id string, size int, run func()) (began bool, err error) {
	cost := costOf(size)
	if err := k.acquire(ctx, cost); err != nil {
		return false, err
	}
	if !k.Go(cost, run) {
		return false, k.refuse(id, slots.ErrShuttingDown())
	}
	return true, nil
}

// refuse responds to a request with an error.
func (k *socket) refuse(id string, err error) error { return k.send(k.refusal(id, err)) }

func (k *socket) refusal(id string, err error) []byte {
	return response.Refusal(k.opened, id, k.Explain(err))
}

// Explain replaces a forbidden error if its cause is that the caller's login has ended. Such a
// caller has no privileges until the connection is closed.
func (k *socket) Explain(err error) error {
	if ended := k.caller.Ended(); ended != nil && problem.Is(err, problem.Forbidden) {
		return ended
	}
	return err
}

// relay waits for the ticket, passes the request to the HTTP route for path and sends the response.
func (k *socket) relay(ctx context.Context, m *wire.SocketRequest, t writeorder.Ticket, path string) {
	reply := &socketReply{ctx: ctx, id: m.ID, largeSlot: k.large, limit: k.handler.MaxAnswer, head: k.handler.Reader.Disk.NewFile()}
	defer reply.free()
	answer, err := func() ([]byte, error) {
		defer t.Done()
		defer k.noteRejection(ctx, m, reply)
		if err := t.Wait(ctx); err != nil {
			return nil, err
		}
		if ended := k.caller.Ended(); ended != nil {
			return nil, ended
		}
		return k.handler.relay(t.NewContext(ctx), k.opened, m, path, reply)
	}()
	if err != nil {
		answer = k.refusal(m.ID, err)
	}
	var head io.Reader
	if err == nil && reply.spooled > 0 {
		head = reply.head.Reader()
	}
	_ = k.sendParts(head, answer, false) // a failed send aborts the connection
}

// readRow serves a key read. Most reads take no longer than a handoff to another goroutine, so it
// runs inline unless it may block. The response may be buffered briefly if more requests have
// arrived.
func (k *socket) readRow(ctx context.Context, m *wire.SocketRequest, size int) error {
	if k.rows.IsElsewhere(m) {
		if err := k.flushDeferred(); err != nil {
			return err
		}
		return k.startRelay(ctx, m, size, writeorder.Unordered(), rowapi.ReadPath(m))
	}
	if m.AtLeast != "" {
		// A failed send aborts the connection.
		_, err := k.start(ctx, m.ID, size, func() { _ = k.send(k.rows.Read(ctx, m)) })
		return err
	}
	return k.SendCorked(k.rows.Read(ctx, m), k.hasBufferedRequest())
}

// closeSession ends a SQL session.
func (k *socket) closeSession(ctx context.Context, m *wire.SocketRequest, size int) error {
	session, err := k.handler.Sessions.Find(ctx, m.Session)
	if err != nil {
		return k.refuse(m.ID, err)
	}
	_, err = k.start(ctx, m.ID, size, func() {
		session.Close(ctx)
		_ = k.pong(ctx, m, size) // a failed send aborts the connection
	})
	return err
}

// sqlTicket returns the place of a SQL request. The requests of a session wait only for each other,
// because an earlier write may be waiting for the session's locks.
func (k *socket) sqlTicket(body []byte) writeorder.Ticket {
	var w wire.SQLRequest
	_ = json.Unmarshal(body, &w) // the route reports it, in the order of the session
	switch {
	case w.Session == wire.NewSession:
	case w.Session != "":
		return k.sessionOrder.ForTable(w.Session)
	case w.Function != "" || !query.ReadsOnly(w.SQL):
		return k.order.ForAllTables()
	}
	return writeorder.Unordered()
}

// noteRejection tells the session of a request if that has not reached it, because the client may
// already have sent the next one.
func (k *socket) noteRejection(ctx context.Context, m *wire.SocketRequest, reply *socketReply) {
	if m.Type != "sql" || reply.header.Get(wire.SessionHeader) != "" {
		return
	}
	if session, err := k.handler.Sessions.Find(ctx, gjson.GetBytes(m.Body, "session").Str); err == nil {
		session.Missed(ctx, m.IdempotencyKey, gjson.GetBytes(m.Body, "sql").Str)
	}
}

// appendSession appends the members of a wire.SocketAnswer that replace the headers of a session.
func appendSession(dst []byte, h http.Header) []byte {
	id := h.Get(wire.SessionHeader)
	if id == "" {
		return dst
	}
	dst = jsonscan.AppendString(append(dst, `,"session":`...), id)
	return jsonscan.AppendString(append(dst, `,"transaction":`...), h.Get(wire.TransactionHeader)+h.Get(http.TrailerPrefix+wire.TransactionHeader))
}

// authID is the ID of WebSocket messages about the connection's credentials.
const authID = "auth"

// renew replaces the connection's credentials with those of a new token.
func (k *socket) renew(ctx context.Context, m *wire.SocketRequest, size int) error {
	_, err := k.start(ctx, m.ID, size, func() {
		caller, err := k.handler.Auth.Bearer(ctx, m.Token, remote.Address(k.opened))
		if err == nil {
			err = k.caller.Renew(caller)
		}
		if err != nil {
			_ = k.refuse(m.ID, err) // a failed send aborts the connection
			return
		}
		_ = k.pong(ctx, m, size)
	})
	return err
}
