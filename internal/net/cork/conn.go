package cork

import (
	"net"
	"sync"
)

// maxBuffered is the number of buffered bytes at which a Conn writes even though more is expected.
const maxBuffered = 64 << 10

// Conn is a connection that buffers writes while more are expected. It is safe for concurrent use.
type Conn struct {
	net.Conn
	// KeepBuffer retains the buffer after a burst of writes. By default the buffer is released,
	// because a server may have many connections that stay idle for a long time.
	KeepBuffer bool

	mu   sync.Mutex
	more bool // another write follows soon
	buf  []byte
}

// NetConn returns the underlying connection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Expect sets whether another write, or a Flush, is guaranteed to follow the next write.
func (c *Conn) Expect(more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.more = more
}

// Flush writes the buffered data.
func (c *Conn) Flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.buf) == 0 {
		return nil
	}
	_, err := c.Conn.Write(c.buf)
	c.buf = c.buf[:0]
	return err
}

// Write implements io.Writer. Buffered data is sent with the first write after which no more is
// expected, or when the buffer is full. That write also returns any error.
func (c *Conn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.more && len(c.buf) == 0 {
		return c.Conn.Write(p)
	}
	c.buf = append(c.buf, p...)
	if c.more && len(c.buf) < maxBuffered {
		return len(p), nil
	}
	_, err := c.Conn.Write(c.buf)
	c.buf = c.buf[:0]
	if !c.more && !c.KeepBuffer {
		c.buf = nil
	}
	return len(p), err
}
