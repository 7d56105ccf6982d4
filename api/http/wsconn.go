package http

import (
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/net/cork"
)

// socketConn is the network connection of a WebSocket. Under load it sends many messages in one
// system call. It applies a read timeout only within a message.
type socketConn struct {
	cork.Conn
	timeout   time.Duration
	inMessage atomic.Bool
	closing   atomic.Bool // the deadline is that of the closing handshake
}

// Write implements io.Writer. It sets the deadline, because the library also writes pings and pongs.
func (c *socketConn) Write(p []byte) (int, error) {
	if !c.closing.Load() {
		_ = c.SetWriteDeadline(systemDeadline(c.timeout))
	}
	return c.Conn.Write(p)
}

// Read implements io.Reader.
func (c *socketConn) Read(p []byte) (int, error) {
	if !c.inMessage.Load() {
		return c.Conn.Read(p)
	}
	_ = c.SetReadDeadline(systemDeadline(c.timeout))
	n, err := c.Conn.Read(p)
	if err == nil {
		_ = c.SetReadDeadline(time.Time{})
	}
	return n, err
}
