// Package ws serves the message protocol of WebSockets, and POST /v1/writes, which carries the same
// messages in one request. Most messages are relayed to the HTTP route of the same name.
package ws

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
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

	"kalamlog.dev/kalam/api/http/hijack"
	"kalamlog.dev/kalam/api/http/live"
	"kalamlog.dev/kalam/api/http/metrics"
	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/http/rowapi"
	"kalamlog.dev/kalam/api/http/sqlapi"
	"kalamlog.dev/kalam/api/http/writeorder"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/service/auth"
	"kalamlog.dev/kalam/service/sessions"
)

// Options configures a Handler. All fields are required.
type Options struct {
	Router        http.Handler // serves relayed messages
	Rows          *rowapi.Handler
	Live          *live.Handler
	Engine        *query.Engine
	Sessions      *sessions.Registry
	Log           *log.Log
	Auth          *auth.Service
	Reader        *request.Reader
	Conns         *hijack.Conns
	Metrics       *metrics.Set
	ClientTimeout time.Duration
	MaxAnswer     int64 // bytes
}

// Handler serves the routes. It is safe for concurrent use.
type Handler struct {
	Options
	workers *workers
}

// New returns a Handler, which must be closed.
func New(o Options) *Handler { return &Handler{Options: o, workers: newWorkers()} }

// Close returns when the requests of all connections have finished.
func (s *Handler) Close() { s.workers.close() }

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
	handler *Handler
	conn    *websocket.Conn
	tcp     *socketConn        // underlies conn
	in      *bufio.Reader      // buffers tcp for conn; used only by the reader
	opened  *http.Request      // the request that opened the connection
	cancel  context.CancelFunc // cancels all work of the connection
	caller  *callers.Caller

	senders atomic.Int32        // goroutines that hold or wait for writing
	writing sync.Mutex          // serializes messages in arrival order
	pending *semaphore.Weighted // bytes of unanswered requests; reading stops at the limit
	memory  *admission.Input    // the same bytes in the node's budget, and the message being read
	large   chan struct{}       // the slot for the one response that may exceed a buffer
	order   writeorder.Order    // used only by the reader
	rows    *rowapi.Socket

	sessionOrder writeorder.Order // like order, but by session instead of by table

	work         sync.WaitGroup // requests and live queries
	background   sync.WaitGroup // see inBackground
	shuttingDown chan struct{}  // closed by Dismiss

	mu struct {
		sync.Mutex
		draining      bool // shuttingDown is closed and no work is accepted
		closed        bool // serve is returning
		signedOut     bool // the caller's login has ended
		heartbeat     *time.Timer
		subscriptions map[string]*socketSubscription
	}
}

// Serve serves GET /v1/ws, which multiplexes live queries, writes and statements on one
// connection.
func (s *Handler) Serve(c echo.Context) error {
	r := c.Request()
	if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		return problem.New(problem.BadRequest, "this path takes WebSocket connections").
			WithHint("POST /v1/sql and GET /v1/subscribe do the same over plain HTTP")
	}
	caller, release, err := s.Live.Connect(r.Context())
	if err != nil {
		return err
	}
	defer release()
	session := s.Engine.NewSession()
	defer session.Close()
	defer caller.Close()
	ctx, cancel := context.WithCancel(callers.NewContext(sqlapi.WithSession(r.Context(), session), caller))
	defer cancel()
	k := &socket{
		caller: caller, handler: s, opened: r, cancel: cancel, pending: semaphore.NewWeighted(maxSocketMessage),
		large: make(chan struct{}, 1), shuttingDown: make(chan struct{}),
	}
	// A request cannot be refused before its ID is known, so only a deadlock ends the wait.
	k.memory = s.Reader.Memory.NewInput(ctx, admission.DeadlockPatience)
	defer k.memory.Close()
	k.mu.subscriptions = make(map[string]*socketSubscription)
	k.rows = s.Rows.NewSocket(k, r, &k.order)
	out := hijackable{Response: c.Response(), socket: k}
	// The guard has already checked the origin.
	if k.conn, err = websocket.Accept(out, r, &websocket.AcceptOptions{InsecureSkipVerify: true}); err != nil {
		return nil // Accept has sent the response
	}
	k.conn.SetReadLimit(-1) // next enforces its own limit and reports it to the client
	if !s.Conns.Add(k) {
		k.Dismiss(hijack.ErrShutdown())
		return nil
	}
	defer s.Conns.Remove(k)
	if why := s.Log.Isolated(); why != nil { // a browser cannot read the reason for a refused upgrade
		k.Dismiss(why)
		k.Abort()
		return nil
	}
	caller.Follow(k)
	k.CallerChanged(caller.Ended()) // the login may have ended before Follow
	k.serve(sqlapi.WithSocket(ctx))
	return nil
}

