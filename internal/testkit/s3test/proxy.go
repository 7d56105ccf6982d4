package s3test

import (
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync/atomic"
)

// Fault is what a Proxy does with a request.
type Fault int

// The faults.
const (
	None        Fault = iota
	Unavailable       // answer 503
	Stall             // never answer
	LoseReply         // forward the request, but answer 503
	ErrorBody         // answer 200 with an error document
	Denied            // answer 403
	CutBody           // close the connection after half of the response
)

// Proxy is an http.Handler that forwards requests to a Server, or injects faults.
type Proxy struct {
	Endpoint string // URL

	server  *httptest.Server
	forward httputil.ReverseProxy
	choose  atomic.Pointer[func(*http.Request) Fault]
	closed  chan struct{}
}

// NewProxy starts a proxy without faults. The caller must close it.
func (s *Server) NewProxy() *Proxy {
	p := &Proxy{closed: make(chan struct{}), forward: httputil.ReverseProxy{
		Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true},
		Rewrite: func(r *httputil.ProxyRequest) { // keeps the Host header, which is signed
			r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(s.Endpoint, "://")
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}}
	p.Set(None)
	p.server = httptest.NewServer(p)
	p.Endpoint = p.server.URL
	return p
}

// Set applies a fault to all further requests.
func (p *Proxy) Set(f Fault) { p.Choose(func(*http.Request) Fault { return f }) }

// Choose lets a function choose the fault of each further request.
func (p *Proxy) Choose(choose func(*http.Request) Fault) { p.choose.Store(&choose) }

// Close stops the proxy.
func (p *Proxy) Close() {
	close(p.closed)
	p.server.Close()
}

func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch (*p.choose.Load())(r) {
	case None:
		p.forward.ServeHTTP(w, r)
		return
	case LoseReply:
		p.forward.ServeHTTP(httptest.NewRecorder(), r)
	case Stall:
		_, _ = io.Copy(io.Discard, r.Body) // otherwise a disconnect goes unnoticed
		select {
		case <-r.Context().Done():
		case <-p.closed:
		}
	case ErrorBody:
		w.Header().Set("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT") // so that it can pass for an object
		_, _ = io.WriteString(w, "<Error><Code>InternalError</Code><Message>injected</Message></Error>")
		return
	case Denied:
		w.WriteHeader(http.StatusForbidden)
		return
	case CutBody:
		whole := httptest.NewRecorder()
		p.forward.ServeHTTP(whole, r)
		maps.Copy(w.Header(), whole.Header())
		w.WriteHeader(whole.Code)
		_, _ = w.Write(whole.Body.Next((whole.Body.Len() + 1) / 2))
		return
	case Unavailable:
	}
	w.WriteHeader(http.StatusServiceUnavailable)
}
