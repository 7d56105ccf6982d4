package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/cluster"
	"kalamlog.dev/kalam/cluster/backup"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/net/certificate"
	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/layered"
)

// Recovered is the result of Recover.
type Recovered struct {
	backup.Restored
	Node         log.NodeID
	MissingFiles string // describes missing or damaged data files; "" if there are none
}

// Recover makes the stopped node configured by c the only member of a new cluster. It fails if
// another node of the cluster is running, or if the node's data cannot form a cluster. Unless
// o.AcceptLoss is set, it returns an error that describes what would be lost. After any of these
// errors, the node can still rejoin its cluster.
func Recover(ctx context.Context, c config.Config, logger *slog.Logger, o RecoverOptions) (done Recovered, err error) {
	if c, err = withAbsoluteData(c); err != nil {
		return done, err
	}
	found, err := checkSurvivor(ctx, c, logger)
	if err != nil {
		return done, err
	}
	if err := found.gather(ctx, c, logger, o); err != nil {
		return done, err
	}
	if !o.AcceptLoss {
		return done, found.describeLoss()
	}
	s, err := openSurvivor(c, logger, false)
	if err != nil {
		return done, err
	}
	defer func() { err = errors.Join(err, s.log.Close()) }()
	if err := s.checkAlone(ctx); err != nil { // checking the files may have taken a long time
		return done, err
	}
	o.Warn(found.warnings)
	replayed, err := s.replayWith(&found)
	if err != nil {
		return done, err
	}
	done.Node, done.MissingFiles = found.id.Node, found.missing
	if found.placed != 0 { // only now are all groups in one state
		warnings, err := manifest.InView(s.state, backup.Warnings)
		if err != nil {
			return done, err
		}
		o.Warn(slices.DeleteFunc(warnings, func(w string) bool { return slices.Contains(found.warnings, w) }))
	}
	if found.placed != 0 || len(o.With) > 0 {
		if done.MissingFiles, err = s.collectFiles(ctx, o.With); err != nil {
			return done, err
		}
	}
	done.Restored, err = backup.Recover(ctx, c.Server.Data, s.id, replayed, s.state)
	return done, err
}

// survivorReport describes the state that Recover would store.
type survivorReport struct {
	id       log.Identity
	position log.Position
	missing  string // describes the data files that are missing or damaged
	warnings []string

	tables                    map[log.GroupID][]string
	placed, complete, givenUp log.GroupSet
	sources                   map[log.GroupID]string // the data directories of the groups that are taken from other nodes
}

// checkSurvivor computes and checks, in memory, the state that Recover would store.
func checkSurvivor(ctx context.Context, c config.Config, logger *slog.Logger) (r survivorReport, err error) {
	s, err := openSurvivor(c, logger, true)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, s.log.Close()) }()
	if err := s.preview(ctx); err != nil {
		if ctx.Err() != nil {
			return r, err
		}
		return r, unrecoverable(err)
	}
	if err := s.checkAlone(ctx); err != nil { // now including the addresses in the Raft log
		return r, err
	}
	v, err := s.state.View()
	if err != nil {
		return r, fmt.Errorf("open view: %w", err)
	}
	r = survivorReport{id: s.id, position: v.Position(), tables: tablesIn(v.Catalog())}
	if r.placed, r.complete, err = s.groupsOf(v); err == nil && r.placed&^r.complete == 0 {
		r.warnings, err = backup.Warnings(v)
	}
	if err != nil {
		return r, errors.Join(unrecoverable(err), v.Close())
	}
	r.missing, err = cluster.MissingFiles(ctx, s.state, objstore.NewDir(vfs.Default, c.Server.Data))
	return r, errors.Join(err, v.Close())
}

func unrecoverable(cause error) error {
	return fmt.Errorf("%w; nothing was changed: recover from another node, or restore a backup", cause)
}

// describeLoss returns the error that Recover reports unless the loss is accepted.
func (r *survivorReport) describeLoss() error {
	loss := "the other nodes and the writes after position " + r.position.String()
	if r.missing != "" {
		loss += ", and " + r.missing + " of which it has no intact copy"
	}
	if r.givenUp != 0 {
		loss += ", and all rows in " + r.describeGroups(r.givenUp)
	}
	advice := "start the other nodes if you can, or repeat the command with --accept-data-loss"
	if r.id.Recovery != nil {
		advice = "an earlier recovery was interrupted; repeat the command with --accept-data-loss to finish it"
	}
	return fmt.Errorf("recovering from node %d gives up %s: %s", r.id.Node, loss, strings.Join(append([]string{advice}, r.warnings...), "\nWARNING "))
}

