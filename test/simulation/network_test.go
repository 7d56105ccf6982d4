package simulation

import (
	"context"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"kalamlog.dev/kalam/log"
)

// network carries the calls between nodes through pipes. Raft's messages go through simraft.
type network struct {
	mu        sync.Mutex
	endpoints map[string]*endpoint // by address
	isolated  map[log.NodeID]bool
}

func newNetwork() *network {
	return &network{endpoints: map[string]*endpoint{}, isolated: map[log.NodeID]bool{}}
}

// addressOf returns a name that exists only in a network.
func addressOf(node log.NodeID) string { return fmt.Sprintf("node%d.invalid:1", node) }

// endpoint is the net.Listener of one process, which also dials for it.
type endpoint struct {
	network  *network
	node     log.NodeID
	incoming chan net.Conn
	life     context.Context
	end      context.CancelFunc
	conns    map[*conn]bool // guarded by network.mu
}

func (n *network) listen(node log.NodeID) *endpoint {
	e := &endpoint{network: n, node: node, incoming: make(chan net.Conn), conns: map[*conn]bool{}}
	e.life, e.end = context.WithCancel(context.Background())
	n.mu.Lock()
	defer n.mu.Unlock()
	n.endpoints[addressOf(node)] = e
	return e
}

// isolate breaks the connections of a node and refuses new ones, or ends that.
func (n *network) isolate(node log.NodeID, isolated bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isolated[node] = isolated
	if e := n.endpoints[addressOf(node)]; e != nil && isolated {
		e.disconnectLocked()
	}
}

func (e *endpoint) disconnectLocked() {
	for c := range e.conns {
		c.Conn.Close()
	}
	clear(e.conns)
}

func (e *endpoint) isReachableLocked() bool {
	return e != nil && e.life.Err() == nil && !e.network.isolated[e.node]
}

func (e *endpoint) dial(_ context.Context, _, address string) (net.Conn, error) {
	refused := &net.OpError{Op: "dial", Net: "pipe", Err: syscall.ECONNREFUSED}
	n := e.network
	n.mu.Lock()
	other := n.endpoints[address]
	if !e.isReachableLocked() || !other.isReachableLocked() {
		n.mu.Unlock()
		return nil, refused
	}
	a, b := net.Pipe()
	near, far := &conn{a, e}, &conn{b, other}
	e.conns[near], other.conns[far] = true, true
	n.mu.Unlock()
	select {
	case other.incoming <- far:
		return near, nil
	case <-other.life.Done():
		return nil, refused
	}
}

func (e *endpoint) Accept() (net.Conn, error) {
	select {
	case c := <-e.incoming:
		return c, nil
	case <-e.life.Done():
		return nil, net.ErrClosed
	}
}

// Close also breaks all connections, as the end of a process does.
func (e *endpoint) Close() error {
	e.network.mu.Lock()
	defer e.network.mu.Unlock()
	e.end()
	e.disconnectLocked()
	return nil
}

func (e *endpoint) Addr() net.Addr { return &net.UnixAddr{Net: "pipe", Name: addressOf(e.node)} }

type conn struct {
	net.Conn
	owner *endpoint
}

// Write takes some time, so that faults can interrupt a call.
func (c *conn) Write(p []byte) (int, error) {
	time.Sleep(time.Millisecond)
	return c.Conn.Write(p)
}

func (c *conn) Close() error {
	c.owner.network.mu.Lock()
	defer c.owner.network.mu.Unlock()
	delete(c.owner.conns, c)
	return c.Conn.Close()
}
