package http

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
	"github.com/labstack/echo/v4"
	"golang.org/x/sync/semaphore"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/callers"
)

// What one connection may take of the server.
const (
	// Bytes of a request, and of all that wait for their answers.
	maxSocketMessage       = 16 << 20
	socketRequestCost      = 16 << 10        // bytes that a request counts for beside its own
	maxSocketSubscriptions = 1000            // live queries
	maxSocketID            = 255             // bytes of a request's id
	socketFarewell         = 5 * time.Second // how long the client may take to close its side
)

// socket is one WebSocket connection. One goroutine reads it; each request and each live query has
// its own.
type socket struct {
	server *Server
	conn   *websocket.Conn
	tcp    *corkedConn        // below conn
	in     *bufio.Reader      // between them; used by the reader alone
	opened *http.Request      // by which the connection began
	cancel context.CancelFunc // of everything that runs for the connection
	caller *callers.Caller
	ended  chan *problem.Error // why the caller is not signed in any more; capacity 1

	senders atomic.Int32        // that have or wait for writing
	writing sync.Mutex          // one message at a time, first come, first served
	pending *semaphore.Weighted // bytes of requests without an answer: past them no more is read
	large   chan struct{}       // has room for the one answer that may be larger than a buffer
	order   writeOrder          // used by the reader alone, as is joining
	joining *writeRun           // that has not begun; nil: none

	work    sync.WaitGroup // requests and live queries
	leaving chan struct{}  // closed when the server shuts down

	mu struct {
		sync.Mutex
		left          bool // leaving is closed, and work gets no more
		subscriptions map[string]*socketSubscription
	}
}

// webSocket serves GET /v1/ws: many live queries, writes and statements on one connection.
func (s *Server) webSocket(c echo.Context) error {
	r := c.Request()
	if err := s.guard.checkOpening(r); err != nil {
		return err
	}
	if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		return problem.New(problem.BadRequest, "this path takes WebSocket connections").
			WithHint("POST /v1/sql and GET /v1/subscribe do the same over plain HTTP")
	}
	release, err := s.connect(r.Context())
	if err != nil {
		return err
	}
	defer release()
	session := s.engine.NewSession()
	defer session.Close()
	caller := s.stay(r)
	defer caller.Close()
	ctx, cancel := context.WithCancel(callers.NewContext(context.WithValue(r.Context(), sessionKey{}, session), caller))
	defer cancel()
	k := &socket{
		caller: caller, ended: make(chan *problem.Error, 1),
		server: s, opened: r, cancel: cancel, pending: semaphore.NewWeighted(maxSocketMessage),
		large: make(chan struct{}, 1), leaving: make(chan struct{}),
	}
	k.mu.subscriptions = make(map[string]*socketSubscription)
	out := hijackable{Response: c.Response(), socket: k}
	// The guard has judged the origin.
	if k.conn, err = websocket.Accept(out, r, &websocket.AcceptOptions{InsecureSkipVerify: true}); err != nil {
		return nil // it has answered
	}
	k.conn.SetReadLimit(-1) // next has its own, which tells the client
	if !s.hijacked.add(k) {
		k.leave()
		return nil
	}
	defer s.hijacked.remove(k)
	caller.Follow(k)
	k.CallerChanged(caller.Ended()) // it may have ended before k followed it
	k.serve(ctx)
	return nil
}

// hijackable gives the connection that is taken out of HTTP to the socket too.
type hijackable struct {
	*echo.Response
	socket *socket
}

func (h hijackable) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := h.Response.Hijack()
	if err != nil {
		return nil, nil, err
	}
	g := &corkedConn{Conn: conn, timeout: h.socket.server.limits.ClientTimeout}
	h.socket.tcp, h.socket.in = g, buffers.Reader // which reads from g from now on
	return g, bufio.NewReadWriter(buffers.Reader, bufio.NewWriter(g)), nil
}

// serve returns when the connection has ended and nothing runs for it any more.
func (k *socket) serve(ctx context.Context) {
	var beat sync.WaitGroup
	beat.Go(func() { k.heartbeat(ctx) })
	defer func() {
		k.cancel()
		_ = k.conn.CloseNow()
		k.work.Wait()
		beat.Wait()
	}()
	k.reject(k.read(ctx))
}

// heartbeat keeps proxies from taking a quiet connection for a dead one. It ends the connection of a
// caller who is not signed in any more.
func (k *socket) heartbeat(ctx context.Context) {
	ticker := time.NewTicker(heartbeatInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case why := <-k.ended:
			k.close(websocket.StatusPolicyViolation, why)
			return
		case <-ticker.C:
		}
		wait, cancel := context.WithTimeout(ctx, heartbeatInterval)
		// no answer while the reader waits for requests to end: what counts is that it was sent
		_ = k.conn.Ping(wait)
		cancel()
	}
}

// read takes requests until the connection ends. A problem is the client's to know.
func (k *socket) read(ctx context.Context) error {
	defer k.beginRun()
	for {
		if !k.arrived() {
			if err := k.catchUp(); err != nil {
				return err
			}
		}
		raw, err := k.next(ctx)
		if err != nil {
			return err
		}
		m, err := parseSocketRequest(raw)
		if err != nil {
			return err
		}
		if err := k.take(ctx, m, len(raw)); err != nil {
			return err
		}
	}
}

// catchUp does what is put off while more requests are there. It comes before anything that may wait.
func (k *socket) catchUp() error {
	k.beginRun()
	return k.tcp.flush() // answers to key reads
}

