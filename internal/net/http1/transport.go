package http1

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
)

// smallBody is the longest body that Transport sends itself. The buffers of the kernel take it even
// if the server does not read, so that the writer gets to the answer.
const smallBody = 32 << 10

// Transport is an http.RoundTripper for the requests to one server. It is safe for concurrent use and
// has no goroutine of its own.
type Transport struct {
	other     *http.Transport
	server    url.URL
	address   string // host:port
	direct    bool   // false: all requests are for other
	noHTTP1   atomic.Bool
	tlsConfig *tls.Config // nil: no TLS
	pool      pool        // for RoundTrip
	small     pool        // for Ask: the server answers there sooner until something else comes
}

// New returns a transport for the requests to server, with the settings of other: Proxy,
// TLSClientConfig, TLSHandshakeTimeout, MaxIdleConnsPerHost and IdleConnTimeout, which must be set.
// Other settings do not apply. It sends through other what it does not send itself.
func New(server *url.URL, other *http.Transport) *Transport {
	t := &Transport{other: other, server: *server, direct: canPeek && isASCII(server.Host)}
	for _, p := range []*pool{&t.pool, &t.small} {
		p.most, p.patience = other.MaxIdleConnsPerHost, other.IdleConnTimeout
	}
	if other.Proxy != nil {
		proxy, err := other.Proxy(&http.Request{URL: server})
		t.direct = t.direct && proxy == nil && err == nil
	}
	t.address = net.JoinHostPort(server.Hostname(), cmp.Or(server.Port(), map[string]string{"http": "80", "https": "443"}[server.Scheme]))
	if server.Scheme != "https" {
		return t
	}
	t.tlsConfig = new(tls.Config)
	if other.TLSClientConfig != nil {
		t.tlsConfig = other.TLSClientConfig.Clone()
	}
	if t.tlsConfig.ServerName == "" {
		t.tlsConfig.ServerName = server.Hostname()
	}
	t.tlsConfig.NextProtos = []string{"http/1.1"}
	return t
}

// CloseIdleConnections closes the connections that no request uses, and those in use when their
// requests are done.
func (t *Transport) CloseIdleConnections() {
	t.pool.close()
	t.small.close()
	t.other.CloseIdleConnections()
}

// RoundTrip implements http.RoundTripper. Like net/http it sends a request again if a connection that
// was kept turns out to be closed, unless the server may have done what the request asks for.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if !t.takes(r) {
		return t.other.RoundTrip(r)
	}
	for attempt := r; ; {
		if r.Context().Err() != nil {
			closeBody(attempt)
			return nil, context.Cause(r.Context())
		}
		c, err := t.connection(r.Context(), &t.pool)
		if errors.Is(err, errOther) {
			return t.other.RoundTrip(attempt)
		}
		if err != nil {
			closeBody(attempt)
			return nil, err
		}
		response, err := c.roundTrip(attempt)
		if err == nil {
			response.Request = r
			return response, nil
		}
		lost, ok := errors.AsType[lostError](err)
		if !ok {
			return nil, err
		}
		if !c.reused || c.wrote && !isRepeatable(r) {
			return nil, lost.error
		}
		if attempt, err = rewind(r); err != nil {
			return nil, err
		}
	}
}

// takes reports whether t sends r itself.
func (t *Transport) takes(r *http.Request) bool {
	return t.direct && !t.noHTTP1.Load() && r.URL.Scheme == t.server.Scheme && r.URL.Host == t.server.Host &&
		hasSmallBody(r) && isPlain(r.Header) && httptrace.ContextClientTrace(r.Context()) == nil
}

func hasSmallBody(r *http.Request) bool {
	return r.Body == nil || r.Body == http.NoBody || r.GetBody != nil && 0 < r.ContentLength && r.ContentLength <= smallBody
}

// isPlain reports whether a header asks for nothing but an answer. Live queries, which stay open, gain
// nothing here and may share a connection of HTTP/2. Malformed fields are for net/http to refuse.
func isPlain(h http.Header) bool {
	for name, values := range h {
		switch name {
		case "Upgrade", "Expect", "Connection":
			return false
		}
		if !isToken(name) {
			return false
		}
		for _, v := range values {
			if name == "Accept" && v == "text/event-stream" || !isASCII(v) {
				return false
			}
		}
	}
	return true
}

func isToken(name string) bool {
	for _, c := range []byte(name) {
		if c != '-' && (c < '0' || c > '9') && (c|0x20 < 'a' || c|0x20 > 'z') {
			return false
		}
	}
	return name != ""
}

// isASCII reports whether s has printable characters of ASCII alone.
func isASCII(s string) bool {
	return !strings.ContainsFunc(s, func(c rune) bool { return c < ' ' || c > '~' })
}

// isRepeatable reports whether the server may get r twice, as net/http sees it.
func isRepeatable(r *http.Request) bool {
	switch r.Method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	}
	return r.Header.Get("Idempotency-Key") != ""
}

// rewind returns r with its body from the start.
func rewind(r *http.Request) (*http.Request, error) {
	if r.GetBody == nil {
		return r, nil
	}
	body, err := r.GetBody()
	if err != nil {
		return nil, err
	}
	again := *r
	again.Body = body
	return &again, nil
}

func closeBody(r *http.Request) {
	if r.Body != nil {
		_ = r.Body.Close()
	}
}

// errOther reports that a request is for the other transport.
var errOther = errors.New("http1: not here")

// connection returns one of a pool, or a new one.
func (t *Transport) connection(ctx context.Context, p *pool) (*conn, error) {
	if c := p.take(); c != nil {
		return c, nil
	}
	if !p.reserve() {
		return nil, errOther
	}
	// If the dialer knew the deadline of ctx it would fail a moment before ctx ends, with another error.
	dialing, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	c, err := t.dial(dialing, p)
	if err == nil {
		return c, nil
	}
	p.release()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return nil, err
}

func (t *Transport) dial(ctx context.Context, p *pool) (*conn, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", t.address)
	if err != nil {
		return nil, err
	}
	secured := socket
	if t.tlsConfig != nil {
		if secured, err = t.secure(ctx, socket); err != nil {
			_ = socket.Close()
			return nil, err
		}
	}
	return newConn(p, socket.(*net.TCPConn), secured), nil
}

// secure begins TLS. If the server refuses that, it may speak nothing but HTTP/2, or want what other
// can tell better.
func (t *Transport) secure(ctx context.Context, socket net.Conn) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, t.other.TLSHandshakeTimeout)
	defer cancel()
	secured := tls.Client(socket, t.tlsConfig)
	err := secured.HandshakeContext(ctx)
	if refusal, ok := errors.AsType[*net.OpError](err); ok && refusal.Op == "remote error" {
		t.noHTTP1.Store(true)
		return nil, errOther
	}
	return secured, err
}
