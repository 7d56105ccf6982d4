package http

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/format/charset"
	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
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
	if err := parseJSON(raw, m, "message", shape); err != nil {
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

// socketKind describes one type of WebSocket request.
type socketKind struct {
	access identity.Access // the access that the caller needs
	// handle starts a request of size bytes. An error ends the connection.
	handle func(k *socket, ctx context.Context, m *wire.SocketRequest, size int) error
}

// socketKinds lists the request types by name. Those that correspond to an HTTP request also go
// through its route.
var socketKinds = map[string]socketKind{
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
	kind, known := socketKinds[m.Type]
	if !known && gjson.GetBytes(m.Body, "session").Exists() { // a COMMIT may follow the missing statement
		return problem.New(problem.BadRequest, "a request of a session must have the type sql")
	}
	if !known {
		return k.refuse(m.ID, problem.New(problem.BadRequest, "no such type of request: %q", jsontext.Shortened([]byte(m.Type))).
			WithHint("there are subscribe, credit, ack, unsubscribe, sql, close, rows, row, auth and ping"))
	}
	if err := identity.Require(ctx, kind.access); err != nil {
		switch m.Type {
		case "subscribe":
			return k.send(k.queryRefusal(m.ID, err))
		case "rows":
			err = k.server.checkAlreadyApplied(ctx, failedMessage(m, nil, k.server.log.NewCatchUp()), k.explain(err))
		}
		return k.refuse(m.ID, err)
	}
	return kind.handle(k, ctx, m, size)
}

func (k *socket) runSQL(ctx context.Context, m *wire.SocketRequest, size int) error {
	return k.startRelay(ctx, m, size, k.sqlTicket(m.Body), "/v1/sql")
}

func (k *socket) writeRows(ctx context.Context, m *wire.SocketRequest, size int) error {
	guarded := k.underPolicy(ctx, m)
	if isShort(m) && !guarded {
		return k.join(ctx, m, size)
	}
	if err := k.flushDeferred(); err != nil {
		return err
	}
	t := k.order.forTable(strings.ToLower(tablePath(m)))
	t.mayRetry = guarded
	return k.startRelay(ctx, m, size, t, rowsPath(m))
}

func (k *socket) acknowledge(ctx context.Context, m *wire.SocketRequest, size int) error {
	return k.startRelay(ctx, m, size, k.order.unordered(), "/v1/subscriptions/"+url.PathEscape(m.Name)+"/ack")
}

func (k *socket) pong(_ context.Context, m *wire.SocketRequest, _ int) error {
	return k.send(encode(wire.SocketAnswer{ID: m.ID, Status: http.StatusOK, Body: json.RawMessage("{}")}))
}

func tablePath(m *wire.SocketRequest) string {
	return rowsPrefix + url.PathEscape(cmp.Or(m.Namespace, catalog.DefaultNamespace)) + "/" + url.PathEscape(m.Table) + "/rows"
}

// rowsPath returns the path and query of the HTTP request that writes the rows of m.
func rowsPath(m *wire.SocketRequest) string {
	return tablePath(m) + "?" + url.Values{"atomic": {strconv.FormatBool(m.Atomic)}, "mode": {m.Mode}}.Encode()
}

// startRelay runs relay asynchronously.
func (k *socket) startRelay(ctx context.Context, m *wire.SocketRequest, size int, t orderTicket, path string) error {
	began, err := k.start(ctx, m.ID, size, func() { k.relay(ctx, m, t, path) })
	if !began {
		t.done()
	}
	return err
}

// costOf returns the bytes that a request of the given size is charged until it is answered.
func costOf(size int) int64 { return int64(min(size+socketRequestCost, maxSocketMessage)) }

func errShuttingDown() error { return problem.New(problem.ShuttingDown, "the server is shutting down") }

// start runs a request asynchronously, or rejects it and returns false. It blocks the reader while
// too many bytes of requests are unanswered.
func (k *socket) start(ctx context.Context, id string, size int, run func()) (began bool, err error) {
	cost := costOf(size)
	if err := k.pending.Acquire(ctx, cost); err != nil {
		return false, err
	}
	if !k.begin() {
		k.pending.Release(cost)
		return false, k.refuse(id, errShuttingDown())
	}
	k.run(func() {
		defer k.pending.Release(cost)
		run()
	})
	return true, nil
}

// refuse responds to a request with an error.
func (k *socket) refuse(id string, err error) error { return k.send(k.refusal(id, err)) }

func (k *socket) refusal(id string, err error) []byte {
	return k.server.refusal(k.opened, id, k.explain(err))
}

// explain replaces a forbidden error if its cause is that the caller's login has ended. Such a
// caller has no privileges until the connection is closed.
func (k *socket) explain(err error) error {
	if ended := k.caller.Ended(); ended != nil && problem.Is(err, problem.Forbidden) {
		return ended
	}
	return err
}

// relay waits for the ticket, passes the request to the HTTP route for path and sends the response.
func (k *socket) relay(ctx context.Context, m *wire.SocketRequest, t orderTicket, path string) {
	reply := &socketReply{ctx: ctx, id: m.ID, largeSlot: k.large, limit: k.server.limits.Body}
	defer reply.free()
	answer, err := func() ([]byte, error) {
		defer t.done()
		defer k.noteRejection(ctx, m, reply)
		if err := t.wait(ctx); err != nil {
			return nil, err
		}
		if ended := k.caller.Ended(); ended != nil {
			return nil, ended
		}
		return k.server.relay(t.newContext(ctx), k.opened, m, path, reply)
	}()
	if err != nil {
		answer = k.refusal(m.ID, err)
	}
	_ = k.send(answer) // a failed send aborts the connection
}

// socketReply collects an HTTP response as a wire.SocketAnswer without its closing brace. A
// response that outgrows a buffer waits for largeSlot, so a connection holds at most one large
// response.
type socketReply struct {
	largeSlot chan struct{}   // held while the response is large
	limit     int64           // maximum size in bytes
	ctx       context.Context // the connection's context
	id        string
	header    http.Header
	buf       []byte
	large     bool
	failed    error // why the response is incomplete
}

// collect passes r to h. An error means that the response is incomplete.
func (w *socketReply) collect(h http.Handler, r *http.Request) error {
	defer func() {
		if v := recover(); v != nil && v != http.ErrAbortHandler { //nolint:errorlint // net/http compares it too
			panic(v)
		} else if v != nil && w.failed == nil {
			w.failed = errors.New("the reply was broken off")
		}
	}()
	h.ServeHTTP(w, r)
	return w.failed
}

// Header implements http.ResponseWriter.
func (w *socketReply) Header() http.Header {
	if w.header == nil {
		w.header = make(http.Header)
	}
	return w.header
}

// WriteHeader implements http.ResponseWriter.
func (w *socketReply) WriteHeader(status int) { w.buf = appendAnswer(w.buf, w.id, status) }

// appendAnswer appends a wire.SocketAnswer up to its body.
func appendAnswer(dst []byte, id string, status int) []byte {
	dst = append(dst, `{"id":`...)
	dst = appendString(dst, id)
	dst = append(dst, `,"status":`...)
	dst = strconv.AppendInt(dst, int64(status), 10)
	return append(dst, `,"body":`...)
}

// Write implements http.ResponseWriter.
func (w *socketReply) Write(p []byte) (int, error) {
	if w.failed != nil {
		return 0, w.failed
	}
	if !w.large && len(w.buf)+len(p) > bufferBytes {
		select {
		case w.largeSlot <- struct{}{}:
			w.large = true
		case <-w.ctx.Done():
			w.failed = w.ctx.Err()
			return 0, w.failed
		}
	}
	if int64(len(w.buf)+len(p)) > w.limit {
		w.failed = problem.New(problem.BodyTooLarge, "the answer is larger than %d bytes", w.limit).
			WithHint("ask for fewer rows, or by POST /v1/sql, which streams them; statements that change something may have been done")
		w.buf = nil
		return 0, w.failed
	}
	w.buf = append(w.buf, p...)
	return len(p), nil
}

// free releases largeSlot if the response holds it.
func (w *socketReply) free() {
	if w.large {
		<-w.largeSlot
	}
}
