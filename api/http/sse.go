package http

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/subscribe"
)

const (
	// heartbeatInterval is how long a stream is silent at most: proxies and clients take longer
	// silence for a dead connection.
	heartbeatInterval = 15 * time.Second
	// beatInterval is how often all streams are looked at for that.
	beatInterval = 5 * time.Second
	// reconnectHint tells a client how many milliseconds to wait before it reconnects.
	reconnectHint = "retry: 1000\n\n"
)

// subscription is what the stream needs of a *subscribe.Subscription.
type subscription interface {
	Next(ctx context.Context) (*subscribe.Delivery, error)
	Close()
}

// expiring is what the stream needs of a *callers.Caller.
type expiring interface {
	Expires() (at time.Time, soon bool)
	Close()
}

// subscribe serves GET and POST /v1/subscribe: a live query as server-sent events, or as one reply
// to a client that polls. What is refused before the first event is an ordinary error reply.
func (s *Server) subscribe(c echo.Context) error {
	r := c.Request()
	if err := s.guard.checkOpening(r); err != nil {
		return err
	}
	request, err := s.liveRequest(c)
	if err != nil {
		return err
	}
	if request.Poll != nil {
		return s.poll(c, request)
	}
	caller := s.stay(r)
	// the request's context ends with this function, the stream goes on
	life := callers.NewContext(context.Background(), caller)
	release, err := s.connect(r.Context())
	if err != nil {
		caller.Close()
		return err
	}
	sub, err := s.follow(r.Context(), life, request, lastEvent(r))
	if err != nil {
		release()
		caller.Close()
		return err
	}
	sub.connection = release
	stream := &eventStream{server: s, sub: sub, caller: caller, id: requestID(r.Context()), began: s.clock.Now()}
	if r.ProtoMajor > 1 {
		stream.serveShared(life, c)
		return nil
	}
	if err := stream.open(c.Response()); err != nil {
		stream.close()
		return err
	}
	if stream.raw != nil {
		sub.GiveTo(stream)
	}
	if !s.hijacked.add(stream) { // the server shuts down
		stream.close()
		return nil
	}
	go stream.run(life)
	return nil
}

// follow starts the live query that a client asks for. The caller closes it. ctx is for what has to
// be waited for first.
func (s *Server) follow(ctx, life context.Context, r *liveRequest, lastEventID string) (*liveQuery, error) {
	q, err := r.parse(lastEventID)
	if err != nil {
		return nil, err
	}
	if q.AtLeast, err = s.position(ctx, r.AtLeast); isOfOtherLog(&q, err) {
		q.AtLeast = log.Position{}
	} else if err != nil {
		return nil, err
	}
	caller, _ := identity.FromContext(ctx)
	q.Transient, q.MaxStored = r.Poll != nil, s.quotas.Of(&caller).LiveQueries
	release, err := s.quotas.Live(&caller)
	if err != nil {
		return nil, err
	}
	sub, err := s.registry.Subscribe(life, q)
	if err != nil {
		release()
		return nil, err
	}
	return &liveQuery{Subscription: sub, atLeast: q.AtLeast, release: release}, nil
}

// isOfOtherLog reports whether err says that the at_least of a resumed live query is not in this
// log. Clients repeat the at_least of their first request, also after the cluster was replaced.
func isOfOtherLog(q *subscribe.Request, err error) bool {
	return q.From != nil && q.From.Tag() != 0 && !q.AtLeast.IsZero() && (problem.Is(err, problem.PositionInvalid) || problem.Is(err, problem.Trimmed))
}

// eventStream sends a live query to one client as server-sent events. Its connection has left
// net/http, whose buffers and request would be most of what a quiet client costs. What it holds
// between two events is the subscription, the stacks of two goroutines and this.
type eventStream struct {
	server *Server
	conn   streamConn // nil until open
	sub    subscription
	caller expiring
	id     string // of the request
	began  time.Time

	raw   syscall.RawConn     // of conn; nil: it cannot be written to without waiting
	begun *subscribe.Delivery // what Take has written in part

	writing sync.Mutex // guards the next fields
	written time.Time  // the last time that the client took something
	rest    []byte     // of begun: it comes before all else
}

// streamConn is what a stream needs of a connection: net.Conn has it.
type streamConn interface {
	io.ReadWriteCloser
	SetWriteDeadline(t time.Time) error
}

// describe sets the headers of the reply.
func (e *eventStream) describe(h http.Header) {
	h.Set(echo.HeaderContentType, "text/event-stream; charset=utf-8")
	h.Set(echo.HeaderCacheControl, "no-cache, no-transform")
	h.Set("X-Accel-Buffering", "no") // nginx would collect the events
	h.Set("Date", e.began.UTC().Format(http.TimeFormat))
}

