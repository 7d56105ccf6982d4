package cluster

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/proxy"
)

const (
	pathProxy     = "/peer/v1/proxy"
	proxyProtocol = "kalam-proxy"
)

// OpenProxy returns a Proxy whose connections are upgraded calls between nodes. It is nil without a network.
func OpenProxy(c *Cluster, renew func(identity.Caller) (identity.Caller, error)) *proxy.Proxy {
	if c.o.Net == nil {
		return nil
	}
	p := proxy.New(proxy.Options{Log: c.o.Log, Renew: renew, Dial: func(ctx context.Context, node log.NodeID) (io.ReadWriteCloser, error) {
		return dialProxy(ctx, c, c.targetOfNode(node))
	}})
	c.o.Net.Route(pathProxy, peersOnly(c.ownClusterOnly(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		acceptProxy(p, w, r)
	}))))
	return p
}

func dialProxy(ctx context.Context, c *Cluster, target string) (io.ReadWriteCloser, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+target+pathProxy, http.NoBody)
	if err != nil {
		return nil, err
	}
	r.Header = http.Header{clusterHeader: {c.ID()}, "Connection": {"Upgrade"}, "Upgrade": {proxyProtocol}}
	reply, err := c.caller.client.Do(r)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", target, err)
	}
	if stream, ok := reply.Body.(io.ReadWriteCloser); ok && reply.StatusCode == http.StatusSwitchingProtocols {
		return stream, nil
	}
	_ = reply.Body.Close() // the status is the result
	return nil, fmt.Errorf("ask %s: it answers %s", target, reply.Status)
}

// acceptProxy responds only after it has taken the connection over. Until then, net/http reads from it, and
// could consume a byte of the stream.
func acceptProxy(p *proxy.Proxy, w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") != proxyProtocol || r.Header.Get(clusterHeader) == "" {
		http.Error(w, "this path needs an upgrade by a member of the cluster", http.StatusBadRequest)
		return
	}
	head := bytes.NewBufferString("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: " + proxyProtocol + "\r\n")
	_ = w.Header().Write(head) // a buffer does not fail
	head.WriteString("\r\n")
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	_, _ = head.WriteTo(conn) // the proxy closes a broken connection
	p.Accept(conn)
}
