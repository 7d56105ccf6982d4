package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/cluster"
	"kalamlog.dev/kalam/cluster/timekeeper"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/query/policy"
)

// core holds the log and the state derived from it. Both the server and the offline tools open it.
type core struct {
	materializer *materializer.Materializer
	log          *log.Log
	writer       *materializer.Writer
}

func (s *Server) openCore(ctx context.Context) (err error) {
	s.peers.hooks, s.peers.admission = s.hooks, s.admission
	open := func(ctx context.Context) (err error) {
		s.core, err = openCore(ctx, s.config, s.peers, s.clock, s.logger, s.metrics)
		return err
	}
	err = s.peers.whileProbing(ctx, func(ctx context.Context) error {
		if s.peers.identity.Diverged != "" {
			return s.peers.contacts.WhileReplaced(ctx, s.config.Server.Data, s.peers.identity, open)
		}
		return s.peers.contacts.WhileMember(ctx, open)
	})
	if errors.Is(err, log.ErrRemoved) {
		err = errRemoved
	}
	if err != nil {
		return errors.Join(err, s.timekeeper.Close())
	}
	s.core.writer = s.core.writer.WithThrottle(s.admission, s.filesDebt)
	s.stores.add(s.core.close)
	s.stores.add(s.timekeeper.Close)
	s.audit = audit.New(audit.Options{
		Materializer: s.core.materializer, Writer: s.core.writer, Clock: s.clock, Logger: s.logger.With("part", "audit"),
		Node: uint64(s.config.Cluster.NodeID),
	})
	s.stores.add(s.audit.Close)
	return nil
}

// openCore opens the data directory named in settings and locks it against other processes. On
// return, every acknowledged write has been applied. If a cluster node is opened without its peers,
// only the writes up to its last checkpoint are applied.
func openCore(ctx context.Context, settings config.Config, p *peers, now clock.Clock, logger *slog.Logger, r prometheus.Registerer) (*core, error) {
	state := stateOptions(settings, p.identity.Replica, p.identity.InitialGroups(), p.identity.GroupCount(), logger)
	state.Clock, state.Registerer, state.Features = now, r, p.features
	state.BeforeLargeStep, state.BeforeCommit = p.hooks.BeforeLargeStep, p.hooks.BeforeCommit
	m, err := materializer.New(state)
	if err != nil {
		return nil, err
	}
	o := log.Options{
		Dir:          settings.Server.Data,
		Fold:         m,
		Others:       m.Others(),
		Clock:        now,
		Logger:       logger.With("part", "log"),
		Registerer:   r,
		NotReady:     p.notReady,
		Identity:     p.identity,
		SegmentBytes: int64(settings.Storage.SegmentBytes),
		MinFreeBytes: uint64(settings.Limits.MinFree),
		Reserved:     func() int64 { return m.UnfinishedLarge().Reserved() },
		StoredBytes:  storedBytes(settings.Server.Data),
		DataFiles:    newDataFiles(settings.Server.Data, m),
		Compacted:    compacted(m),
		Admission:    p.admission,
	}
	if settings.Archive.URL != "" {
		o.KeepBytes = int64(settings.Archive.MaxBacklog)
	}
	if p.net != nil {
		o.Network, o.PeersFull, o.PeersShort = p.net, p.full.Load, p.short.Load
		m.OnCatalogChange(recall(m, p, logger))
	}
	o.Offline = p.net == nil && (p.absent || len(p.identity.Members) != 1)
	l, err := log.Open(ctx, o)
	if err != nil {
		return nil, err
	}
	writer := m.Writer(l).WithIdempotencyLimits(mutation.IdempotencyLimits{Keys: settings.Limits.IdempotencyMax, Age: settings.Limits.IdempotencyAge})
	if p.net != nil {
		writer = writer.WithFences(policy.FenceOptions(m, l))
	}
	c := &core{materializer: m, log: l, writer: writer}
	if o.Offline {
		return c, nil
	}
	writer.ServePeers()
	if err := c.followDrops(logger); err != nil {
		return nil, errors.Join(err, c.close())
	}
	if p.checkClock != nil {
		if err := p.checkClock(ctx, l); err != nil {
			return nil, errors.Join(err, c.close())
		}
	}
	c.finishCopies(logger)
	return c, nil
}

