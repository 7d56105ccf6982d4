package simulation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/cluster"
	"kalamlog.dev/kalam/cluster/backup"
	"kalamlog.dev/kalam/cluster/compare"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/simraft"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/filestore"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/define/undo"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/subscribe"
)

// spillRows is the number of rows above which a transaction is a large one.
const spillRows = 16

// process is a server without its protocols. It opens the same components as package server.
type process struct {
	node     *node
	layout   layout
	logger   *slog.Logger
	disk     *disk
	dir      string // the data directory on disk
	endpoint *endpoint
	raft     *simraft.Process

	life    context.Context
	stop    context.CancelFunc
	crashed atomic.Bool
	clients sync.WaitGroup
	closers []func() error

	identity log.Identity
	features *feature.State
	book     *peer.Book
	net      *peer.Net // nil on a solo node
	contacts *cluster.Contacts
	state    *materializer.Materializer
	log      *log.Log
	writer   *materializer.Writer
	cluster  *cluster.Cluster
	local    *objstore.Dir
	store    *filestore.Store
	archive  *archive.Archive
	engine   *query.Engine
	registry *subscribe.Registry
	comparer *compare.Comparer
	backups  *backup.Server
}

// dataDir returns a node's directory on its disk. The real disk has nothing at this path.
func (r *round) dataDir() string { return filepath.Join(r.dir, "data") }

func newProcess(ctx context.Context, n *node) *process {
	r := n.round
	p := &process{
		node: n, layout: r.layout, logger: r.logger.With("at", n.id), disk: n.disk, dir: r.dataDir(),
		endpoint: r.network.listen(n.id), raft: r.raft.NewProcess(), book: peer.NewBook(),
	}
	p.life, p.stop = context.WithCancel(ctx)
	return p
}