// serve returns when the connection has closed and all its work has finished.
func (k *socket) serve(ctx context.Context) {
	k.scheduleHeartbeat(ctx, hijack.HeartbeatInterval)
	defer func() {
		k.cancel()
		_ = k.conn.CloseNow()
		k.work.Wait()
		k.stopBackground()
	}()
	k.reject(k.read(ctx))
}

// read dispatches requests until the connection ends. If the error is a problem, it should be
// reported to the client.
func (k *socket) read(ctx context.Context) error {
	defer k.rows.BeginRun()
	for {
		if !k.hasBufferedRequest() {
			if err := k.flushDeferred(); err != nil {
				return err
			}
		}
		raw, counted, err := k.next(ctx)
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
		k.memory.Remove(counted)
	}
}

// flushDeferred performs the work that is deferred while more requests are buffered. It must be
// called before anything that may block.
func (k *socket) flushDeferred() error {
	k.rows.BeginRun()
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
// It also returns the bytes that it has added to k.memory.
func (k *socket) next(ctx context.Context) ([]byte, int64, error) {
	kind, in, err := k.conn.Reader(ctx)
	if err != nil {
		return nil, 0, fmt.Errorf("read message: %w", err)
	}
	if kind != websocket.MessageText {
		return nil, 0, problem.New(problem.BadRequest, "messages are JSON in text frames, this one is binary")
	}
	k.tcp.inMessage.Store(true)
	raw, counted, err := k.memory.ReadAll(ctx, io.LimitReader(in, maxSocketMessage+1), 0)
	k.tcp.inMessage.Store(false)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = problem.New(problem.Timeout, "the client sent nothing for %s", k.tcp.timeout).Because(err)
	case err == nil && len(raw) > maxSocketMessage:
		err = &http.MaxBytesError{Limit: maxSocketMessage}
	}
	return raw, counted, err
}

// reject reports an invalid message to the client and closes the connection.
func (k *socket) reject(err error) {
	p := response.Problem(err)
	if p.Code == problem.Internal || p.Code == problem.Cancelled {
		return // the connection itself has ended
	}
	if p.Code == problem.Overloaded {
		k.close(websocket.StatusTryAgainLater, p)
		return
	}
	k.handler.Metrics.CutOff(metrics.Malformed)
	code := websocket.StatusPolicyViolation
	if p.Code == problem.BodyTooLarge {
		code = websocket.StatusMessageTooBig
	}
	k.close(code, p)
}

// close sends the reason to the client and closes the connection. The client has socketCloseTimeout
// to close its side.
func (k *socket) close(code websocket.StatusCode, why *problem.Error) {
	if k.send(response.Encode(wire.ErrorReply{Error: response.WireError(why)})) == nil {
		k.closeHandshake(code, string(why.Code))
	}
}

func (k *socket) closeHandshake(code websocket.StatusCode, reason string) {
	k.tcp.closing.Store(true)
	_ = k.tcp.SetDeadline(request.Deadline(socketCloseTimeout))
	_ = k.conn.Close(code, reason)
}

// send writes one message in pieces. If the client does not read a piece within the client timeout,
// the connection is aborted.
func (k *socket) send(message []byte) error { return k.SendCorked(message, false) }