// recall returns a function that adds the last known addresses of the other nodes to p. The
// materializer calls it as soon as the state is open.
func recall(m *materializer.Materializer, p *peers, logger *slog.Logger) func(*catalog.Catalog) {
	done := false
	return func(*catalog.Catalog) {
		if done {
			return
		}
		done = true
		if err := cluster.LoadAddresses(m, p.book); err != nil {
			logger.Warn("where the other nodes were cannot be read", "error", err)
		}
	}
}

// followDrops removes the segments of dropped tables. Segments left behind by a crash are removed
// before it returns. Those of other tables are removed when the table is dropped.
func (c *core) followDrops(logger *slog.Logger) error {
	c.materializer.OnDrop(func(t log.TableID) {
		if err := c.log.Drop(t); err != nil {
			logger.Error("segments of a dropped table stay until the next start", "error", err)
		}
	})
	tables, err := c.log.Tables()
	if err != nil {
		return err
	}
	for _, t := range tables {
		if !c.materializer.Exists(t) {
			err = errors.Join(err, c.log.Drop(t))
		}
	}
	return err
}

// copyTimeout limits the duration of finishCopies.
const copyTimeout = 2 * time.Second

// finishCopies updates each Raft group's copy of the catalog. The copies are out of date if a node
// stopped after changing the catalog but before changing the copies.
func (c *core) finishCopies(logger *slog.Logger) {
	ctx, cancel := context.WithTimeout(context.Background(), copyTimeout)
	defer cancel()
	if err := c.writer.CopyDefinitions(ctx); err != nil {
		logger.Warn("a Raft group has yet to learn of a change of the catalog, and will with the next one", "error", err)
	}
}

// close takes a checkpoint and closes the log and the state.
func (c *core) close() error {
	if err := c.log.Close(); err != nil {
		return fmt.Errorf("close log: %w", err)
	}
	return nil
}

// storedBytes returns the function for log.Options.StoredBytes. Its result is an estimate, in which
// unreadable files count as 0.
func storedBytes(data string) func(log.GroupID) int64 {
	return func(group log.GroupID) int64 {
		return folderBytes(filepath.Join(datadir.GroupDir(vfs.Default, data, group), stateFolder))
	}
}

// compacted returns the function for log.Options.Compacted.
func compacted(m *materializer.Materializer) func(log.Partition) bool {
	return func(p log.Partition) bool {
		t := m.Catalog().TableByID(p.Table)
		return t != nil && t.Topic != nil && t.Topic.Compacts() && p.ID >= log.FirstBatches
	}
}

// dataFiles implements log.DataFiles for the Parquet files.
type dataFiles struct {
	objstore.Store

	state *materializer.Materializer
}

func newDataFiles(data string, m *materializer.Materializer) dataFiles {
	return dataFiles{Store: objstore.NewDir(vfs.Default, data), state: m}
}

// Named implements log.DataFiles.
func (d dataFiles) Named(group log.GroupID) (map[string]int64, error) {
	v, err := d.state.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	if !v.Served().Has(group) {
		return nil, log.Elsewhere(log.GroupSet(0).With(group))
	}
	tables, err := manifest.ServedTables(v)
	if err != nil {
		return nil, err
	}
	named := map[string]int64{}
	for _, t := range tables {
		if v.Catalog().GroupOf(log.Partition{Table: t}) != group {
			continue
		}
		files, err := manifest.Objects(v, t)
		if err != nil {
			return nil, err
		}
		for i := range files {
			if manifest.StorageOf(v.Catalog(), files[i].Path) == nil {
				named[files[i].Path] = files[i].Bytes
			}
		}
	}
	return named, nil
}

// openClock replaces the server's clock with one that the timekeeper checks. The checks start once
// the log is open.
func (s *Server) openClock(context.Context) error {
	s.timekeeper = timekeeper.New(timekeeper.Options{
		System:     s.clock,
		Dir:        s.config.Server.Data,
		Node:       log.NodeID(s.config.Cluster.NodeID),
		Net:        s.peers.net,
		MaxJump:    s.config.Server.MaxClockJump,
		Confirmed:  s.config.Server.ConfirmDate,
		NotReady:   &s.notReady,
		Logger:     s.logger.With("part", "clock"),
		Registerer: s.metrics,
	})
	s.clock, s.peers.checkClock = s.timekeeper.Clock(), s.timekeeper.Start
	return nil
}
