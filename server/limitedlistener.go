package server

import (
	"container/list"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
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

// limitedListener limits its TCP connections to its share of a connectionPool. At the limit, a new
// connection displaces the oldest connection that has not sent any data, for which it waits at most
// silenceGrace. If there is none, the new connection is closed, so that its client can try another node.
type limitedListener struct {
	net.Listener
	pool    *connectionPool
	share   connectionShare
	logger  *slog.Logger
	refused prometheus.Counter

	closed  chan struct{}
	closing sync.Once
	warned  time.Time // only Accept uses it

	// These are changed under pool.mu.
	open   atomic.Int64
	silent list.List // of *limitedConn, oldest first
}

func (l *limitedListener) count() int { return int(l.open.Load()) }

// served returns the number of connections above which the protocol should reject requests.
func (l *limitedListener) served() int { return max(l.pool.capacity(l)-l.share.spare, 1) }

// Accept implements net.Listener. Calls must not be concurrent.
func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		accepted, err := l.Listener.Accept()
		tcp, ok := accepted.(*net.TCPConn)
		if !ok { // an error, or an embedding program's connection, whose type must be preserved
			return accepted, err
		}
		if c := (&limitedConn{TCPConn: tcp, listener: l}); l.makeRoom(c) {
			return c, nil
		}
		l.refused.Inc()
		_ = tcp.Close()
	}
}

// makeRoom reports whether c was admitted, if necessary in place of a silent connection.
func (l *limitedListener) makeRoom(c *limitedConn) bool {
	for !l.admit(c) {
		now := clock.System{}.Now()
		if now.Sub(l.warned) >= fullWarningInterval {
			l.warned = now
			l.logger.Warn("too many connections: silent ones are closed and new ones are refused", "connections", l.count(), "hint", "raise "+l.limitedBy())
		}
		switch oldest := l.pool.oldestSilent(l); {
		case oldest == nil:
			return l.admit(c) // one may have been closed just now
		case oldest.hasInput(): // the client has sent data that the server has not read yet
			oldest.markHeard()
		case now.Sub(oldest.admitted) >= silenceGrace:
			_ = oldest.Close()
		default:
			select {
			case <-time.After(silenceGrace / 64):
			case <-l.closed:
				return false
			}
		}
	}
	return true
}

// limitedBy names the limit that l has reached.
func (l *limitedListener) limitedBy() string {
	if l.pool.capacity(l) == l.share.most {
		return "limits.memory"
	}
	return "the limit of open files (ulimit -n)"
}

// admit counts c and returns true, unless the limit is reached.
func (l *limitedListener) admit(c *limitedConn) bool {
	now := clock.System{}.Now()
	l.pool.mu.Lock()
	defer l.pool.mu.Unlock()
	if l.count() >= l.pool.capacity(l) {
		return false
	}
	l.open.Add(1)
	c.admitted, c.element = now, l.silent.PushBack(c)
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
	c.listener.pool.mu.Lock()
	defer c.listener.pool.mu.Unlock()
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
		l.pool.mu.Lock()
		defer l.pool.mu.Unlock()
		l.silent.Remove(c.element)
		l.open.Add(-1)
	})
	return err
}
