package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/forward"
)

const (
	pathSQL     = "/peer/v1/sql"
	sqlProtocol = "kalam-sql"
)

// SQLPeers returns the connections on which nodes forward SQL statements. It is nil without a network.
func SQLPeers(c *Cluster) forward.Peers {
	if c.o.Net == nil {
		return nil
	}
	return sqlPeers{c}
}

// sqlPeers upgrades calls between nodes to streams in both directions.
type sqlPeers struct{ cluster *Cluster }

func (p sqlPeers) Dial(ctx context.Context, node log.NodeID) (io.ReadWriteCloser, error) {
	target := p.cluster.targetOfNode(node)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+target+pathSQL, http.NoBody)
	if err != nil {
		return nil, err
	}
	r.Header = http.Header{clusterHeader: {p.cluster.ID()}, "Connection": {"Upgrade"}, "Upgrade": {sqlProtocol}}
	reply, err := p.cluster.caller.client.Do(r)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", target, err)
	}
	if stream, ok := reply.Body.(io.ReadWriteCloser); ok && reply.StatusCode == http.StatusSwitchingProtocols {
		return stream, nil
	}
	_ = reply.Body.Close() // the status is the result
	return nil, fmt.Errorf("ask %s: it answers %s", target, reply.Status)
}

func (p sqlPeers) Accept(serve func(io.ReadWriteCloser)) {
	p.cluster.o.Net.Route(pathSQL, peersOnly(p.cluster.ownClusterOnly(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != sqlProtocol || r.Header.Get(clusterHeader) == "" {
			http.Error(w, "this path needs an upgrade by a member of the cluster", http.StatusBadRequest)
			return
		}
		conn, err := upgrade(w)
		if err == nil {
			serve(conn)
		}
	}))))
}

// upgrade answers a request for a stream. The caller sends nothing before it has the answer.
func upgrade(w http.ResponseWriter) (net.Conn, error) {
	w.Header().Set("Connection", "Upgrade")
	w.Header().Set("Upgrade", sqlProtocol)
	w.WriteHeader(http.StatusSwitchingProtocols)
	conn, _, err := http.NewResponseController(w).Hijack()
	return conn, err
}