// open takes the connection and sends the head, so that the client knows the stream is open before
// there is an event. The body ends with the connection.
func (e *eventStream) open(r *echo.Response) error {
	conn, _, err := r.Hijack()
	if err != nil {
		return problem.New(problem.Unsupported, "this connection cannot carry a stream").WithHint("use HTTP/1.1, or poll=25 for single replies").Because(err)
	}
	e.conn, e.raw = conn, rawConn(conn)
	r.Committed = true
	e.describe(r.Header())
	head := http.Response{
		StatusCode: http.StatusOK, ProtoMajor: 1, ProtoMinor: 1, Header: r.Header(), Close: true, ContentLength: -1,
		Body: io.NopCloser(strings.NewReader(reconnectHint)),
	}
	var b bytes.Buffer
	_ = head.Write(&b) // into memory
	if e.write(b.Bytes()) != nil {
		e.sub.Close() // nobody is left to be told
	}
	return nil
}

// run serves the stream until the subscription ends or the client is gone. A panic ends this stream
// alone.
func (e *eventStream) run(ctx context.Context) {
	defer e.server.hijacked.remove(e)
	defer e.close()
	e.server.hijacked.running.Go(e.watch)
	e.deliver(ctx)
}

// deliver sends events until there are no more, or nobody takes them.
func (e *eventStream) deliver(ctx context.Context) {
	defer func() {
		if v := recover(); v != nil {
			e.server.logger.Error("stream failed", "request_id", e.id, "error", fmt.Errorf("panic: %v\n%s", v, debug.Stack()))
		}
	}()
	if err := e.pump(ctx); errors.Is(err, os.ErrDeadlineExceeded) {
		e.server.metrics.cutOff.WithLabelValues(cutOffSlow).Inc()
	}
	if e.server.logger.Enabled(ctx, slog.LevelDebug) {
		e.server.logger.Debug("stream ended", "request_id", e.id, "took", e.server.clock.Now().Sub(e.began))
	}
}

func (e *eventStream) close() {
	e.sub.Close()
	e.caller.Close()
	if e.conn != nil {
		_ = e.conn.Close()
	}
}

// maxRemains is how many bytes a client may send behind its request before it is cut off.
const maxRemains = 4 << 10

// watch ends the stream when the client closes its side, or sends what nobody will read.
func (e *eventStream) watch() {
	defer e.sub.Close()
	b := make([]byte, 64)
	for remains := 0; remains < maxRemains; {
		n, err := e.conn.Read(b)
		if err != nil {
			return
		}
		remains += n
	}
}

// leave implements hijackedConn: the stream ends with its subscription, which ends with the
// registry.
func (e *eventStream) leave() {}

// breakOff implements hijackedConn.
func (e *eventStream) breakOff() { cut(e.conn) }

// heartbeat is the comment that a stream sends when it has been silent for quiet. No client waits
// for it.
const (
	heartbeat = ":\n\n"
	quiet     = heartbeatInterval - beatInterval
)

// silence returns for how long nothing was sent; 0 while something is.
func (e *eventStream) silence() time.Duration {
	if !e.writing.TryLock() {
		return 0
	}
	defer e.writing.Unlock()
	return clock.System{}.Now().Sub(e.written)
}

// beat implements hijackedConn.
func (e *eventStream) beat() {
	if at, soon := e.caller.Expires(); soon {
		e.server.hijacked.running.Go(func() { e.warn(at) })
		return
	}
	silent := e.silence()
	if silent < quiet {
		return
	}
	if _, encrypted := e.conn.(*tls.Conn); encrypted {
		e.server.hijacked.running.Go(e.comment)
	} else {
		e.tryComment(silent)
	}
}

// tryComment sends a comment without waiting. A client that has no room even for that, for as long
// as it may take nothing, is cut off.
func (e *eventStream) tryComment(silent time.Duration) {
	if !e.writing.TryLock() {
		return
	}
	defer e.writing.Unlock()
	if len(e.rest) > 0 {
		return // somebody is about to write it
	}
	// there is room in the connection's buffer, or there is none
	_ = e.conn.SetWriteDeadline(systemDeadline(time.Millisecond))
	_, err := e.conn.Write([]byte(heartbeat))
	switch {
	case err == nil:
		e.written = clock.System{}.Now()
	case errors.Is(err, os.ErrDeadlineExceeded) && silent > e.server.limits.ClientTimeout+heartbeatInterval:
		e.server.metrics.cutOff.WithLabelValues(cutOffSlow).Inc()
		_ = e.conn.Close()
	}
}

