package http

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// corkedConn is a connection that sends small writes together while more are sure to follow: under
// load one system call takes many messages. Within a message it waits a bounded time for the client
// to send more.
type corkedConn struct {
	net.Conn
	timeout time.Duration
	within  atomic.Bool

	mu      sync.Mutex
	follows bool // another write comes soon
	held    []byte
}

// expect says whether another write is sure to follow the next one.
func (g *corkedConn) expect(more bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.follows = more
}

// Read implements io.Reader.
func (g *corkedConn) Read(p []byte) (int, error) {
	if !g.within.Load() {
		return g.Conn.Read(p)
	}
	_ = g.SetReadDeadline(systemDeadline(g.timeout))
	n, err := g.Conn.Read(p)
	if err == nil {
		_ = g.SetReadDeadline(time.Time{})
	}
	return n, err
}

// flush sends what is held back.
func (g *corkedConn) flush() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.held) == 0 {
		return nil
	}
	_, err := g.Conn.Write(g.held)
	g.held = g.held[:0]
	return err
}

// Write implements io.Writer. What it holds back goes with the next write that none is sure to
// follow; so does the error.
func (g *corkedConn) Write(p []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.follows && len(g.held) == 0 {
		return g.Conn.Write(p)
	}
	g.held = append(g.held, p...)
	if g.follows && len(g.held) < bufferBytes {
		return len(p), nil
	}
	_, err := g.Conn.Write(g.held)
	g.held = g.held[:0]
	if !g.follows {
		g.held = nil // it may be quiet for long
	}
	return len(p), err
}
