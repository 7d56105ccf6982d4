package ws

import (
	"bufio"
	"net"
	"sync/atomic"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/internal/net/cork"
	"kalamlog.dev/kalam/internal/system/clock"
)

// socketConn is the network connection of a WebSocket. Under load it sends many messages in one
// system call. It applies a read timeout only within a message.
type socketConn struct {
	cork.Conn
	timeout   time.Duration
	inMessage atomic.Bool
	closing   atomic.Bool  // the deadline is that of the closing handshake
	lastWrite atomic.Int64 // the time after opened
	opened    time.Time
}

// idleTime returns the time since the last write.
func (c *socketConn) idleTime() time.Duration {
	return clock.System{}.Now().Sub(c.opened) - time.Duration(c.lastWrite.Load())
}

// Write implements io.Writer. It sets the deadline, because the library also writes pings and pongs.
func (c *socketConn) Write(p []byte) (int, error) {
	now := clock.System{}.Now()
	c.lastWrite.Store(int64(now.Sub(c.opened)))
	if !c.closing.Load() {
		_ = c.SetWriteDeadline(request.Deadline(c.timeout))
	}
	return c.Conn.Write(p)
}

// Read implements io.Reader.
func (c *socketConn) Read(p []byte) (int, error) {
	if !c.inMessage.Load() {
		return c.Conn.Read(p)
	}
	_ = c.SetReadDeadline(request.Deadline(c.timeout))
	n, err := c.Conn.Read(p)
	if err == nil {
		_ = c.SetReadDeadline(time.Time{})
	}
	return n, err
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
	g := &socketConn{Conn: cork.Conn{Conn: conn}, timeout: h.socket.handler.ClientTimeout, opened: clock.System{}.Now()}
	h.socket.tcp, h.socket.in = g, buffers.Reader // the reader reads from g from now on
	buffers.Writer.Reset(g)
	return g, buffers, nil
}