func (p *process) open() error {
	steps := []func() error{
		p.openPeers, p.openLog, p.followDrops, p.openCluster, p.openStore, p.openEngine, p.openFlusher, p.openSubscriptions,
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (p *process) onClose(f func() error) { p.closers = append(p.closers, f) }

func (p *process) close() (err error) {
	p.stop()
	if p.registry != nil && !p.crashed.Load() && p.node.round.life.Err() == nil {
		_ = p.log.Membership().Resign(context.Background()) // a server stops regardless
	}
	p.clients.Wait()
	for _, f := range slices.Backward(p.closers) {
		err = errors.Join(err, f())
	}
	return errors.Join(err, p.endpoint.Close())
}

func (p *process) openPeers() (err error) {
	if err := durable.MkdirAll(p.disk, p.dir, 0o700); err != nil {
		return err
	}
	if p.features, err = datadir.OpenFeatures(p.disk, p.dir, feature.None); err != nil {
		return err
	}
	id := p.node.id
	find := cluster.FindOptions{
		Dir: p.dir, FS: p.disk, Node: id, Groups: p.layout.groups, Book: p.book, Logger: p.logger,
		Peers: map[log.NodeID]string{}, ReadReplica: p.node.role == readReplica,
	}
	if p.node.role != founder {
		find.Join = addressOf(id)
	}
	if !p.layout.solo {
		for other := range log.NodeID(p.layout.voters) {
			find.Peers[other+1] = addressOf(other + 1)
			p.book.Set(datadir.TargetOf(other+1), addressOf(other+1))
		}
		p.net, err = peer.Open(peer.Options{
			Listener: p.endpoint, Dial: p.endpoint.dial, Self: datadir.TargetOf(id), Book: p.book, Features: p.features, Logger: p.logger,
		})
		if err != nil {
			return err
		}
		p.contacts = cluster.NewContacts(p.net, p.book, addressOf(id), p.logger)
		p.onClose(func() error {
			p.contacts.Close()
			return p.net.Close()
		})
		find.Net, find.Contacts = p.net, p.contacts
	}
	p.identity, err = cluster.Find(p.life, find)
	return err
}

// stateOptions returns the options of a state in a data directory.
func stateOptions(fs vfs.FS, dir string, initial, groups int) materializer.Options {
	open := func(id log.GroupID, _ int) materializer.Opener {
		return func(beforeDurable func() error) (storage.Backend, error) {
			state := filepath.Join(datadir.GroupDir(fs, dir, id), "state")
			if err := durable.MkdirAll(fs, state, 0o700); err != nil {
				return nil, err
			}
			return pebble.Open(pebble.Options{
				Dir: state, FS: fs, BeforeDurable: beforeDurable, CacheBytes: 4 << 20, MemtableBytes: 1 << 20,
			})
		}
	}
	o := materializer.Options{Backend: open(1, groups), Initial: initial, Added: open}
	for id := 2; id <= groups; id++ {
		o.Others = append(o.Others, open(log.GroupID(id), groups))
	}
	return o
}

func (p *process) openLog() (err error) {
	state := stateOptions(p.disk, p.dir, p.identity.InitialGroups(), p.identity.GroupCount())
	state.Logger, state.Features = p.logger, p.features
	state.BeforeLargeStep = func(ctx context.Context, _, _ int) {
		p.node.round.count("steps of large transactions", 1)
		clock.Sleep(ctx, 150*time.Millisecond) // so that faults and readers meet unfinished transactions
	}
	if p.state, err = materializer.New(state); err != nil {
		return err
	}
	o := log.Options{
		Dir: p.dir, FS: p.disk, Fold: p.state, Others: p.state.Others(), Identity: p.identity, OpenRaft: p.raft.Open,
		Logger: p.logger, SegmentBytes: p.layout.segmentBytes, CheckpointInterval: p.layout.checkpoint,
	}
	if p.net != nil {
		o.Network = p.raft.Network(p.net)
	}
	if p.log, err = log.Open(p.life, o); err != nil {
		return err
	}
	p.onClose(p.log.Close)
	p.writer = p.state.Writer(p.log)
	if p.net != nil {
		p.writer = p.writer.WithFences(policy.FenceOptions(p.state, p.log))
	}
	p.writer.ServePeers()
	ctx, cancel := context.WithTimeout(p.life, 2*time.Second)
	defer cancel()
	_ = p.writer.CopyDefinitions(ctx) // a server only warns
	return nil
}

func (p *process) followDrops() error {
	p.state.OnDrop(func(t log.TableID) {
		if err := p.log.Drop(t); err != nil {
			p.logger.Error("drop segments", "error", err)
		}
	})
	tables, err := p.log.Tables()
	for _, t := range tables {
		if !p.state.Exists(t) {
			err = errors.Join(err, p.log.Drop(t))
		}
	}
	return err
}

func (p *process) openCluster() (err error) {
	p.local = objstore.NewDir(p.disk, p.dir)
	o := cluster.Options{
		Dir: p.dir, FS: p.disk, Identity: p.identity, Log: cluster.LogOf(p.log), State: p.state, Writer: p.writer, Features: p.features,
		Net: p.net, Contacts: p.contacts, Book: p.book, Store: p.local, BackingUp: p.local.Held, Logger: p.logger,
		FullPeers: new(atomic.Bool), ShortPeers: new(atomic.Bool), Needs: policy.GroupNeeds(p.state.Catalog),
	}
	if p.net != nil {
		o.Raft = addressOf(p.node.id)
	}
	if p.cluster, err = cluster.Open(p.life, o); err != nil {
		return err
	}
	p.onClose(p.cluster.Close)
	p.comparer = compare.New(compare.Options{
		Dir: p.dir, Identity: p.identity, Features: p.features, Logger: p.logger,
		Log: p.log, State: p.state, Writer: p.writer, Net: p.net, Diverged: p.cluster.ReportDiverged,
	})
	p.onClose(p.comparer.Close)
	return nil
}

func (p *process) openStore() (err error) {
	p.store, err = filestore.Open(filestore.Options{
		State: p.state, Local: p.local, Cache: objstore.NewDir(p.disk, filepath.Join(p.dir, filestore.CacheFolder)),
		Cluster: p.cluster.ID(), Logger: p.logger,
		Deletion: &filestore.Deletion{
			Clock: clock.System{}, Leads: p.log.Leads, Placement: p.log.Placement(), HeldElsewhere: p.cluster.BackupElsewhere,
			Prepare: p.log.PrepareRemoval, Write: p.writer.Write,
		},
	})
	if err != nil {
		return err
	}
	p.onClose(p.store.Close)
	ensure := p.cluster.Files().Ensure
	p.archive = archive.New(archive.Options{Log: p.log, State: p.state, Store: p.store, Ensure: ensure, Remote: p.store})
	p.state.UseFiles(p.archive)
	p.backups = backup.NewServer(backup.Options{
		Log: p.log, State: p.state, Store: p.store, Ensure: ensure, Net: p.net, Logger: p.logger, Cluster: p.cluster.ID(), Node: p.node.id,
	})
	p.onClose(p.backups.Close)
	return nil
}

func (p *process) openEngine() error {
	dir, err := os.MkdirTemp(p.node.round.dir, "engine")
	if err != nil {
		return err
	}
	p.engine, err = query.New(query.Options{
		Log: p.log, Materializer: p.state, Writer: p.writer, IDs: drafting.NewIDs(uint64(p.node.id)), Logger: p.logger,
		DataDir: dir, Remote: p.store, Undo: undo.Options{Archive: p.archive},
		EnsureFiles: func(ctx context.Context, files []manifest.File) error { return p.export(ctx, files, dir) },
		LockPeers:   p.cluster.LockPeers(p.state.Locks()), SequencePeers: p.cluster.SequencePeers(), SQLPeers: cluster.SQLPeers(p.cluster),
		SpillRows: spillRows, SmallTable: p.layout.smallTable, PlaceBySchema: !p.layout.spreadTables,
		Threads: 1, // DuckDB's own threads would call back from outside the bubble
	})
	if err != nil {
		return err
	}
	p.onClose(p.engine.Close)
	return nil
}

// export copies data files to the real disk, where DuckDB can read them.
func (p *process) export(ctx context.Context, files []manifest.File, dir string) error {
	if err := p.cluster.Files().Ensure(ctx, files); err != nil {
		return err
	}
	for _, f := range files {
		to := filepath.Join(dir, f.Path)
		if _, err := os.Stat(to); err == nil {
			continue
		}
		data, err := p.disk.UnsafeGetFileDataBuffer(filepath.Join(p.dir, f.Path))
		if err != nil {
			return err
		}
		temporary := fmt.Sprintf("%s.%p", to, &data)
		err = errors.Join(os.MkdirAll(filepath.Dir(to), 0o700), os.WriteFile(temporary, data, 0o600), os.Rename(temporary, to))
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *process) openSubscriptions() error {
	origin, err := p.cluster.Origin()
	if err != nil {
		return err
	}
	p.registry = subscribe.New(subscribe.Options{
		Log: p.log, Materializer: p.state, Writer: p.writer, Archive: p.archive, Logger: p.logger,
		Select: p.engine.Select, Evaluate: p.engine.Evaluate, Agree: p.engine.Agree, Node: uint64(p.node.id), Cluster: p.cluster.ID(), Origin: origin,
		BufferBytes: p.layout.bufferBytes, Progress: time.Second,
	})
	p.onClose(p.registry.Close)
	p.engine.AcceptForwarded()
	return nil
}
