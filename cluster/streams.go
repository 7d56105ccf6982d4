package cluster

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/proxy"
	"kalamlog.dev/kalam/query/session/forward"
)

// SQLPeers returns the connections on which nodes forward SQL statements. It is nil without a network.
func SQLPeers(c *Cluster) forward.Peers {
	if c.o.Net == nil {
		return nil
	}
	return streams{c, "/peer/v1/sql", "kalam-sql"}
}

// OpenProxy returns the Proxy that forwards HTTP requests. It is nil without a network.
func OpenProxy(c *Cluster, l *log.Log, renew func(identity.Caller) (identity.Caller, error)) *proxy.Proxy {
	if c.o.Net == nil {
		return nil
	}
	s := streams{c, "/peer/v1/proxy", "kalam-proxy"}
	p := proxy.New(proxy.Options{Log: l, Renew: renew, Dial: s.Dial})
	s.route(p.Accept)
	return p
}

// streams upgrades calls between nodes to streams in both directions.
type streams struct {
	cluster        *Cluster
	path, protocol string
}

// Dial opens a stream to a node.
func (s streams) Dial(ctx context.Context, node log.NodeID) (io.ReadWriteCloser, error) {
	target := s.cluster.targetOfNode(node)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+target+s.path, http.NoBody)
	if err != nil {
		return nil, err
	}
	r.Header = http.Header{clusterHeader: {s.cluster.ID()}, "Connection": {"Upgrade"}, "Upgrade": {s.protocol}}
	reply, err := s.cluster.caller.client.Do(r)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", target, err)
	}
	if stream, ok := reply.Body.(io.ReadWriteCloser); ok && reply.StatusCode == http.StatusSwitchingProtocols {
		return stream, nil
	}
	_ = reply.Body.Close() // the status is the result
	return nil, fmt.Errorf("ask %s: it answers %s", target, reply.Status)
}

// Accept calls serve for each stream from another node.
func (s streams) Accept(serve func(io.ReadWriteCloser)) {
	s.route(func(conn net.Conn) { serve(conn) })
}

// route responds only after it has taken a connection over. Until then, net/http reads from it, and could
// consume a byte of the stream.
func (s streams) route(serve func(net.Conn)) {
	s.cluster.o.Net.Route(s.path, peersOnly(s.cluster.ownClusterOnly(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != s.protocol || r.Header.Get(clusterHeader) == "" {
			http.Error(w, "this path needs an upgrade by a member of the cluster", http.StatusBadRequest)
			return
		}
		head := bytes.NewBufferString("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: " + s.protocol + "\r\n")
		_ = w.Header().Write(head) // a buffer does not fail
		head.WriteString("\r\n")
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		_, _ = head.WriteTo(conn) // serve closes a broken connection
		serve(conn)
	}))))
}
