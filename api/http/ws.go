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
	"kalamlog.dev/kalam/internal/net/cork"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/callers"
)

// Resource limits of one connection.
const (
	// maxSocketMessage limits the bytes of one request and of all unanswered requests together.
	maxSocketMessage       = 16 << 20
	socketRequestCost      = 16 << 10        // bytes of overhead charged per request
	maxSocketSubscriptions = 1000            // live queries
	maxSocketID            = 255             // bytes of a request ID
	socketCloseTimeout     = 5 * time.Second // how long the client may take to close its side
)

// socket is one WebSocket connection. One goroutine reads from it, and each request and live query
// runs in its own goroutine.
type socket struct {
	server *Server
	conn   *websocket.Conn
	tcp    *socketConn        // underlies conn
	in     *bufio.Reader      // buffers tcp for conn; used only by the reader
	opened *http.Request      // the request that opened the connection
	cancel context.CancelFunc // cancels all work of the connection
	caller *callers.Caller
	ended  chan *problem.Error // why the caller's login has ended; capacity 1

	senders atomic.Int32        // goroutines that hold or wait for writing
	writing sync.Mutex          // serializes messages in arrival order
	pending *semaphore.Weighted // bytes of unanswered requests; reading stops at the limit
	large   chan struct{}       // the slot for the one response that may exceed a buffer
	order   writeOrder          // used only by the reader, as is joining
	joining *writeRun           // the run that has not started; may be nil

	sessionOrder writeOrder // like order, but by session instead of by table

	work         sync.WaitGroup // requests and live queries
	shuttingDown chan struct{}  // closed by dismiss

	mu struct {
		sync.Mutex
		draining      bool // shuttingDown is closed and no work is accepted
		subscriptions map[string]*socketSubscription
	}
}

// webSocket serves GET /v1/ws, which multiplexes live queries, writes and statements on one
// connection.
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
	caller := s.watchCaller(r)
	defer caller.Close()
	ctx, cancel := context.WithCancel(callers.NewContext(context.WithValue(r.Context(), sessionKey{}, session), caller))
	defer cancel()
	k := &socket{
		caller: caller, ended: make(chan *problem.Error, 1),
		server: s, opened: r, cancel: cancel, pending: semaphore.NewWeighted(maxSocketMessage),
		large: make(chan struct{}, 1), shuttingDown: make(chan struct{}),
	}
	k.mu.subscriptions = make(map[string]*socketSubscription)
	out := hijackable{Response: c.Response(), socket: k}
	// The guard has already checked the origin.
	if k.conn, err = websocket.Accept(out, r, &websocket.AcceptOptions{InsecureSkipVerify: true}); err != nil {
		return nil // Accept has sent the response
	}
	k.conn.SetReadLimit(-1) // next enforces its own limit and reports it to the client
	if !s.hijacked.add(k) {
		k.shutdown()
		return nil
	}
	defer s.hijacked.remove(k)
	if why := s.log.Isolated(); why != nil { // a browser cannot read the reason for a refused upgrade
		k.dismiss(why)
		k.abort()
		return nil
	}
	caller.Follow(k)
	k.CallerChanged(caller.Ended()) // the login may have ended before Follow
	k.serve(context.WithValue(ctx, connectionKey{}, ctx))
	return nil
}

// hijackable wraps the hijacked connection and gives the socket access to it.
type hijackable struct {
	*echo.Response
	socket *socket
}

func (h hijackable) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := h.Response.Hijack()
	if err != nil {
		return nil, nil, err
	}
	g := &socketConn{Conn: cork.Conn{Conn: conn}, timeout: h.socket.server.limits.ClientTimeout}
	h.socket.tcp, h.socket.in = g, buffers.Reader // the reader reads from g from now on
	return g, bufio.NewReadWriter(buffers.Reader, bufio.NewWriter(g)), nil
}

// serve returns when the connection has closed and all its work has finished.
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

// heartbeat prevents proxies from treating an idle connection as dead. It closes the connection
// when the caller's login ends.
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
		// The pong is not read while the reader waits for requests to finish. Only sending the ping
		// matters.
		_ = k.conn.Ping(wait)
		cancel()
	}
}

