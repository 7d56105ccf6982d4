package live

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/labstack/echo/v4"
	"golang.org/x/sys/unix"

	"kalamlog.dev/kalam/api/http/hijack"
	"kalamlog.dev/kalam/api/http/metrics"
	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/subscribe/event"
)

// reconnectHint tells a client how many milliseconds to wait before it reconnects.
const reconnectHint = "retry: 1000\n\n"

// expiring is the part of *callers.Caller that a stream uses.
type expiring interface {
	Expires() (at time.Time, soon bool)
	Close()
}

// eventStream sends a live query to one client as server-sent events. Its connection is hijacked,
// because the buffers and request of net/http would be most of the cost of an idle client. Between
// events, a stream holds only this struct, the subscription and the stacks of two goroutines.
type eventStream struct {
	handler *Handler
	conn    streamConn // nil until open
	sub     Subscription
	caller  expiring
	release func() // releases the quota of the connection; may be nil
	id      string // request ID
	began   time.Time

	raw     syscall.RawConn // underlies conn; nil if non-blocking writes are not possible
	partial *event.Delivery // the delivery that TrySend wrote only in part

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
	defer e.handler.Conns.Remove(e)
	defer e.close()
	e.handler.Conns.Go(e.watch)
	e.deliver(ctx)
}

// deliver sends events until the subscription ends or the client stops reading.
func (e *eventStream) deliver(ctx context.Context) {
	defer func() {
		if v := recover(); v != nil {
			e.handler.Logger.Error("stream failed", "request_id", e.id, "error", fmt.Errorf("panic: %v\n%s", v, debug.Stack()))
		}
	}()
	e.recordEnd(ctx, e.pump(ctx))
}

