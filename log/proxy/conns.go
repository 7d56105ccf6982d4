package proxy

import (
	"context"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"kalamlog.dev/kalam/log"
)

// Window is the number of bytes of a body that are sent before the other node reads them.
const Window = 256 << 10

const dialTimeout = 3 * time.Second

// http2 returns the protocol and its settings for both ends. The window of a connection is so large that
// a stalled request does not block the others.
func http2() (*http.Protocols, *http.HTTP2Config) {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	return protocols, &http.HTTP2Config{
		MaxConcurrentStreams: 1 << 24, MaxReadFrameSize: 16 << 10, MaxReceiveBufferPerStream: Window, MaxReceiveBufferPerConnection: 1 << 30,
		SendPingTimeout: 2 * time.Second, PingTimeout: 6 * time.Second,
	}
}

// conns has a front's connection to each host.
type conns struct {
	transport http.Transport
	dialing   singleflight.Group

	mu     sync.Mutex
	byNode map[log.NodeID]*http.ClientConn // nil after close
}

func (c *conns) init(dial func(context.Context, log.NodeID) (io.ReadWriteCloser, error)) {
	c.byNode = map[log.NodeID]*http.ClientConn{}
	c.transport.Protocols, c.transport.HTTP2 = http2()
	c.transport.DisableCompression = true
	c.transport.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
		host, _, _ := net.SplitHostPort(address)
		node, _ := strconv.ParseUint(host, 10, 64) // connect has formatted it
		stream, err := dial(ctx, log.NodeID(node))
		if err != nil {
			return nil, err
		}
		return streamConn{stream}, nil
	}
}

// to returns the connection to a node. After an error, nothing was sent.
func (c *conns) to(ctx context.Context, node log.NodeID) (*http.ClientConn, error) {
	if conn := c.open(node); conn != nil {
		return conn, nil
	}
	address := strconv.FormatUint(uint64(node), 10) + ":80"
	select {
	case r := <-c.dialing.DoChan(address, func() (any, error) { return c.connect(context.WithoutCancel(ctx), node, address) }):
		conn, _ := r.Val.(*http.ClientConn)
		return conn, r.Err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// open returns nil unless there is a working connection.
func (c *conns) open(node log.NodeID) *http.ClientConn {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn := c.byNode[node]; conn != nil && conn.Err() == nil {
		return conn
	}
	return nil
}

func (c *conns) connect(ctx context.Context, node log.NodeID, address string) (*http.ClientConn, error) {
	if conn := c.open(node); conn != nil {
		return conn, nil
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := c.transport.NewClientConn(ctx, "http", address)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byNode == nil {
		_ = conn.Close() // it was never used
		return nil, net.ErrClosed
	}
	c.byNode[node] = conn
	return conn, nil
}

func (c *conns) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.byNode {
		_ = conn.Close() // its requests fail
	}
	c.byNode = nil
}

// streamConn is a net.Conn without deadlines. Pings detect a host that has stopped.
type streamConn struct{ io.ReadWriteCloser }

func (streamConn) LocalAddr() net.Addr              { return new(net.TCPAddr) }
func (streamConn) RemoteAddr() net.Addr             { return new(net.TCPAddr) }
func (streamConn) SetDeadline(time.Time) error      { return nil }
func (streamConn) SetReadDeadline(time.Time) error  { return nil }
func (streamConn) SetWriteDeadline(time.Time) error { return nil }