// comment sends a comment on a connection with TLS or HTTP/2, which a write that does not succeed
// breaks. So it waits as every write does.
func (e *eventStream) comment() {
	if err := e.write([]byte(heartbeat)); err != nil {
		cut(e.conn)
	}
}

// cut closes a connection at once. TLS would wait for room to say goodbye.
func cut(c io.Closer) {
	if encrypted, ok := c.(*tls.Conn); ok {
		c = encrypted.NetConn()
	}
	_ = c.Close()
}

// pump sends what the subscription gives until it ends, or the client is gone or takes nothing.
func (e *eventStream) pump(ctx context.Context) error {
	for {
		d, err := e.sub.Next(ctx)
		if err == nil {
			err = e.send(d)
		}
		if err != nil || d != nil && d.Events[len(d.Events)-1].Type == subscribe.Failed {
			return err
		}
	}
}

// send writes events as frames, as many at once as a buffer takes. Those that others are sent too
// are framed once for all.
func (e *eventStream) send(d *subscribe.Delivery) error {
	if e.begun == d {
		e.begun = nil
		return e.write(nil)
	}
	if d.Shared() {
		return e.write(d.Encoded("sse", appendFrames))
	}
	buffer, _ := e.server.buffers.Get().(*[]byte)
	defer e.server.buffers.Put(buffer)
	buf := (*buffer)[:0]
	for i := range d.Events {
		if len(buf) > 0 && len(buf)+len(d.Events[i].Data) > cap(buf)-frameOverhead {
			if err := e.write(buf); err != nil {
				return err
			}
			buf = buf[:0]
		}
		buf = appendFrame(buf, &d.Events[i])
	}
	return e.write(buf)
}

// appendFrames frames all of a run.
func appendFrames(events []subscribe.Event) []byte {
	frames := make([]byte, 0, framedSize(events))
	for i := range events {
		frames = appendFrame(frames, &events[i])
	}
	return frames
}

// framedSize returns about how many bytes the frames of events have.
func framedSize(events []subscribe.Event) int {
	size := 0
	for i := range events {
		size += len(events[i].Data) + frameOverhead
	}
	return size
}

// frameOverhead is about what a frame takes beside its data.
const frameOverhead = 256

// write sends b, behind what is left of the events before, in pieces. The client has a bounded time
// to take each.
func (e *eventStream) write(b []byte) error {
	e.writing.Lock()
	defer e.writing.Unlock()
	rest := e.rest
	e.rest = nil
	if err := e.writePieces(rest); err != nil {
		return err
	}
	return e.writePieces(b)
}

func (e *eventStream) writePieces(b []byte) error {
	for len(b) > 0 {
		// a connection without deadlines (of a test, say) is served without
		_ = e.conn.SetWriteDeadline(systemDeadline(e.server.limits.ClientTimeout))
		n, err := e.conn.Write(b[:min(len(b), bufferBytes)])
		if err != nil {
			return fmt.Errorf("write events: %w", err)
		}
		b = b[n:]
		e.written = clock.System{}.Now()
	}
	return nil
}

// appendFrame appends an event as the standard frames it.
func appendFrame(dst []byte, e *subscribe.Event) []byte {
	dst = append(dst, "event: "...)
	dst = append(dst, e.Type...)
	// an EventSource keeps its last id, which must not outlive the rows that a reset voids
	if e.MovesCursor() || e.Type == subscribe.Reset {
		dst = append(dst, "\nid: "...)
		dst = append(dst, e.Cursor.String()...)
	}
	dst = append(dst, "\ndata: "...)
	dst = appendData(dst, eventData(e))
	return append(dst, "\n\n"...)
}

// eventData returns the payload of an event, errors in the shape that every reply has.
func eventData(e *subscribe.Event) []byte {
	if e.Problem != nil {
		return encode(wire.ErrorReply{Error: wireError(e.Problem)})
	}
	return e.Data
}

// appendData appends data, which may hold line breaks (the text of a JSON column, say): each begins
// a data line of its own. The client puts them together with a line feed between, which means the
// same to JSON.
func appendData(dst, data []byte) []byte {
	for {
		i := bytes.IndexAny(data, "\r\n")
		if i < 0 {
			return append(dst, data...)
		}
		dst = append(append(dst, data[:i]...), "\ndata: "...)
		if data[i] == '\r' && i+1 < len(data) && data[i+1] == '\n' {
			i++
		}
		data = data[i+1:]
	}
}