// recordEnd is not part of deliver, because the runtime halves the stack of a waiting stream to 4 KiB only
// if its frames take less than about 1,200 bytes.
func (e *eventStream) recordEnd(ctx context.Context, err error) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		e.handler.Metrics.CutOff(metrics.Slow)
	}
	if e.handler.Logger.Enabled(ctx, slog.LevelDebug) {
		e.handler.Logger.Debug("stream ended", "request_id", e.id, "took", e.handler.Clock.Now().Sub(e.began))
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

// Abort implements hijack.Conn.
func (e *eventStream) Abort() { hijack.CloseNow(e.conn) }

// heartbeat is the SSE comment that a stream sends after it has been idle for heartbeatIdleTime.
// Clients do not wait for it.
const (
	heartbeat         = ":\n\n"
	heartbeatIdleTime = hijack.HeartbeatInterval - hijack.KeepAliveInterval
)

// idleTime returns the time since the last write, or 0 while a write is in progress.
func (e *eventStream) idleTime() time.Duration {
	if !e.writing.TryLock() {
		return 0
	}
	defer e.writing.Unlock()
	return clock.System{}.Now().Sub(e.lastWrite)
}

// KeepAlive implements hijack.Conn.
func (e *eventStream) KeepAlive() {
	if at, soon := e.caller.Expires(); soon {
		e.handler.Conns.Go(func() { e.warnExpiry(at) })
		return
	}
	idle := e.idleTime()
	if idle < heartbeatIdleTime {
		return
	}
	if _, encrypted := e.conn.(*tls.Conn); encrypted {
		e.handler.Conns.Go(e.sendHeartbeat)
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
	_ = e.conn.SetWriteDeadline(request.Deadline(time.Millisecond))
	_, err := e.conn.Write([]byte(heartbeat))
	switch {
	case err == nil:
		e.lastWrite = clock.System{}.Now()
	case errors.Is(err, os.ErrDeadlineExceeded) && idle > e.handler.ClientTimeout+hijack.HeartbeatInterval:
		e.handler.Metrics.CutOff(metrics.Slow)
		_ = e.conn.Close()
	}
}

// sendHeartbeat sends a heartbeat on a TLS or HTTP/2 connection. A failed write breaks such a
// connection, so it blocks like any other write.
func (e *eventStream) sendHeartbeat() {
	if err := e.write([]byte(heartbeat)); err != nil {
		hijack.CloseNow(e.conn)
	}
}

// pump sends the subscription's events until it ends, or the client disconnects or stops reading.
func (e *eventStream) pump(ctx context.Context) error {
	for {
		d, err := e.sub.Next(ctx)
		if err == nil {
			err = e.send(d)
		}
		if err != nil || d != nil && d.Events[len(d.Events)-1].Type == event.Failed {
			return err
		}
	}
}

// send writes events as frames, one buffer at a time. A delivery that is shared with other
// subscribers is encoded only once.
func (e *eventStream) send(d *event.Delivery) error {
	if e.partial == d {
		e.partial = nil
		return e.write(nil)
	}
	if d.Shared() {
		return e.write(d.Encoded("sse", appendFrames))
	}
	buffer := response.TakeBuffer()
	defer response.ReleaseBuffer(buffer)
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
func appendFrames(events []event.Event) []byte {
	frames := make([]byte, 0, framedSize(events))
	for i := range events {
		frames = appendFrame(frames, &events[i])
	}
	return frames
}

// framedSize estimates the size in bytes of the frames for events.
func framedSize(events []event.Event) int {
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
		_ = e.conn.SetWriteDeadline(request.Deadline(e.handler.ClientTimeout))
		n, err := e.conn.Write(b[:min(len(b), response.BufferBytes)])
		if err != nil {
			return fmt.Errorf("write events: %w", err)
		}
		b = b[n:]
		e.lastWrite = clock.System{}.Now()
	}
	return nil
}

// appendFrame appends an event in the server-sent events format.
func appendFrame(dst []byte, e *event.Event) []byte {
	dst = append(dst, "event: "...)
	dst = append(dst, e.Type...)
	// An EventSource retains its last ID, which must not outlive the rows that a reset invalidates.
	if e.MovesCursor() || e.Type == event.Reset && e.Cursor.Tag() != 0 {
		dst = append(dst, "\nid: "...)
		dst = append(dst, e.Cursor.String()...)
	}
	dst = append(dst, "\ndata: "...)
	dst = appendData(dst, eventData(e))
	return append(dst, "\n\n"...)
}

// eventData returns the payload of an event. Errors have the same format as in other responses.
func eventData(e *event.Event) []byte {
	if e.Type == event.Ended {
		return fmt.Appendf(nil, `%s,"error":%s}`, e.Data[:len(e.Data)-1], response.Encode(response.WireError(e.Problem)))
	}
	if e.Problem != nil {
		return response.Encode(wire.ErrorReply{Error: response.WireError(e.Problem)})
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

// warnExpiry notifies the client of a stream that its credentials will expire.
func (e *eventStream) warnExpiry(at time.Time) {
	if err := e.write([]byte("event: " + wire.Expiring + "\ndata: " + string(response.Encode(wire.Expiry{At: at})) + "\n\n")); err != nil {
		hijack.CloseNow(e.conn)
	}
}

// rawConn returns the raw socket of an unencrypted connection, or nil if there is none.
func rawConn(c net.Conn) syscall.RawConn {
	if tcp, ok := c.(syscall.Conn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

// TrySend implements subscribe.DirectSink. It writes as much of the events as fits in the socket
// buffer. The stream's goroutine, which may block, writes the remainder.
func (e *eventStream) TrySend(d *event.Delivery) (all bool) {
	if !e.writing.TryLock() {
		return false
	}
	defer e.writing.Unlock()
	defer func() {
		if recover() != nil {
			all = false // the stream's goroutine hits the same panic and ends only this stream
		}
	}()
	if len(e.unsent) > 0 {
		return false
	}
	if d.Shared() {
		return e.writeDirect(d, d.Encoded("sse", appendFrames), false)
	}
	if framedSize(d.Events) > response.BufferBytes {
		return false
	}
	buffer := response.TakeBuffer()
	defer response.ReleaseBuffer(buffer)
	frames := (*buffer)[:0]
	for i := range d.Events {
		frames = appendFrame(frames, &d.Events[i])
	}
	return e.writeDirect(d, frames, true)
}

// writeDirect writes the frames of d and reports whether it wrote them all. If frames is a pooled
// buffer, the unsent remainder is copied.
func (e *eventStream) writeDirect(d *event.Delivery, frames []byte, pooled bool) bool {
	n := writeNonblocking(e.raw, frames)
	if n > 0 {
		e.lastWrite = clock.System{}.Now()
	}
	if n == len(frames) {
		return true
	}
	if n > 0 {
		e.partial, e.unsent = d, frames[n:]
		if pooled {
			e.unsent = bytes.Clone(e.unsent)
		}
	}
	return false
}

// writeNonblocking writes as much as fits in the socket buffer and returns the number of bytes. The
// next ordinary write reports any error.
func writeNonblocking(raw syscall.RawConn, b []byte) (n int) {
	_ = raw.Control(func(fd uintptr) {
		err := error(unix.EINTR)
		for errors.Is(err, unix.EINTR) {
			n, err = unix.Write(int(fd), b)
		}
	})
	return max(n, 0)
}
