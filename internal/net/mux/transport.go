package mux

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/coder/websocket"

	"kalamlog.dev/kalam/internal/net/cork"
	"kalamlog.dev/kalam/internal/net/http1"
)

const (
	idleTime    = 90 * time.Second // after which an unused connection is closed
	refusedTime = 30 * time.Second // for which nobody tries again to open one that was refused
)

// Transport is an http.RoundTripper for the requests to one server. It is safe for concurrent use.
type Transport struct {
	other   http.RoundTripper
	server  url.URL
	dial    *http.Transport // opens the WebSockets
	silence time.Duration

	mu      sync.Mutex
	lanes   map[string]*opening // by the Authorization of their requests
	sweeper *time.Timer
}

// opening is a connection, or the attempt to get one.
type opening struct {
	done    chan struct{} // closed when the fields below are set
	lane    *lane         // nil: there is none
	err     error         // why; nil: the server, or a proxy, takes no WebSockets
	retryAt time.Time     // if there is no lane
}

// New returns a transport to a server, which has HTTP requests sent by other and opens connections as
// base does. The server is taken for dead after it has been silent for so long.
func New(server *url.URL, other http.RoundTripper, base *http.Transport, silence time.Duration) *Transport {
	t := &Transport{other: other, server: *server, dial: base.Clone(), silence: silence, lanes: make(map[string]*opening)}
	t.server.Path = strings.TrimSuffix(t.server.Path, "/")
	t.dial.DisableKeepAlives = true
	t.dial.ForceAttemptHTTP2 = false
	t.dial.TLSNextProto = make(map[string]func(string, *tls.Conn) http.RoundTripper) // no HTTP/2
	return t
}

// Ask implements http1.Asker.
func (t *Transport) Ask(ctx context.Context, r *http1.Request) (a http1.Answer, ok bool, err error) {
	if a, ok, err = t.ask(ctx, r); ok {
		return a, ok, err
	}
	if other, is := t.other.(http1.Asker); is {
		return other.Ask(ctx, r)
	}
	return a, false, nil
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != t.server.Scheme || r.URL.Host != t.server.Host {
		return t.other.RoundTrip(r)
	}
	q := small(r)
	if q == nil {
		return t.other.RoundTrip(r)
	}
	a, ok, err := t.ask(r.Context(), q)
	if !ok {
		return t.other.RoundTrip(r)
	}
	if r.Body != nil {
		_ = r.Body.Close()
	}
	if err != nil {
		return nil, err
	}
	response := a.Refusal
	if response == nil {
		response = responseOf(http.StatusOK)
	}
	response.Body, response.ContentLength, response.Request = io.NopCloser(bytes.NewReader(a.Body)), int64(len(a.Body)), r
	return response, nil
}

// ask sends a request on a WebSocket, if it is for one. A request that got no answer is sent again once
// if the server may get it twice, or has not got it.
func (t *Transport) ask(ctx context.Context, r *http1.Request) (a http1.Answer, ok bool, err error) {
	m := message(r, t.server.EscapedPath())
	if m == nil {
		return a, false, nil
	}
	for again := true; ; again = false {
		l, err := t.lane(ctx, r.Authorization)
		if l == nil {
			return a, err != nil, err
		}
		got, sent := l.ask(ctx, m)
		if got.err == nil {
			a.Body = got.body
			if got.status != http.StatusOK {
				a.Refusal = responseOf(got.status) //nolint:bodyclose // it has none
			}
			return a, true, nil
		}
		if !again || !errors.Is(got.err, errLost) || sent && r.Method != http.MethodGet && r.IdempotencyKey == "" {
			return a, true, got.err
		}
		m = bytes.Clone(m) // the lost connection may still write the first one
	}
}

func responseOf(status int) *http.Response {
	return &http.Response{
		Status: strconv.Itoa(status) + " " + http.StatusText(status), StatusCode: status,
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Header: http.Header{"Content-Type": {"application/json"}}, Body: http.NoBody,
	}
}

// lane returns a connection for the requests with an Authorization, nil if the server takes none.
func (t *Transport) lane(ctx context.Context, authorization string) (*lane, error) {
	t.mu.Lock()
	o := t.lanes[authorization]
	if o == nil || o.isStale() {
		o = &opening{done: make(chan struct{})}
		t.lanes[authorization] = o
		go t.open(o, authorization)
	}
	t.mu.Unlock()
	select {
	case <-o.done:
		return o.lane, o.err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func now() time.Time { return time.Now() } //nolint:forbidigo // the client takes no clock

// isStale reports whether another connection is due.
func (o *opening) isStale() bool {
	select {
	case <-o.done:
	default:
		return false
	}
	if o.lane == nil {
		return !now().Before(o.retryAt)
	}
	return o.lane.isOver()
}

// open opens a connection for all who wait for it.
func (t *Transport) open(o *opening, authorization string) {
	defer close(o.done)
	ctx, cancel := context.WithTimeout(context.Background(), t.silence)
	defer cancel()
	var tcp *laneConn
	dial := t.dial.Clone()
	dialer := new(net.Dialer)
	dial.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		tcp = &laneConn{Conn: cork.Conn{Conn: conn, KeepBuffer: true}, silence: t.silence}
		return tcp, nil
	}
	header := make(http.Header)
	if authorization != "" {
		header.Set("Authorization", authorization)
	}
	address := t.server.JoinPath("v1", "ws").String()
	conn, response, err := websocket.Dial(ctx, address, &websocket.DialOptions{HTTPClient: &http.Client{Transport: dial}, HTTPHeader: header})
	if err == nil { // conn has the body of the response
		o.lane = newLane(conn, tcp)
		t.watch()
		return
	}
	if response == nil {
		o.err = err // and the next request tries again
		return
	}
	_ = response.Body.Close()
	o.retryAt = now().Add(refusedTime)
}

// watch has unused connections closed after a while.
func (t *Transport) watch() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sweeper == nil {
		t.sweeper = time.AfterFunc(idleTime/2, t.sweep)
	}
}

func (t *Transport) sweep() {
	t.mu.Lock()
	defer t.mu.Unlock()
	left := false
	for authorization, o := range t.lanes {
		select {
		case <-o.done:
		default:
			continue
		}
		if o.lane == nil && o.isStale() || o.lane != nil && o.lane.sweep() {
			delete(t.lanes, authorization)
		} else {
			left = true
		}
	}
	if left {
		t.sweeper.Reset(idleTime / 2)
	} else {
		t.sweeper = nil
	}
}

// CloseIdleConnections closes the connections, those in use when their requests are answered.
func (t *Transport) CloseIdleConnections() {
	t.mu.Lock()
	for authorization, o := range t.lanes {
		select {
		case <-o.done:
			if o.lane != nil {
				o.lane.retire()
			}
			delete(t.lanes, authorization)
		default:
		}
	}
	if len(t.lanes) == 0 && t.sweeper != nil {
		t.sweeper.Stop()
		t.sweeper = nil
	}
	t.mu.Unlock()
	if other, ok := t.other.(interface{ CloseIdleConnections() }); ok {
		other.CloseIdleConnections()
	}
}
