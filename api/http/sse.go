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
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/subscribe"
)

const (
	// heartbeatInterval is the maximum idle time of a stream. Proxies and clients treat a
	// connection that is idle for longer as dead.
	heartbeatInterval = 15 * time.Second
	// keepAliveInterval is how often streams are checked for a due heartbeat.
	keepAliveInterval = 5 * time.Second
	// reconnectHint tells a client how many milliseconds to wait before it reconnects.
	reconnectHint = "retry: 1000\n\n"
)

// subscription is the part of *subscribe.Subscription that a stream uses.
type subscription interface {
	Next(ctx context.Context) (*subscribe.Delivery, error)
	Close()
}

// expiring is the part of *callers.Caller that a stream uses.
type expiring interface {
	Expires() (at time.Time, soon bool)
	Close()
}

// subscribe serves GET and POST /v1/subscribe. It sends a live query as server-sent events, or as a
// single response to a polling client. A failure before the first event is an ordinary error
// response.
func (s *Server) subscribe(c echo.Context) error {
	r := c.Request()
	if err := s.guard.checkOpening(r); err != nil {
		return err
	}
	request, err := s.liveRequest(c)
	if err != nil {
		return err
	}
	if request.Poll != nil && request.Queries == nil {
		return s.poll(c, request)
	}
	if why := s.log.Isolated(); why != nil {
		return refuseStream(c, why)
	}
	caller := s.watchCaller(r)
	// The stream outlives the request's context, which ends when this function returns.
	lifetime := callers.NewContext(context.Background(), caller)
	release, err := s.connect(r.Context())
	if err != nil {
		caller.Close()
		return err
	}
	sub, err := s.openLive(r.Context(), lifetime, request, lastEvent(r))
	if err != nil {
		release()
		caller.Close()
		return err
	}
	stream := &eventStream{server: s, sub: sub, caller: caller, release: release, id: requestID(r.Context()), began: s.clock.Now()}
	if r.ProtoMajor > 1 {
		stream.serveHTTP2(lifetime, c)
		return nil
	}
	if err := stream.open(c.Response()); err != nil {
		stream.close()
		return err
	}
	if single, ok := sub.(*liveQuery); ok && stream.raw != nil {
		single.SetDirectSink(stream)
	}
	if !s.hijacked.add(stream) { // the server is shutting down
		stream.close()
		return nil
	}
	go stream.run(lifetime)
	return nil
}