// survivor is the data directory that Recover has opened.
type survivor struct {
	config   config.Config
	logger   *slog.Logger
	id       log.Identity
	features *feature.State
	state    *materializer.Materializer
	log      *log.Survivor
}

// openSurvivor opens the data directory of c. If inMemory is set, state changes are not persisted.
func openSurvivor(c config.Config, logger *slog.Logger, inMemory bool) (s *survivor, err error) {
	s = &survivor{config: c, logger: logger}
	if s.features, err = openFeatures(c); err != nil {
		return nil, err
	}
	if s.id, err = survivorIdentity(c); err != nil {
		return nil, err
	}
	o := stateOptions(c, s.id.Replica, s.id.InitialGroups(), s.id.GroupCount(), logger)
	o.Features = s.features
	if inMemory {
		o.Features, o.Backend = feature.NewState(feature.Options{Max: s.features.Range().Max}), overlaid(o.Backend)
		for i, open := range o.Others {
			o.Others[i] = overlaid(open)
		}
		added := o.Added
		o.Added = func(group log.GroupID, groups int) materializer.Opener { return overlaid(added(group, groups)) }
	}
	if s.state, err = materializer.New(o); err != nil {
		return nil, err
	}
	s.log, err = log.OpenSurvivor(log.Options{
		Dir: c.Server.Data, Fold: s.state, Others: s.state.Others(), Identity: s.id, SegmentBytes: int64(c.Storage.SegmentBytes),
		Logger: logger.With("part", "log"),
	})
	return s, err
}

// survivorIdentity reads the identity from the data directory of c and rejects settings that belong
// to another node. Default settings are accepted, so that the directory alone is sufficient.
func survivorIdentity(c config.Config) (log.Identity, error) {
	dir, defaults := c.Server.Data, config.Default().Cluster
	id, err := datadir.ReadIdentity(vfs.Default, dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return id, fmt.Errorf("%s is not a data directory of Kalam", dir)
	case err != nil:
		return id, err
	case id.Cluster == "":
		return id, fmt.Errorf("the node in %s has never served in a cluster", dir)
	case c.Cluster.NodeID != defaults.NodeID && log.NodeID(c.Cluster.NodeID) != id.Node:
		return id, fmt.Errorf("the data in %s are those of node %d, cluster.node_id is %d", dir, id.Node, c.Cluster.NodeID)
	case c.Cluster.Groups != defaults.Groups && c.Cluster.Groups != id.InitialGroups() && len(id.Added) == 0:
		return id, fmt.Errorf("the data in %s have %d Raft groups, cluster.groups is %d", dir, id.GroupCount(), c.Cluster.Groups)
	}
	return id, nil
}

// overlaid returns an Opener whose backend keeps all writes in memory.
func overlaid(open materializer.Opener) materializer.Opener {
	return func(beforeDurable func() error) (storage.Backend, error) {
		base, err := open(beforeDurable)
		if err != nil {
			return nil, err
		}
		b, err := layered.New(base)
		if err != nil {
			return nil, errors.Join(err, base.Close())
		}
		return b, nil
	}
}

// preview applies the Raft logs to an in-memory state. It rejects damaged data.
func (s *survivor) preview(ctx context.Context) error {
	if err := cluster.CheckStored(ctx, s.state, s.log.Check, s.logger); err != nil {
		return err
	}
	if err := s.log.Preview(); err != nil {
		return err
	}
	if known := s.state.Catalog().Groups(); known < s.log.Groups() {
		return fmt.Errorf("the node's catalog has only %d of the %d Raft groups", known, s.log.Groups())
	}
	return nil
}

// checkAlone returns an error if any other node of the cluster responds.
func (s *survivor) checkAlone(ctx context.Context) error {
	running, err := s.runningPeers(ctx)
	if err != nil || len(running) == 0 {
		return err
	}
	return fmt.Errorf("other nodes of the cluster are running: %v; if they are a majority with node %d, start it instead; otherwise stop them first",
		running, s.id.Node)
}

// runningPeers returns the other nodes of the cluster that respond.
func (s *survivor) runningPeers(ctx context.Context) (nodes []log.NodeID, err error) {
	o := peer.Options{Self: s.id.Target, Book: peer.NewBook(), Features: s.features, Logger: s.logger}
	for node, address := range s.config.Cluster.Members() {
		o.Book.Set(datadir.TargetOf(log.NodeID(node)), address)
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
	if o.Listener, err = new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0"); err != nil { // required by Net, never dialed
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
