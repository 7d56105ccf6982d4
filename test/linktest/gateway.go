package linktest

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
)

// gateway returns the named proxy, which forwards to the server "shared". It lets a test inject
// failures without a dedicated server.
func (r *Rig) gateway(name string) (*proxy, error) {
	shared, err := r.Server("shared")
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.gateways[name] == nil {
		p, err := newProxy(shared.address)
		if err != nil {
			return nil, err
		}
		r.gateways[name] = p
	}
	return r.gateways[name], nil
}

// steerGateway changes the state of a gateway and responds with its address.
func (r *Rig) steerGateway(w http.ResponseWriter, q *http.Request) {
	p, err := r.gateway(q.PathValue("name"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	state := q.PathValue("state")
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = state == "down"
	for c, muted := range p.open {
		switch state {
		case "down":
			_ = c.Close()
		case "mute":
			muted.Store(true)
		}
	}
	fmt.Fprint(w, "http://"+p.listener.Addr().String())
}

// refuse responds like a reverse proxy whose upstream server is down: without CORS headers, and in
// the proxy's own error format.
func refuse(client net.Conn) {
	q, err := http.ReadRequest(bufio.NewReader(client))
	if err != nil {
		return
	}
	_, _ = io.Copy(io.Discard, q.Body) // fails only if the client has disconnected
	const body = `{"error":{"code":"BadGateway"}}`
	fmt.Fprintf(client, "HTTP/1.1 502 Bad Gateway\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}

// mutable is a writer that discards its input once it is muted.
type mutable struct {
	to    io.Writer
	muted *atomic.Bool
}

// Write implements io.Writer.
func (m mutable) Write(p []byte) (int, error) {
	if m.muted.Load() {
		return len(p), nil
	}
	return m.to.Write(p)
}
