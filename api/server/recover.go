package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/api/backup"
	"kalamlog.dev/kalam/api/cluster"
	"kalamlog.dev/kalam/flusher/objstore"
	"kalamlog.dev/kalam/internal/certificate"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/peer"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// Recovered is the result of Recover.
type Recovered struct {
	backup.Restored
	Node         log.NodeID
	MissingFiles string // describes the data files that the node lacks, "" if none
}

// Recover makes the stopped node of c the only member of a new cluster. It refuses while another
// node of its cluster runs. Unless acceptLoss is set, it returns an error that names what would be
// lost, and the node can still return to its cluster.
func Recover(ctx context.Context, c config.Config, logger *slog.Logger, acceptLoss bool) (done Recovered, err error) {
	if c, err = withAbsoluteData(c); err != nil {
		return done, err
	}
	s, err := openSurvivor(c, logger)
	if err != nil {
		return done, err
	}
	defer func() { err = errors.Join(err, s.log.Close()) }()
	running, err := s.runningPeers(ctx)
	if err != nil {
		return done, err
	}
	if len(running) > 0 {
		return done, fmt.Errorf("other nodes of the cluster are running: %v; if they are a majority with node %d, start it instead; otherwise stop them first",
			running, s.id.Node)
	}
	if !acceptLoss {
		return done, s.describeLoss()
	}
	replayed, err := s.log.Replay()
	if err != nil {
		return done, err
	}
	if done.MissingFiles, err = s.missingFiles(); err != nil {
		return done, err
	}
	done.Node = s.id.Node
	done.Restored, err = backup.Recover(ctx, c.Server.Data, s.id, replayed, s.state)
	return done, err
}

// survivor is the open data directory of Recover.
type survivor struct {
	config   config.Config
	logger   *slog.Logger
	id       log.Identity
	features *feature.State
	state    *materializer.Materializer
	log      *log.Survivor
}

func openSurvivor(c config.Config, logger *slog.Logger) (s *survivor, err error) {
	s = &survivor{config: c, logger: logger}
	if s.features, err = openFeatures(c); err != nil {
		return nil, err
	}
	s.id, err = log.ReadIdentity(c.Server.Data)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s is not a data directory of Kalam", c.Server.Data)
	}
	if err != nil {
		return nil, err
	}
	if s.id.Cluster == "" {
		return nil, fmt.Errorf("the node in %s has never served in a cluster", c.Server.Data)
	}
	o := stateOptions(c, s.id.Replica, s.id.GroupCount(), logger)
	o.Features = s.features
	if s.state, err = materializer.New(o); err != nil {
		return nil, err
	}
	s.log, err = log.OpenSurvivor(log.Options{
		Dir: c.Server.Data, Fold: s.state, Others: s.state.Others(), Identity: s.id, SegmentBytes: int64(c.Storage.SegmentBytes),
		Logger: logger.With("part", "log"),
	})
	return s, err
}

func (s *survivor) missingFiles() (string, error) {
	return cluster.MissingFiles(s.state, objstore.NewDir(vfs.Default, s.config.Server.Data))
}

// describeLoss returns the error of a Recover that may not lose anything.
func (s *survivor) describeLoss() error {
	missing, err := s.missingFiles()
	if err != nil {
		return err
	}
	if missing != "" {
		missing = ", and " + missing + " that it lacks"
	}
	return fmt.Errorf("recovering from node %d gives up the other nodes, the acknowledged writes that this node has not received%s: "+
		"start the other nodes if you can, or repeat the command with --accept-data-loss", s.id.Node, missing)
}

// runningPeers returns the other nodes of the cluster that answer.
func (s *survivor) runningPeers(ctx context.Context) (nodes []log.NodeID, err error) {
	o := peer.Options{Self: s.id.Target, Book: peer.NewBook(), Features: s.features, Logger: s.logger}
	for node, address := range s.config.Cluster.Members() {
		o.Book.Set(log.TargetOf(log.NodeID(node)), address)
	}
	if err := cluster.LoadAddresses(s.state, o.Book); err != nil {
		return nil, err
	}
	if t := s.config.TLS; t.PeerCert != "" {
		o.Certificates, err = certificate.Open(certificate.Files{Name: "tls.peer_cert", Cert: t.PeerCert, Key: t.PeerKey, CA: t.PeerCA}, s.logger)
		if err != nil {
			return nil, fmt.Errorf("tls.peer_cert: %w", err)
		}
		defer func() { _ = o.Certificates.Close() }()
	}
	if o.Listener, err = new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0"); err != nil { // a Net needs one; nobody calls it
		return nil, err
	}
	n, err := peer.Open(o)
	if err != nil {
		return nil, errors.Join(err, o.Listener.Close())
	}
	defer func() { _ = n.Close() }()
	contacts := cluster.NewContacts(n, o.Book, "", s.logger)
	defer contacts.Close()
	return contacts.Running(ctx, s.id), nil
}
