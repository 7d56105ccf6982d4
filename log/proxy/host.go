package proxy

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
)

// catchUpTimeout is how long a host may take to reach the position of a front.
const catchUpTimeout = 5 * time.Second

// flushTimeout is how long a host that stops may take to send the responses of the handlers that have ended.
const flushTimeout = 500 * time.Millisecond

// host serves the connections of fronts. It is their net.Listener.
type host struct {
	server   http.Server
	accepted chan net.Conn
	closed   chan struct{}
	closing  sync.Once
	serving  sync.WaitGroup
	running  sync.WaitGroup // the requests

	mu      sync.Mutex
	handler http.Handler // nil: requests are refused
}

func (h *host) start(serve http.HandlerFunc) {
	h.accepted, h.closed = make(chan net.Conn), make(chan struct{})
	h.server.Handler, h.server.ErrorLog = serve, slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)
	h.server.Protocols, h.server.HTTP2 = http2()
	h.serving.Go(func() { _ = h.server.Serve(h) }) // it ends with Close
}

func (h *host) Accept() (net.Conn, error) {
	select {
	case conn := <-h.accepted:
		return conn, nil
	case <-h.closed:
		return nil, net.ErrClosed
	}
}

func (h *host) Close() error {
	h.closing.Do(func() { close(h.closed) })
	return nil
}

func (*host) Addr() net.Addr { return new(net.TCPAddr) }

func (h *host) add(conn net.Conn) {
	select {
	case h.accepted <- conn:
	case <-h.closed:
		_ = conn.Close() // the front asks another node
	}
}

// loopback returns a connection to h itself.
func (h *host) loopback() net.Conn {
	front, host := net.Pipe()
	h.add(host)
	return front
}

func (h *host) setHandler(handler http.Handler) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.handler = handler
}

// enter counts a request as running, unless it returns nil.
func (h *host) enter() http.Handler {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.handler != nil {
		h.running.Add(1)
	}
	return h.handler
}

func (h *host) close() error {
	h.setHandler(nil)
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	_ = h.server.Shutdown(ctx) // Close ends the rest
	err := h.server.Close()
	h.serving.Wait()
	h.running.Wait()
	return err
}

// Accept serves a connection from the Dial of another node.
func (p *Proxy) Accept(conn net.Conn) { p.host.add(conn) }

// Handle begins to accept requests. Their context has the caller, and h passes refusals to Fail.
func (p *Proxy) Handle(h http.Handler) { p.host.setHandler(h) }

// Drain refuses further requests, and waits until the running ones have ended or ctx is done.
func (p *Proxy) Drain(ctx context.Context) {
	p.host.setHandler(nil)
	ctx, done := context.WithCancel(ctx)
	p.host.serving.Go(func() {
		p.host.running.Wait()
		done()
	})
	<-ctx.Done()
}

func (p *Proxy) serve(w http.ResponseWriter, r *http.Request) {
	handler := p.host.enter()
	if handler == nil {
		Fail(w, log.Elsewhere(0))
		return
	}
	defer p.host.running.Done()
	caller, err := p.admit(r)
	if err != nil {
		Fail(w, err)
		return
	}
	handler.ServeHTTP(w, r.WithContext(identity.NewContext(r.Context(), caller)))
}

// admit waits for the position of the front, and returns the caller with its privileges from then on.
func (p *Proxy) admit(r *http.Request) (identity.Caller, error) {
	at, err := log.ParsePosition(r.Header.Get(positionHeader))
	if err != nil {
		return identity.Caller{}, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), catchUpTimeout)
	defer cancel()
	if l := p.options.Log; l.Isolated() != nil || l.Wait(ctx, at) != nil {
		return identity.Caller{}, log.Elsewhere(0)
	}
	caller, err := DecodeCaller(r.Header.Get(callerHeader))
	if err != nil || caller.Login == (identity.Login{}) { // the server's own work
		return caller, err
	}
	return p.options.Renew(caller)
}

// IsRefusal reports whether an error only means that another node should do the work.
func IsRefusal(err error) bool {
	_, elsewhere := log.GroupsElsewhere(err)
	return elsewhere || problem.Is(err, problem.ShuttingDown)
}

// Fail responds with an error that Do returns. After a refusal, which must have had no effect, Do asks
// another node instead.
func Fail(w http.ResponseWriter, err error) {
	w.Header().Set(failureHeader, EncodeError(err))
	w.WriteHeader(http.StatusMisdirectedRequest)
}

// Stamp adds the position of this node to the header of a response. Later requests of the front see at
// least that position, whichever node handles them.
func (p *Proxy) Stamp(h http.Header) { h.Set(positionHeader, p.options.Log.Position().String()) }