// follow starts the live query that a client requests. The caller must close it. ctx applies to the
// waits before the query starts, and lifetime to the query itself.
func (s *Server) follow(ctx, lifetime context.Context, r *liveRequest, lastEventID string) (*liveQuery, error) {
	q, err := r.parse(lastEventID)
	if err != nil {
		return nil, err
	}
	if q.AtLeast, err = s.position(ctx, r.AtLeast); isFromOtherLog(&q, err) {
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
	sub, err := s.registry.Subscribe(lifetime, q)
	if err != nil {
		release()
		return nil, err
	}
	return &liveQuery{Subscription: sub, atLeast: q.AtLeast, release: release}, nil
}

// isFromOtherLog reports whether err means that the at_least of a resumed live query is not in this
// log. Clients repeat the at_least of their first request even after the cluster was replaced.
func isFromOtherLog(q *subscribe.Request, err error) bool {
	return q.From != nil && q.From.Tag() != 0 && !q.AtLeast.IsZero() && (problem.Is(err, problem.PositionInvalid) || problem.Is(err, problem.Trimmed))
}

// eventStream sends a live query to one client as server-sent events. Its connection is hijacked,
// because the buffers and request of net/http would be most of the cost of an idle client. Between
// events, a stream holds only this struct, the subscription and the stacks of two goroutines.
type eventStream struct {
	server  *Server
	conn    streamConn // nil until open
	sub     subscription
	caller  expiring
	release func() // releases the quota of the connection; may be nil
	id      string // request ID
	began   time.Time

	raw     syscall.RawConn     // underlies conn; nil if non-blocking writes are not possible
	partial *subscribe.Delivery // the delivery that TrySend wrote only in part

	writing   sync.Mutex // guards the following fields
	lastWrite time.Time  // time of the last successful write
	unsent    []byte     // remainder of partial; must be written first
}

// streamConn is the part of net.Conn that a stream uses.
type streamConn interface {
	io.ReadWriteCloser
	SetWriteDeadline(t time.Time) error
}

// setHeaders sets the response headers.
func (e *eventStream) setHeaders(h http.Header) {
	h.Set(echo.HeaderContentType, "text/event-stream; charset=utf-8")
	h.Set(echo.HeaderCacheControl, "no-cache, no-transform")
	h.Set("X-Accel-Buffering", "no") // nginx would otherwise buffer the events
	h.Set("Date", e.began.UTC().Format(http.TimeFormat))
}

// open hijacks the connection and sends the response header, so that the client knows that the
// stream is open before the first event. The body ends when the connection closes.
func (e *eventStream) open(r *echo.Response) error {
	conn, _, err := r.Hijack()
	if err != nil {
		return problem.New(problem.Unsupported, "this connection cannot carry a stream").WithHint("use HTTP/1.1, or poll=25 for single replies").Because(err)
	}
	e.conn, e.raw = conn, rawConn(conn)
	r.Committed = true
	e.setHeaders(r.Header())
	head := http.Response{
		StatusCode: http.StatusOK, ProtoMajor: 1, ProtoMinor: 1, Header: r.Header(), Close: true, ContentLength: -1,
		Body: io.NopCloser(strings.NewReader(reconnectHint)),
	}
	var b bytes.Buffer
	_ = head.Write(&b) // writing to memory cannot fail
	if e.write(b.Bytes()) != nil {
		e.sub.Close() // the client has disconnected
	}
	return nil
}

// run serves the stream until the subscription ends or the client disconnects. A panic ends only
// this stream.
func (e *eventStream) run(ctx context.Context) {
	defer e.server.hijacked.remove(e)
	defer e.close()
	e.server.hijacked.running.Go(e.watch)
	e.deliver(ctx)
}

// deliver sends events until the subscription ends or the client stops reading.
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
	if e.release != nil {
		e.release()
	}
	if e.conn != nil {
		_ = e.conn.Close()
	}
}

// maxTrailingBytes is how many bytes a client may send after its request before it is disconnected.
const maxTrailingBytes = 4 << 10

// watch ends the stream when the client closes its side or sends too much unexpected data.
func (e *eventStream) watch() {
	defer e.sub.Close()
	b := make([]byte, 64)
	for trailing := 0; trailing < maxTrailingBytes; {
		n, err := e.conn.Read(b)
		if err != nil {
			return
		}
		trailing += n
	}
}

// shutdown implements hijackedConn. It does nothing, because closing the registry ends the
// subscription and with it the stream.
func (e *eventStream) shutdown() {}

// abort implements hijackedConn.
func (e *eventStream) abort() { closeNow(e.conn) }

// heartbeat is the SSE comment that a stream sends after it has been idle for heartbeatIdleTime.
// Clients do not wait for it.
const (
	heartbeat         = ":\n\n"
	heartbeatIdleTime = heartbeatInterval - keepAliveInterval
)

// idleTime returns the time since the last write, or 0 while a write is in progress.
func (e *eventStream) idleTime() time.Duration {
	if !e.writing.TryLock() {
		return 0
	}
	defer e.writing.Unlock()
	return clock.System{}.Now().Sub(e.lastWrite)
}

// keepAlive implements hijackedConn.
func (e *eventStream) keepAlive() {
	if at, soon := e.caller.Expires(); soon {
		e.server.hijacked.running.Go(func() { e.warnExpiry(at) })
		return
	}
	idle := e.idleTime()
	if idle < heartbeatIdleTime {
		return
	}
	if _, encrypted := e.conn.(*tls.Conn); encrypted {
		e.server.hijacked.running.Go(e.sendHeartbeat)
	} else {
		e.trySendHeartbeat(idle)
	}
}

