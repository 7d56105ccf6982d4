package fastlane

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"kalamlog.dev/kalam/internal/system/clock"
)

const (
	// headBytes is the longest head of a request that is answered here.
	headBytes = 4 << 10
	// restBytes is how much of a body that its handler has not read is read to keep the connection.
	restBytes = 256 << 10
	// linger is how long a connection that is closed with something unread stays open for the reply
	// to arrive, which a reset would take away.
	linger = 500 * time.Millisecond
	// lookEvery is how often a request that takes long looks whether its client is still there.
	lookEvery = 50 * time.Millisecond
)

// tcpConn is a *net.TCPConn, or a type that embeds one.
type tcpConn interface {
	net.Conn
	syscall.Conn
	io.ReaderFrom
	CloseWrite() error
	SetNoDelay(noDelay bool) error
}

// conn is a connection whose requests are answered one after the other, by one goroutine.
type conn struct {
	front  *Front
	tcp    tcpConn
	raw    syscall.RawConn
	in     *bufio.Reader // over conn.Read
	remote string
	busy   atomic.Bool // a request has begun to arrive and is not answered
	posted bool        // the last request was a POST
	sent   time.Time   // when the last request was answered; zero: none was
	idle   time.Time   // from when on the next one is waited for, not more than a second before sent
	until  time.Time   // the deadline of the next read
	set    time.Time   // that of the socket
	reply  response    // to the request at work

	ctx    context.Context // of the connection, nil before the first request that is answered here
	cancel context.CancelFunc
	look   *time.Timer // runs while a request is answered
}

func newConn(f *Front, tcp tcpConn) *conn {
	c := &conn{front: f, tcp: tcp, remote: tcp.RemoteAddr().String()}
	c.reply = response{conn: c, header: make(http.Header)}
	c.in = bufio.NewReaderSize(c, headBytes)
	return c
}

// Read reads from the socket. Deadlines are set here, since most of what is asked for has been read
// ahead.
func (c *conn) Read(p []byte) (int, error) {
	if !c.until.Equal(c.set) {
		if err := c.tcp.SetReadDeadline(c.until); err != nil {
			return 0, err
		}
		c.set = c.until
	}
	return c.tcp.Read(p)
}

func (c *conn) serve(rest *listener) {
	for {
		head, err := c.awaitHead()
		switch {
		case err != nil || c.front.ending.Load():
			c.close(http.StateClosed)
			return
		case head == nil || !plain(head):
			c.handOver(rest, nil)
			return
		}
		r := c.readRequest()
		if r == nil {
			c.handOver(rest, head) // the head is still where it was: nothing was read since
			return
		}
		if !c.answer(r) {
			c.close(http.StateClosed)
			return
		}
		c.posted = r.Method == http.MethodPost
		c.busy.Store(false)
		if c.front.ending.Load() { // end has left the connection alone if it was busy until now
			c.close(http.StateClosed)
			return
		}
	}
}

// readRequest parses and consumes the head that is buffered in c.in. It returns nil if the head is
// invalid or the connection cannot be initialized.
func (c *conn) readRequest() *http.Request {
	r, err := http.ReadRequest(c.in)
	if err != nil || c.ctx == nil && c.begin() != nil {
		return nil
	}
	r = r.WithContext(c.ctx)
	r.RemoteAddr = c.remote
	return r
}

// awaitHead returns the head of the next request, which stays in c.in, or nil if the request is not
// for us. The error says that none will come.
func (c *conn) awaitHead() ([]byte, error) {
	least := 1
	c.until = deadline(c.front.server.ReadHeaderTimeout)
	if !c.sent.IsZero() {
		least = 4 // fewer are no request to net/http, if it has answered one before
		c.until = c.idleUntil()
	}
	if _, err := c.in.Peek(least); err != nil {
		return nil, err
	}
	c.busy.Store(true)
	if c.posted {
		c.skipLineEnds()
	}
	for whole := true; ; whole = false {
		read, err := c.in.Peek(c.in.Buffered())
		if err != nil || !c.front.begins(read) {
			return nil, err
		}
		if end := bytes.Index(read, []byte("\r\n\r\n")); end >= 0 {
			return read[:end+4], nil
		}
		if len(read) == c.in.Size() || bareLineFeed(read) {
			return nil, nil
		}
		if whole {
			c.until = deadline(c.front.server.ReadHeaderTimeout)
		}
		switch _, err := c.in.Peek(len(read) + 1); {
		case errors.Is(err, io.EOF) && len(read) > 0: // the server has an answer to half a request
			return nil, nil
		case err != nil:
			return nil, err
		}
	}
}

