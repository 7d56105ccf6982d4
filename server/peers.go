package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/cluster"
	"kalamlog.dev/kalam/cluster/backup"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/net/certificate"
	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/readiness"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/materializer/manifest"
)

// peers holds the node's identity and its connections to the other nodes. It is opened before the
// log.
type peers struct {
	identity log.Identity
	features *feature.State
	book     *peer.Book
	net      *peer.Net         // nil on a single node
	contacts *cluster.Contacts // nil if net is nil
	full     atomic.Bool       // a majority of the nodes is low on disk space
	short    atomic.Bool       // see log.Options.PeersShort
	// absent is set if the node has peers although net is nil. The log is then opened offline,
	// because no majority is reachable.
	absent bool

	// checkClock runs before the first proposal. It is nil in the offline tools.
	checkClock func(context.Context, *log.Log) error

	hooks     Hooks
	notReady  *readiness.Reasons // nil in the offline tools
	admission *admission.Monitor // likewise
}

func (s *Server) openPeers(ctx context.Context) (err error) {
	if err := backup.CheckNewNode(s.config.Server.Data); err != nil {
		return err
	}
	if err := datadir.Make(s.config.Server.Data); err != nil {
		return err
	}
	if info, err := os.Stat(s.config.Server.Data); err == nil && info.Mode()&0o001 != 0 {
		s.logger.Warn("all users of this machine can read rows and password hashes in the data directory: restrict it with chmod 700", "path", s.config.Server.Data)
	}
	if s.peers, err = openPeers(ctx, s.config, s.listeners.raft, s.certified.peers, &s.notReady, s.logger.With("part", "cluster")); err != nil {
		return err
	}
	s.stores.add(s.peers.close)
	registerFeatureMetrics(s.metrics, s.peers.features)
	return nil
}

// openPeers starts accepting peer connections if l is not nil, and determines this node's identity
// in the cluster. It takes ownership of l. Without certificates, any client that can connect to l
// is treated as a peer.
func openPeers(ctx context.Context, c config.Config, l net.Listener, certificates *certificate.Store, notReady *readiness.Reasons, logger *slog.Logger) (*peers, error) {
	features, err := openFeatures(c)
	if err != nil {
		return nil, err
	}
	p := &peers{book: peer.NewBook(), features: features, notReady: notReady}
	node := log.NodeID(c.Cluster.NodeID)
	find := cluster.FindOptions{Dir: c.Server.Data, Node: node, Peers: make(map[log.NodeID]string), Groups: c.Cluster.Groups, Book: p.book, Logger: logger, NotReady: notReady}
	find.AwaitInit, find.ReadReplica = !c.Cluster.AutoInit, c.Cluster.ReadReplica
	find.Derived = []string{stateFolder, manifest.DataFolder}
	for id, address := range c.Cluster.Members() {
		find.Peers[log.NodeID(id)] = address
	}
	if c.Cluster.Join && l != nil {
		find.Join = raftAddress(l, c)
	}
	if l != nil {
		for id, address := range find.Peers {
			p.book.Set(datadir.TargetOf(id), address)
		}
		self, err := ownTarget(c.Server.Data, node)
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		if p.net, err = peer.Open(peer.Options{Listener: l, Self: self, Book: p.book, Features: features, Certificates: certificates, Logger: logger}); err != nil {
			return nil, err
		}
		p.contacts = cluster.NewContacts(p.net, p.book, raftAddress(l, c), logger)
		find.Net, find.Contacts = p.net, p.contacts
	}
	err = p.whileProbing(ctx, func(ctx context.Context) (err error) {
		p.identity, err = cluster.Find(ctx, find)
		return err
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("find this node's place: %w", err), p.close())
	}
	if err := p.awaitUpgradedPeer(ctx, c, logger); err != nil {
		return nil, errors.Join(err, p.close())
	}
	return p, nil
}

// ownTarget returns this node's name in Raft. It uses the name stored in the data directory if
// there is one, because the first release gave every node the same name.
func ownTarget(dir string, node log.NodeID) (string, error) {
	id, err := datadir.ReadIdentity(vfs.Default, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return datadir.TargetOf(node), nil
	}
	return id.Target, err
}

func (p *peers) close() error {
	if p.net == nil {
		return nil
	}
	p.contacts.Close()
	return p.net.Close()
}