// arrived reports whether the next request is here as a whole, so that reading it takes no time.
func (k *socket) arrived() bool {
	const (
		wholeText = 0x81 // a text message of one frame
		masked    = 0x80 // as all of a client's frames are
		long      = 126  // a length that two bytes behind it tell
		head      = 2 + 4
	)
	n := k.in.Buffered()
	if n < head {
		return false
	}
	start, err := k.in.Peek(4)
	if err != nil || start[0] != wholeText {
		return false
	}
	size := int(start[1] &^ masked)
	if size == long {
		size = 2 + int(binary.BigEndian.Uint16(start[2:]))
	} else if size > long {
		return false // it does not fit the buffer
	}
	return head+size <= n
}

// next reads a message. The client may be silent before it for as long as it likes, not within it.
func (k *socket) next(ctx context.Context) ([]byte, error) {
	kind, in, err := k.conn.Reader(ctx)
	if err != nil {
		return nil, fmt.Errorf("read message: %w", err)
	}
	if kind != websocket.MessageText {
		return nil, problem.New(problem.BadRequest, "messages are JSON in text frames, this one is binary")
	}
	k.tcp.within.Store(true)
	raw, err := io.ReadAll(io.LimitReader(in, maxSocketMessage+1))
	k.tcp.within.Store(false)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = problem.New(problem.Timeout, "the client sent nothing for %s", k.tcp.timeout).Because(err)
	case err == nil && len(raw) > maxSocketMessage:
		err = &http.MaxBytesError{Limit: maxSocketMessage}
	}
	return raw, err
}

// reject tells the client why its connection ends, if it is for a message that makes no sense.
func (k *socket) reject(err error) {
	p := problemOf(err)
	if p.Code == problem.Internal || p.Code == problem.Cancelled {
		return // the connection itself has ended
	}
	k.server.metrics.cutOff.WithLabelValues(cutOffMalformed).Inc()
	code := websocket.StatusPolicyViolation
	if p.Code == problem.BodyTooLarge {
		code = websocket.StatusMessageTooBig
	}
	k.close(code, p)
}

// close tells the client why and closes the connection, which it gets a moment to do as well.
func (k *socket) close(code websocket.StatusCode, why *problem.Error) {
	if k.send(encode(wire.ErrorReply{Error: wireError(why)})) == nil {
		k.hangUp(code, string(why.Code))
	}
}

func (k *socket) hangUp(code websocket.StatusCode, reason string) {
	_ = k.tcp.SetDeadline(systemDeadline(socketFarewell))
	_ = k.conn.Close(code, reason)
}

// send writes one message in pieces, each of which the client has a bounded time to take. If it
// does not, the connection is broken off.
func (k *socket) send(message []byte) error { return k.sendBefore(message, false) }

// sendBefore is send by who is sure to send, or to flush, more soon if follows is set.
func (k *socket) sendBefore(message []byte, follows bool) error {
	k.senders.Add(1)
	k.writing.Lock()
	defer k.writing.Unlock()
	k.tcp.expect(k.senders.Add(-1) > 0 || follows)
	err := k.write(message)
	if err != nil {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			k.server.metrics.cutOff.WithLabelValues(cutOffSlow).Inc()
		}
		k.breakOff()
	}
	return err
}

func (k *socket) write(message []byte) error {
	ctx := context.Background() // deadlines are the connection's
	_ = k.tcp.SetWriteDeadline(systemDeadline(k.server.limits.ClientTimeout))
	if len(message) <= bufferBytes {
		return k.conn.Write(ctx, websocket.MessageText, message)
	}
	w, err := k.conn.Writer(ctx, websocket.MessageText)
	if err != nil {
		return fmt.Errorf("begin message: %w", err)
	}
	for len(message) > 0 {
		n := min(len(message), bufferBytes)
		_ = k.tcp.SetWriteDeadline(systemDeadline(k.server.limits.ClientTimeout))
		if _, err := w.Write(message[:n]); err != nil {
			return fmt.Errorf("write message: %w", err)
		}
		message = message[n:]
	}
	return w.Close()
}

// begin reports whether work may take one more, and counts it.
func (k *socket) begin() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.mu.left {
		k.work.Add(1)
	}
	return !k.mu.left
}

// run does one piece of work, which begin has counted, beside the others. A panic ends the
// connection alone.
func (k *socket) run(f func()) {
	k.server.workers.run(func() {
		defer k.work.Done()
		defer func() {
			if v := recover(); v != nil {
				k.server.describe(k.opened, fmt.Errorf("panic: %v\n%s", v, debug.Stack()))
				k.breakOff()
			}
		}()
		f()
	})
}

// leave tells the client that the server goes, answers what is in progress and closes the
// connection.
func (k *socket) leave() {
	k.mu.Lock()
	k.mu.left = true
	k.mu.Unlock()
	close(k.leaving)
	why := problem.New(problem.ShuttingDown, "the server is shutting down").WithHint("reconnect, and resume live queries after their last positions")
	if k.send(encode(wire.ErrorReply{Error: wireError(why)})) != nil {
		return
	}
	k.work.Wait()
	k.hangUp(websocket.StatusGoingAway, string(why.Code))
}

// beat implements hijackedConn. A WebSocket has a heartbeat of its own, which waits for an answer.
// This one tells a caller whose token expires soon.
func (k *socket) beat() {
	if at, soon := k.caller.Expires(); soon {
		k.server.hijacked.running.Go(func() {
			_ = k.send(encode(wire.SocketEvent{ID: authID, Event: wire.Expiring, Data: expiringData(at)}))
		})
	}
}

// CallerChanged implements callers.Follower. Each request asks for the caller's rights anew.
func (k *socket) CallerChanged(ended *problem.Error) {
	if ended == nil {
		return
	}
	select {
	case k.ended <- ended:
	default: // it is known already
	}
}

// breakOff ends everything at once.
func (k *socket) breakOff() {
	k.cancel()
	cut(k.tcp.Conn)
}