// trySendHeartbeat sends a heartbeat without blocking. If the socket buffer has had no room for
// longer than the client timeout, the client is disconnected.
func (e *eventStream) trySendHeartbeat(idle time.Duration) {
	if !e.writing.TryLock() {
		return
	}
	defer e.writing.Unlock()
	if len(e.unsent) > 0 {
		return // the stream's goroutine is about to write
	}
	// A short deadline suffices: the socket buffer either has room or does not.
	_ = e.conn.SetWriteDeadline(systemDeadline(time.Millisecond))
	_, err := e.conn.Write([]byte(heartbeat))
	switch {
	case err == nil:
		e.lastWrite = clock.System{}.Now()
	case errors.Is(err, os.ErrDeadlineExceeded) && idle > e.server.limits.ClientTimeout+heartbeatInterval:
		e.server.metrics.cutOff.WithLabelValues(cutOffSlow).Inc()
		_ = e.conn.Close()
	}
}

// sendHeartbeat sends a heartbeat on a TLS or HTTP/2 connection. A failed write breaks such a
// connection, so it blocks like any other write.
func (e *eventStream) sendHeartbeat() {
	if err := e.write([]byte(heartbeat)); err != nil {
		closeNow(e.conn)
	}
}

// closeNow closes a connection immediately. Closing a TLS connection normally would block on
// sending the close_notify alert.
func closeNow(c io.Closer) {
	if encrypted, ok := c.(*tls.Conn); ok {
		c = encrypted.NetConn()
	}
	_ = c.Close()
}

// pump sends the subscription's events until it ends, or the client disconnects or stops reading.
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

// send writes events as frames, one buffer at a time. A delivery that is shared with other
// subscribers is encoded only once.
func (e *eventStream) send(d *subscribe.Delivery) error {
	if e.partial == d {
		e.partial = nil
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

// appendFrames encodes all events of a delivery as frames.
func appendFrames(events []subscribe.Event) []byte {
	frames := make([]byte, 0, framedSize(events))
	for i := range events {
		frames = appendFrame(frames, &events[i])
	}
	return frames
}

// framedSize estimates the size in bytes of the frames for events.
func framedSize(events []subscribe.Event) int {
	size := 0
	for i := range events {
		size += len(events[i].Data) + frameOverhead
	}
	return size
}

// frameOverhead is the approximate size of a frame without its data.
const frameOverhead = 256

// write sends any unsent remainder of earlier events and then b, in pieces. The client timeout
// applies to each piece.
func (e *eventStream) write(b []byte) error {
	e.writing.Lock()
	defer e.writing.Unlock()
	rest := e.unsent
	e.unsent = nil
	if err := e.writePieces(rest); err != nil {
		return err
	}
	return e.writePieces(b)
}

func (e *eventStream) writePieces(b []byte) error {
	for len(b) > 0 {
		// A connection that does not support deadlines, as in tests, is served without one.
		_ = e.conn.SetWriteDeadline(systemDeadline(e.server.limits.ClientTimeout))
		n, err := e.conn.Write(b[:min(len(b), bufferBytes)])
		if err != nil {
			return fmt.Errorf("write events: %w", err)
		}
		b = b[n:]
		e.lastWrite = clock.System{}.Now()
	}
	return nil
}

// appendFrame appends an event in the server-sent events format.
func appendFrame(dst []byte, e *subscribe.Event) []byte {
	dst = append(dst, "event: "...)
	dst = append(dst, e.Type...)
	// An EventSource retains its last ID, which must not outlive the rows that a reset invalidates.
	if e.MovesCursor() || e.Type == subscribe.Reset && e.Cursor.Tag() != 0 {
		dst = append(dst, "\nid: "...)
		dst = append(dst, e.Cursor.String()...)
	}
	dst = append(dst, "\ndata: "...)
	dst = appendData(dst, eventData(e))
	return append(dst, "\n\n"...)
}

// eventData returns the payload of an event. Errors have the same format as in other responses.
func eventData(e *subscribe.Event) []byte {
	if e.Type == subscribe.Ended {
		return fmt.Appendf(nil, `%s,"error":%s}`, e.Data[:len(e.Data)-1], encode(wireError(e.Problem)))
	}
	if e.Problem != nil {
		return encode(wire.ErrorReply{Error: wireError(e.Problem)})
	}
	return e.Data
}

// appendData appends data and starts a new data line at each line break, such as those in a JSON
// column. The client joins the lines with line feeds, which is equivalent in JSON.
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