// idleUntil is the deadline of a request that follows another one. It moves once a second: to set one
// each time costs as much as to read the head.
func (c *conn) idleUntil() time.Time {
	if c.front.server.IdleTimeout <= 0 {
		return time.Time{}
	}
	if c.sent.Sub(c.idle) > time.Second {
		c.idle = c.sent
	}
	return c.idle.Add(c.front.server.IdleTimeout + time.Second)
}

// skipLineEnds takes out what old clients send behind the body of a POST, as net/http does.
func (c *conn) skipLineEnds() {
	next, _ := c.in.Peek(4)
	_, _ = c.in.Discard(len(next) - len(bytes.TrimLeft(next, "\r\n"))) // it is there
}

// deadline is the time after d, none for 0.
func deadline(d time.Duration) time.Time {
	if d <= 0 {
		return time.Time{}
	}
	return clock.System{}.Now().Add(d)
}

// begin does once for a connection what a http.Server does.
func (c *conn) begin() error {
	raw, err := c.tcp.SyscallConn()
	if err != nil {
		return err
	}
	ctx := context.WithValue(context.Background(), http.ServerContextKey, c.front.server)
	if f := c.front.server.ConnContext; f != nil {
		ctx = f(ctx, c.tcp)
	}
	c.raw = raw
	c.ctx, c.cancel = context.WithCancel(ctx)
	c.look = time.AfterFunc(lookEvery, c.lookAfter)
	return nil
}

// lookAfter cancels the request that is being answered if its client has gone.
func (c *conn) lookAfter() {
	gone := false
	err := c.raw.Control(func(fd uintptr) {
		var b [1]byte
		n, _, err := unix.Recvfrom(int(fd), b[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
		gone = err == nil && n == 0 || err != nil && !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR)
	})
	if gone || err != nil {
		c.cancel()
	} else if c.busy.Load() {
		c.look.Reset(lookEvery)
	}
}

// answer has the server's handler answer r and reports whether the connection stays.
func (c *conn) answer(r *http.Request) (stays bool) {
	c.look.Reset(lookEvery)
	defer c.look.Stop()
	r.Body = c.body(r.ContentLength)
	w := &c.reply
	w.reset()
	defer func() {
		if v := recover(); v != nil {
			stays = false
			c.report(v)
		}
	}()
	c.front.server.Handler.ServeHTTP(w, r)
	return w.send(r)
}

// report logs a panic of a handler, unless that only breaks off the reply.
func (c *conn) report(v any) {
	if err, ok := v.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		return
	}
	if l := c.front.server.ErrorLog; l != nil {
		l.Printf("http: panic serving %v: %v\n%s", c.remote, v, debug.Stack())
		return
	}
	slog.Error("http: panic", "remote", c.remote, "panic", v, "stack", string(debug.Stack()))
}

// close ends the connection, or only what it was to the server's hook if it goes on elsewhere.
func (c *conn) close(state http.ConnState) {
	if state == http.StateClosed {
		_ = c.tcp.Close()
	}
	if c.ctx == nil {
		return
	}
	c.cancel()
	c.look.Stop()
	if hook := c.front.server.ConnState; hook != nil {
		hook(c.tcp, state)
	}
}

// handOver gives the connection to the http.Server, with what was read: head, which is not in c.in
// any more, and what is.
func (c *conn) handOver(rest *listener, head []byte) {
	read, _ := c.in.Peek(c.in.Buffered())
	front := append(bytes.Clone(head), read...)
	c.close(http.StateHijacked)
	if err := c.tcp.SetReadDeadline(time.Time{}); err != nil {
		_ = c.tcp.Close()
		return
	}
	rest.give(accepted{conn: &resumed{tcpConn: c.tcp, front: front}})
}

// resumed is a connection of which something was read.
type resumed struct {
	tcpConn
	front []byte
}

// Read implements net.Conn.
func (r *resumed) Read(p []byte) (int, error) {
	if len(r.front) == 0 || len(p) == 0 {
		return r.tcpConn.Read(p)
	}
	n := copy(p, r.front)
	if r.front = r.front[n:]; len(r.front) == 0 {
		r.front = nil
	}
	return n, nil
}
