package linktest

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
)

// proxy forwards TCP connections and injects connection failures.
type proxy struct {
	listener net.Listener
	target   func() (string, error)
	work     sync.WaitGroup

	mu     sync.Mutex
	open   map[net.Conn]*atomic.Bool // true if data sent to the connection is discarded
	down   bool                      // respond to every request with status 502
	closed bool
	most   int64 // maximum bytes before a connection is reset; 0: no limit
	random *rand.Rand
}

// newProxy listens on a free loopback port. target returns the destination of a new connection.
func newProxy(target func() (string, error)) (*proxy, error) {
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	p := &proxy{listener: l, target: target, open: make(map[net.Conn]*atomic.Bool)}
	p.work.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			p.work.Go(func() { p.serve(c) })
		}
	})
	return p, nil
}

func (p *proxy) cut(most int64, seed uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.most, p.random = most, rand.New(rand.NewPCG(seed, 0))
}

func (p *proxy) serve(client net.Conn) {
	defer p.forget(client)
	if !p.keep(client) {
		return
	}
	p.mu.Lock()
	refuses := p.down
	p.mu.Unlock()
	if refuses {
		refuse(client)
		return
	}
	address, err := p.target()
	if err != nil {
		return
	}
	server, err := new(net.Dialer).DialContext(context.Background(), "tcp", address)
	if err != nil {
		return
	}
	defer p.forget(server)
	if !p.keep(server) {
		return
	}
	up, down := p.limits()
	var both sync.WaitGroup
	both.Go(func() { p.pass(server, client, up) })
	both.Go(func() { p.pass(client, server, down) })
	both.Wait()
}

// limits returns a random byte limit for each direction of a connection. Negative means no limit.
func (p *proxy) limits() (up, down int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.most == 0:
		return -1, -1
	case p.random.IntN(4) == 0:
		return p.random.Int64N(p.most), -1
	}
	return -1, p.random.Int64N(p.most)
}

// pass copies data until one side closes or limit bytes have been copied, then closes the
// connection. A connection that reaches the limit is reset.
func (p *proxy) pass(to, from net.Conn, limit int64) {
	var in io.Reader = from
	if limit >= 0 {
		in = io.LimitReader(from, limit)
	}
	p.mu.Lock()
	out := mutable{to, p.open[to]}
	p.mu.Unlock()
	n, _ := io.Copy(out, in) // both sides are closed regardless of the error
	for _, c := range []net.Conn{to, from} {
		if tcp, ok := c.(*net.TCPConn); ok && n == limit {
			_ = tcp.SetLinger(0)
		}
		_ = c.Close()
	}
}

// keep registers an open connection, unless the proxy is closed.
func (p *proxy) keep(c net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.open[c] = new(atomic.Bool)
	}
	return !p.closed
}

func (p *proxy) forget(c net.Conn) {
	_ = c.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.open, c)
}

// close closes all connections and waits for the proxy's goroutines to exit.
func (p *proxy) close() {
	p.listener.Close()
	p.mu.Lock()
	p.closed = true
	for c := range p.open {
		_ = c.Close()
	}
	p.mu.Unlock()
	p.work.Wait()
}
