package server

import (
	"container/list"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"kalamlog.dev/kalam/internal/system/clock"
)

const (
	// silenceGrace is how long a new connection may stay silent before another one can displace it.
	// A client that opens hundreds of connections at once may take a second to write to the first.
	silenceGrace = 2 * time.Second
	// fullWarningInterval is the minimum interval between two warnings from one listener.
	fullWarningInterval = time.Minute
)

// limitedListener limits the number of open TCP connections. At the limit, a new connection
// displaces the oldest connection that has not sent any data. If there is none, the new connection
// waits until another is closed. Later connections wait in the kernel's backlog, where they need no
// file descriptor.
type limitedListener struct {
	net.Listener
	limit  int
	logger *slog.Logger

	freed   chan struct{} // signalled when a connection is closed
	closed  chan struct{}
	closing sync.Once

	mu     sync.Mutex
	open   int
	silent list.List // of *limitedConn, oldest first
	warned time.Time
}

func newLimitedListener(l net.Listener, limit int, logger *slog.Logger) *limitedListener {
	return &limitedListener{
		Listener: l, limit: limit, logger: logger,
		freed: make(chan struct{}, 1), closed: make(chan struct{}),
	}
}

// Accept implements net.Listener. Calls must not be concurrent.
func (l *limitedListener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	tcp, ok := accepted.(*net.TCPConn)
	if !ok { // an error, or an embedding program's connection, whose type must be preserved
		return accepted, err
	}
	c := &limitedConn{TCPConn: tcp, listener: l}
	for !l.admit(c) {
		if l.displace() {
			continue
		}
		select {
		case <-l.freed:
		case <-time.After(silenceGrace / 16):
		case <-l.closed:
			_ = tcp.Close()
			return nil, net.ErrClosed
		}
	}
	return c, nil
}

// admit counts c and returns true, unless the limit is reached.
func (l *limitedListener) admit(c *limitedConn) bool {
	now := clock.System{}.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open < l.limit {
		l.open++
		c.admitted, c.element = now, l.silent.PushBack(c)
		return true
	}
	if now.Sub(l.warned) >= fullWarningInterval {
		l.warned = now
		l.logger.Warn("too many connections: silent ones are closed and new ones wait; "+
			"raise the limit of open files (ulimit -n)", "connections", l.open)
	}
	return false
}

// displace removes the oldest connection from the silent list if its grace period has ended, and
// closes it unless it has unread input. It reports whether it removed a connection.
func (l *limitedListener) displace() bool {
	var oldest *limitedConn
	l.mu.Lock()
	if first := l.silent.Front(); first != nil {
		oldest, _ = first.Value.(*limitedConn)
	}
	l.mu.Unlock()
	if oldest == nil || (clock.System{}).Now().Sub(oldest.admitted) < silenceGrace {
		return false
	}
	if oldest.hasInput() { // the client has sent data that the server has not read yet
		oldest.markHeard()
	} else {
		_ = oldest.Close()
	}
	return true
}

// Close implements net.Listener.
func (l *limitedListener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// limitedConn is a connection accepted by a limitedListener. It embeds the concrete type so that
// vectored writes and raw socket access keep working.
type limitedConn struct {
	*net.TCPConn
	listener *limitedListener
	admitted time.Time
	element  *list.Element // in listener.silent, until it is removed
	heard    atomic.Bool
	closing  sync.Once
}

// Read implements net.Conn.
func (c *limitedConn) Read(p []byte) (int, error) {
	n, err := c.TCPConn.Read(p)
	if n > 0 && !c.heard.Load() {
		c.markHeard()
	}
	return n, err
}

func (c *limitedConn) markHeard() {
	c.heard.Store(true)
	c.listener.mu.Lock()
	defer c.listener.mu.Unlock()
	c.listener.silent.Remove(c.element)
}

// hasInput reports whether the client has sent any data. It does not consume the data.
func (c *limitedConn) hasInput() bool {
	n := 0
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			n, _, _ = unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT)
		})
	}
	return n > 0 || c.heard.Load()
}

// Close implements net.Conn.
func (c *limitedConn) Close() error {
	err := c.TCPConn.Close()
	c.closing.Do(func() {
		l := c.listener
		l.mu.Lock()
		defer l.mu.Unlock()
		l.silent.Remove(c.element)
		l.open--
		select {
		case l.freed <- struct{}{}:
		default:
		}
	})
	return err
}
