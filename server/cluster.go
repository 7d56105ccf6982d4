package server

import (
	"context"
	"fmt"
	"net"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/cluster"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/query/policy"
)

func (s *Server) openCluster(ctx context.Context) (err error) {
	s.local = objstore.NewDir(vfs.Default, s.config.Server.Data)
	if s.config.Archive.URL != "" {
		s.local.DelayDeletions()
	}
	s.cluster, err = cluster.Open(ctx, cluster.Options{
		Dir:        s.config.Server.Data,
		Identity:   s.peers.identity,
		Log:        cluster.LogOf(s.core.log),
		State:      s.core.materializer,
		Writer:     s.core.writer,
		Features:   s.peers.features,
		Net:        s.peers.net,
		Contacts:   s.peers.contacts,
		Rack:       s.config.Cluster.Rack,
		Replicas:   s.config.Cluster.Replicas,
		Needs:      policy.GroupNeeds(s.core.materializer.Catalog),
		Book:       s.peers.book,
		Store:      s.local,
		BackingUp:  s.local.Held,
		Disputed:   s.disputed.Load,
		Lost:       s.repairs.Report,
		NotReady:   &s.notReady,
		FullPeers:  &s.peers.full,
		ShortPeers: &s.peers.short,
		Logger:     s.logger.With("part", "cluster"),
		Version:    s.version,
		Raft:       raftAddress(s.listeners.raft, s.config),
		HTTP:       advertised(s.listeners.http, s.config),
		Kafka:      advertised(s.listeners.kafka, s.config),
	})
	if err != nil {
		return fmt.Errorf("enter the cluster: %w", err)
	}
	s.stores.add(s.cluster.Close)
	return nil
}

// advertised returns the address at which clients and other nodes reach l. The host is
// server.advertise if that is set. Otherwise, if l listens on all interfaces, the host is taken
// from this node's entry in cluster.peers.
func advertised(l net.Listener, c config.Config) string {
	if l == nil {
		return ""
	}
	host, port, err := net.SplitHostPort(l.Addr().String())
	if err != nil {
		return l.Addr().String()
	}
	if c.Server.Advertise != "" {
		return net.JoinHostPort(c.Server.Advertise, port)
	}
	if ip := net.ParseIP(host); ip != nil && !ip.IsUnspecified() {
		return l.Addr().String()
	}
	if own := c.Cluster.Members()[c.Cluster.NodeID]; own != "" {
		if h, _, err := net.SplitHostPort(own); err == nil {
			host = h
		}
	}
	return net.JoinHostPort(host, port)
}

// raftAddress returns the address at which the other nodes reach this one.
func raftAddress(l net.Listener, c config.Config) string {
	if own := c.Cluster.Members()[c.Cluster.NodeID]; own != "" && !strings.HasSuffix(own, ":0") {
		return own
	}
	return advertised(l, c)
}
