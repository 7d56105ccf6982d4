package ws

import (
	"bytes"
	"context"
	"errors"
	"net/http"

	"github.com/labstack/echo/v4"
	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/http/rowapi"
	"kalamlog.dev/kalam/api/http/sqlapi"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/write"
	"kalamlog.dev/kalam/query/write/scratch"
)

// Limits of POST /v1/writes.
const (
	maxWrites     = 256
	maxWritesBody = 1 << 20 // bytes of the request and of each response
)

const writesShape = `{"writes": [{"type": "rows", "table": "t", "body": [...]}, {"type": "sql", "body": {"sql": "..."}}]}`

// PostWrites serves POST /v1/writes. It passes each write to its own route, which checks rights and
// limits, after the previous write is applied. The writes do not share a commit, because the
// changes of one commit reach subscribers by partition.
//
// It stops at the first failure. Rejections are not stored under idempotency keys, so a retry could
// otherwise apply a rejected write after those that followed it. An already_applied is no
// failure if the earlier request has applied all of the write.
func (s *Handler) PostWrites(c echo.Context) error {
	raw, release, err := s.Reader.Buffer(c, s.Reader.BodyLimit(c.Request().Context(), maxWritesBody))
	if err != nil {
		return err
	}
	defer release()
	var body wire.WritesRequest
	if err := request.ParseJSON(raw, &body, "body", writesShape); err != nil {
		return err
	}
	if err := checkWrites(body.Writes); err != nil {
		return err
	}
	reply := []byte(`{"answers":[`)
	for i := range body.Writes {
		ctx := c.Request().Context()
		if i+1 < len(body.Writes) {
			ctx = write.WithFollowers(ctx)
		}
		answer, applied := s.applyWrite(ctx, c.Request(), &body.Writes[i])
		if i > 0 {
			reply = append(reply, ',')
		}
		reply = append(reply, answer...)
		if !applied || len(reply) > maxWritesBody {
			break
		}
	}
	return response.Encoded(c, http.StatusOK, append(reply, "]}\n"...))
}

func checkWrites(writes []wire.SocketRequest) error {
	if len(writes) > maxWrites {
		return problem.New(problem.BodyTooLarge, "a request has at most %d writes, not %d", maxWrites, len(writes)).WithHint("send several requests")
	}
	for i := range writes {
		if kind := writes[i].Type; kind != "rows" && kind != "sql" {
			return problem.New(problem.BadRequest, "the type of write %d is neither rows nor sql", i+1).WithHint("send %s", writesShape)
		}
	}
	return nil
}

// applyWrite is like answerWrite, and reports whether all of the write is known to have taken effect,
// in this request or an earlier one.
func (s *Handler) applyWrite(ctx context.Context, r *http.Request, m *wire.SocketRequest) (answer []byte, applied bool) {
	inFull := false
	answer = s.answerWrite(sqlapi.WithOnApplied(ctx, func() { inFull = true }), r, m)
	failure := gjson.GetBytes(answer, "body.error")
	switch {
	case !failure.Exists():
		return answer, true
	case failure.Get("code").Str != string(problem.AlreadyApplied):
		return answer, false
	case m.Type == "rows":
		return answer, rowapi.WasAppliedInFull(m, failure.Get("rows_kept").Int())
	}
	return answer, inFull
}

// answerWrite executes one write of the request r and returns its wire.SocketAnswer.
func (s *Handler) answerWrite(ctx context.Context, r *http.Request, m *wire.SocketRequest) []byte {
	path := "/v1/sql"
	if m.Type == "rows" {
		path = rowapi.WritePath(m)
	}
	reply := &socketReply{ctx: ctx, id: m.ID, largeSlot: make(chan struct{}, 1), limit: min(s.MaxAnswer, maxWritesBody)}
	answer, err := s.relay(ctx, r, m, path, reply)
	if err != nil {
		return response.Refusal(r, m.ID, err)
	}
	return answer
}

// relay passes m, which arrived in the request outer, to the route for path. It returns the
// wire.SocketAnswer that reply has collected.
func (s *Handler) relay(ctx context.Context, outer *http.Request, m *wire.SocketRequest, path string, reply *socketReply) ([]byte, error) {
	method := http.MethodPost
	if m.Type == "row" {
		method = http.MethodGet
	}
	r, err := http.NewRequestWithContext(request.WithBuffered(ctx), method, path, bytes.NewReader(m.Body))
	if err != nil {
		return nil, problem.New(problem.BadRequest, "the key is not written as in a URL").Because(err)
	}
	r.Host, r.RemoteAddr = outer.Host, outer.RemoteAddr
	if m.IdempotencyKey != "" {
		r.Header.Set("Idempotency-Key", m.IdempotencyKey)
	}
	if err := reply.collect(s.Router, r); err != nil {
		return nil, err
	}
	return append(appendSession(bytes.TrimSuffix(reply.buf, []byte("\n")), reply.header), '}'), nil
}

// largestInMemory is the number of bytes beyond which a response waits for its client on disk.
const largestInMemory = 256 << 10

// socketReply collects an HTTP response as a wire.SocketAnswer without its closing brace. A
// response that outgrows a buffer waits for largeSlot, so a connection holds at most one large
// response.
type socketReply struct {
	largeSlot chan struct{}   // held while the response is large
	limit     int64           // maximum size in bytes
	ctx       context.Context // the connection's context
	head      *scratch.File   // takes what precedes buf in a large response; nil: buf has all
	spooled   int64           // bytes in head
	id        string
	header    http.Header
	buf       []byte
	large     bool
	failed    error // why the response is incomplete
}

// collect passes r to h. An error means that the response is incomplete.
func (w *socketReply) collect(h http.Handler, r *http.Request) (err error) {
	defer func() {
		if v := recover(); v != nil && v != http.ErrAbortHandler { //nolint:errorlint // net/http compares it too
			panic(v)
		} else if v != nil && w.failed == nil {
			w.failed = errors.New("the reply was broken off")
		}
		err = w.failed
	}()
	h.ServeHTTP(w, r)
	return nil
}

// Header implements http.ResponseWriter.
func (w *socketReply) Header() http.Header {
	if w.header == nil {
		w.header = make(http.Header)
	}
	return w.header
}

// WriteHeader implements http.ResponseWriter.
func (w *socketReply) WriteHeader(status int) { w.buf = response.AppendAnswer(w.buf, w.id, status) }

// Write implements http.ResponseWriter.
func (w *socketReply) Write(p []byte) (int, error) {
	if w.failed != nil {
		return 0, w.failed
	}
	if !w.large && len(w.buf)+len(p) > response.BufferBytes {
		select {
		case w.largeSlot <- struct{}{}:
			w.large = true
		case <-w.ctx.Done():
			w.failed = w.ctx.Err()
			return 0, w.failed
		}
	}
	if w.spooled+int64(len(w.buf)+len(p)) > w.limit {
		w.failed = problem.New(problem.BodyTooLarge, "the answer is larger than %d bytes", w.limit).
			WithHint("ask for fewer rows, or by POST /v1/sql, which streams them; statements that change something may have been done")
		w.buf = nil
		return 0, w.failed
	}
	if w.head != nil && len(w.buf) > largestInMemory && w.head.Append(w.buf) == nil { // a full disk must not end reads
		w.spooled, w.buf = w.spooled+int64(len(w.buf)), w.buf[:0]
	}
	w.buf = append(w.buf, p...)
	return len(p), nil
}

// free releases largeSlot and the file if the response holds them.
func (w *socketReply) free() {
	w.head.Close()
	if w.large {
		<-w.largeSlot
	}
}