// SendCorked is like send, but may buffer the message if more is set. The caller must then send
// another message or flush soon.
func (k *socket) SendCorked(message []byte, more bool) error { return k.sendParts(nil, message, more) }

// sendParts is SendCorked for a message that begins with head, unless that is nil.
func (k *socket) sendParts(head io.Reader, message []byte, more bool) error {
	k.senders.Add(1)
	k.writing.Lock()
	defer k.writing.Unlock()
	k.tcp.Expect(k.senders.Add(-1) > 0 || more)
	err := k.write(head, message)
	if err != nil {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			k.handler.Metrics.CutOff(metrics.Slow)
		}
		k.Abort()
	}
	return err
}

func (k *socket) write(head io.Reader, message []byte) error {
	ctx := context.Background() // deadlines are set on the connection
	if head == nil && len(message) <= response.BufferBytes {
		return k.conn.Write(ctx, websocket.MessageText, message)
	}
	w, err := k.conn.Writer(ctx, websocket.MessageText)
	if err != nil {
		return fmt.Errorf("begin message: %w", err)
	}
	if head != nil {
		if _, err := io.Copy(w, head); err != nil {
			return fmt.Errorf("write message: %w", err)
		}
	}
	for len(message) > 0 {
		n := min(len(message), response.BufferBytes)
		if _, err := w.Write(message[:n]); err != nil {
			return fmt.Errorf("write message: %w", err)
		}
		message = message[n:]
	}
	return w.Close()
}

// Reserve implements rowapi.Conn.
func (k *socket) Reserve(ctx context.Context, size int) (int64, error) {
	cost := costOf(size)
	if k.pending.TryAcquire(cost) {
		if k.memory.TryAdd(cost) {
			return cost, nil
		}
		k.pending.Release(cost)
	}
	if err := k.flushDeferred(); err != nil {
		return 0, err
	}
	return cost, k.acquire(ctx, cost)
}

// acquire waits until the connection and the node can hold another unanswered request. An error ends the
// connection.
func (k *socket) acquire(ctx context.Context, cost int64) error {
	if err := k.pending.Acquire(ctx, cost); err != nil {
		return err
	}
	return k.memory.Add(ctx, cost)
}

func (k *socket) release(cost int64) {
	k.memory.Remove(cost)
	k.pending.Release(cost)
}

// Go implements rowapi.Conn.
func (k *socket) Go(cost int64, f func()) bool {
	k.mu.Lock()
	if k.mu.draining {
		k.mu.Unlock()
		k.release(cost)
		return false
	}
	k.work.Add(1)
	k.mu.Unlock()
	k.run(cost, f)
	return true
}

// run asynchronously runs f, which k.work already counts, and then releases cost. A panic ends only
// this connection.
func (k *socket) run(cost int64, f func()) { k.handler.workers.run(k.task(cost, f)) }

func (k *socket) task(cost int64, f func()) func() {
	return func() {
		defer k.work.Done()
		defer k.release(cost)
		defer func() {
			if v := recover(); v != nil {
				response.Describe(k.opened, fmt.Errorf("panic: %v\n%s", v, debug.Stack()))
				k.Abort()
			}
		}()
		f()
	}
}

var _ hijack.Dismisser = (*socket)(nil)

// Dismiss tells the client why it must reconnect, answers the requests in progress and closes the
// connection. Only the first call has an effect.
func (k *socket) Dismiss(why *problem.Error) {
	k.mu.Lock()
	repeated := k.mu.draining
	k.mu.draining = true
	k.mu.Unlock()
	if repeated {
		return
	}
	close(k.shuttingDown)
	if k.send(response.Encode(wire.ErrorReply{Error: response.WireError(why)})) != nil {
		return
	}
	k.work.Wait()
	k.closeHandshake(websocket.StatusGoingAway, string(why.Code))
}

// Abort cancels all work and closes the connection immediately.
func (k *socket) Abort() {
	k.cancel()
	hijack.CloseNow(k.tcp.NetConn())
}