// read dispatches requests until the connection ends. If the error is a problem, it should be
// reported to the client.
func (k *socket) read(ctx context.Context) error {
	defer k.beginRun()
	for {
		if !k.hasBufferedRequest() {
			if err := k.flushDeferred(); err != nil {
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
		if err := k.dispatch(ctx, m, len(raw)); err != nil {
			return err
		}
	}
}

// flushDeferred performs the work that is deferred while more requests are buffered. It must be
// called before anything that may block.
func (k *socket) flushDeferred() error {
	k.beginRun()
	return k.tcp.Flush() // responses to key reads
}

// hasBufferedRequest reports whether the next request is fully buffered, so that reading it cannot
// block.
func (k *socket) hasBufferedRequest() bool {
	const (
		wholeText = 0x81 // a text message in a single frame
		masked    = 0x80 // set in all client frames
		long      = 126  // the length is in the next two bytes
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

// next reads a message. The client may be idle indefinitely between messages, but not within one.
func (k *socket) next(ctx context.Context) ([]byte, error) {
	kind, in, err := k.conn.Reader(ctx)
	if err != nil {
		return nil, fmt.Errorf("read message: %w", err)
	}
	if kind != websocket.MessageText {
		return nil, problem.New(problem.BadRequest, "messages are JSON in text frames, this one is binary")
	}
	k.tcp.inMessage.Store(true)
	raw, err := io.ReadAll(io.LimitReader(in, maxSocketMessage+1))
	k.tcp.inMessage.Store(false)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = problem.New(problem.Timeout, "the client sent nothing for %s", k.tcp.timeout).Because(err)
	case err == nil && len(raw) > maxSocketMessage:
		err = &http.MaxBytesError{Limit: maxSocketMessage}
	}
	return raw, err
}

// reject reports an invalid message to the client and closes the connection.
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

// close sends the reason to the client and closes the connection. The client has socketCloseTimeout
// to close its side.
func (k *socket) close(code websocket.StatusCode, why *problem.Error) {
	if k.send(encode(wire.ErrorReply{Error: wireError(why)})) == nil {
		k.closeHandshake(code, string(why.Code))
	}
}

func (k *socket) closeHandshake(code websocket.StatusCode, reason string) {
	k.tcp.closing.Store(true)
	_ = k.tcp.SetDeadline(systemDeadline(socketCloseTimeout))
	_ = k.conn.Close(code, reason)
}

// send writes one message in pieces. If the client does not read a piece within the client timeout,
// the connection is aborted.
func (k *socket) send(message []byte) error { return k.sendCorked(message, false) }

// sendCorked is like send, but may buffer the message if more is set. The caller must then send
// another message or flush soon.
func (k *socket) sendCorked(message []byte, more bool) error {
	k.senders.Add(1)
	k.writing.Lock()
	defer k.writing.Unlock()
	k.tcp.Expect(k.senders.Add(-1) > 0 || more)
	err := k.write(message)
	if err != nil {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			k.server.metrics.cutOff.WithLabelValues(cutOffSlow).Inc()
		}
		k.abort()
	}
	return err
}

func (k *socket) write(message []byte) error {
	ctx := context.Background() // deadlines are set on the connection
	if len(message) <= bufferBytes {
		return k.conn.Write(ctx, websocket.MessageText, message)
	}
	w, err := k.conn.Writer(ctx, websocket.MessageText)
	if err != nil {
		return fmt.Errorf("begin message: %w", err)
	}
	for len(message) > 0 {
		n := min(len(message), bufferBytes)
		if _, err := w.Write(message[:n]); err != nil {
			return fmt.Errorf("write message: %w", err)
		}
		message = message[n:]
	}
	return w.Close()
}

// begin registers one unit of work. It returns false if the connection is shutting down.
func (k *socket) begin() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.mu.draining {
		k.work.Add(1)
	}
	return !k.mu.draining
}

// run asynchronously runs a unit of work that begin has registered. A panic ends only this
// connection.
func (k *socket) run(f func()) {
	k.server.workers.run(func() {
		defer k.work.Done()
		defer func() {
			if v := recover(); v != nil {
				k.server.describe(k.opened, fmt.Errorf("panic: %v\n%s", v, debug.Stack()))
				k.abort()
			}
		}()
		f()
	})
}

// shutdown implements hijackedConn.
func (k *socket) shutdown() {
	k.dismiss(problem.New(problem.ShuttingDown, "the server is shutting down").WithHint("reconnect, and resume live queries after their last positions"))
}

// dismiss tells the client why it must reconnect, answers the requests in progress and closes the
// connection. Only the first call has an effect.
func (k *socket) dismiss(why *problem.Error) {
	k.mu.Lock()
	repeated := k.mu.draining
	k.mu.draining = true
	k.mu.Unlock()
	if repeated {
		return
	}
	close(k.shuttingDown)
	if k.send(encode(wire.ErrorReply{Error: wireError(why)})) != nil {
		return
	}
	k.work.Wait()
	k.closeHandshake(websocket.StatusGoingAway, string(why.Code))
}

// keepAlive implements hijackedConn. It only warns a caller whose token expires soon, because a
// WebSocket has its own heartbeat, which waits for a response.
func (k *socket) keepAlive() {
	if at, soon := k.caller.Expires(); soon {
		k.server.hijacked.running.Go(func() {
			_ = k.send(encode(wire.SocketEvent{ID: authID, Event: wire.Expiring, Data: expiringData(at)}))
		})
	}
}

// CallerChanged implements callers.Follower. It ignores changes of rights, which each request
// checks again.
func (k *socket) CallerChanged(ended *problem.Error) {
	if ended == nil {
		return
	}
	select {
	case k.ended <- ended:
	default: // already signaled
	}
}

// abort cancels all work and closes the connection immediately.
func (k *socket) abort() {
	k.cancel()
	closeNow(k.tcp.NetConn())
}
