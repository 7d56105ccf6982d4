package fastlane

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
)

// Front accepts the connections of an http.Server. It calls the server's Handler, ConnContext and
// ConnState as the server itself would. It is safe for concurrent use.
type Front struct {
	server *http.Server
	lines  []string

	running sync.WaitGroup // one for each of conns
	ending  atomic.Bool    // set under mu

	mu    sync.Mutex // guards conns
	conns map[*conn]struct{}
}

// New returns a Front of server for requests that begin with one of lines, such as "GET /rows/".
// Their handlers must reply with bodies that fit in memory, because a reply is sent when the
// handler returns. A handler must not retain the request body or the response header, whose memory
// is reused for the next request. It must not leave anything waiting for the end of the request's
// context, which ends only with the connection.
func New(server *http.Server, lines ...string) *Front {
	return &Front{server: server, lines: lines, conns: make(map[*conn]struct{})}
}

// Serve accepts connections until l fails or the Front ends. Its error is that of
// http.Server.Serve.
func (f *Front) Serve(l net.Listener) error {
	rest := &listener{Listener: l, front: f, ready: make(chan accepted), closed: make(chan struct{})}
	var accepting sync.WaitGroup
	accepting.Go(rest.accept)
	defer accepting.Wait()
	return f.server.Serve(rest)
}

// Shutdown takes no more connections and returns when all requests are answered. If ctx is done
// first it breaks them off and returns an error.
func (f *Front) Shutdown(ctx context.Context) error {
	err := f.server.Shutdown(ctx)
	f.end(false)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		f.running.Wait()
	}()
	select {
	case <-ended:
		return err
	case <-ctx.Done():
		f.end(true)
		<-ended
		return errors.Join(err, fmt.Errorf("shut down connections: %w", ctx.Err()))
	}
}

// Close breaks off every connection.
func (f *Front) Close() error {
	err := f.server.Close()
	f.end(true)
	return err
}

// end closes the connections on which no request is being answered, or all, and lets no more begin.
func (f *Front) end(all bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ending.Store(true)
	for c := range f.conns {
		if all || !c.busy.Load() {
			_ = c.tcp.Close()
		}
	}
}

// start serves a connection unless the Front ends. What is not for it goes to rest.
func (f *Front) start(tcp tcpConn, rest *listener) {
	c := newConn(f, tcp)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ending.Load() {
		_ = tcp.Close()
		return
	}
	f.conns[c] = struct{}{}
	f.running.Go(func() {
		defer f.forget(c)
		c.serve(rest)
	})
}

func (f *Front) forget(c *conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.conns, c)
}

// listener gives the http.Server the connections that are its own.
type listener struct {
	net.Listener
	front  *Front
	ready  chan accepted
	once   sync.Once
	closed chan struct{}
}

type accepted struct {
	conn net.Conn
	err  error
}

// accept runs until the listener is closed. An error goes to the http.Server, which decides whether
// to go on; until then nothing more is accepted.
func (l *listener) accept() {
	for {
		c, err := l.Listener.Accept()
		if tcp, ok := c.(tcpConn); ok {
			l.front.start(tcp, l)
			continue
		}
		if !l.give(accepted{c, err}) {
			return
		}
	}
}

// give hands a to the http.Server and reports whether it still takes any.
func (l *listener) give(a accepted) bool {
	select {
	case l.ready <- a:
		return true
	case <-l.closed:
		if a.conn != nil {
			_ = a.conn.Close()
		}
		return false
	}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case a := <-l.ready:
		return a.conn, a.err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}
