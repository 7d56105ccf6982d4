package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/readiness"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/sequence"
)

// LogOf returns the Log for l.
func LogOf(l *log.Log) Log {
	return struct {
		*log.Log
		*log.Membership
	}{l, l.Membership()}
}

// Log is what the cluster needs of the log and its membership.
type Log interface {
	Members(ctx context.Context) (log.Members, error)
	AddMember(ctx context.Context, of log.Members, r log.ReplicaID) error
	Promote(ctx context.Context, of log.Members, r log.ReplicaID) error
	RemoveMember(ctx context.Context, of log.Members, r log.ReplicaID) error
	Neglected() time.Duration
	MarkLeaving()
	MarkDiverged(reason string)
	Leaving() <-chan struct{}
	TransferLeader(ctx context.Context, group log.GroupID, r log.ReplicaID) error
	HandOver(ctx context.Context, group log.GroupID, r log.ReplicaID, probes int) error
	Resign(ctx context.Context) error
	Prefer(preferred func(log.NodeID) bool)
	Barrier(ctx context.Context) (log.Position, error)
	BarrierOf(ctx context.Context, s log.GroupSet) (log.Position, error)
	GroupOf(p log.Partition) log.GroupID
	Check(ctx context.Context, p log.Partition) error
	CheckRaftLog(ctx context.Context) error
	PrepareRemoval(ctx context.Context) error
	Leader() log.Leader
	LeaderOf(g log.GroupID) log.Leader
	Leaders() []log.Leader
	Leads() bool
	DiskFull() bool
	IsShort() bool
	Position() log.Position
	Placement() *log.Placement
	End(p log.Partition) log.Offset
	WaitEnd(ctx context.Context, p log.Partition, end log.Offset) error
}

// Tables is what the cluster needs of the state: *materializer.Materializer.
type Tables interface {
	Catalog() *catalog.Catalog
	View() (*materializer.View, error)
	CheckStore(ctx context.Context) error
}

// Writer applies batches: *materializer.Writer.
type Writer interface {
	Write(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error)
}

// Options configures a Cluster.
type Options struct {
	Dir       string         // required: the data directory, which has the identity
	FS        vfs.FS         // of Dir, default the operating system's
	Identity  log.Identity   // required: what Find returned
	Log       Log            // required
	State     Tables         // required
	Writer    Writer         // required
	Features  *feature.State // required
	Net       *peer.Net      // nil: the node is alone
	Contacts  *Contacts      // required with Net: that of Find
	Book      *peer.Book     // required
	Store     objstore.Store // required: this node's data files
	BackingUp func() bool    // whether this node is making a backup; may be nil
	Disputed  func() bool    // whether this node has found that the voters disagree; may be nil
	Lost      func(string)   // is told the paths of missing and damaged data files; may be nil
	Clock     clock.Clock    // default the machine's
	Logger    *slog.Logger   // default discards
	Version   string         // of the program
	Rack      string         // cluster.rack
	Replicas  int            // cluster.replicas

	Needs func() map[log.GroupID]log.GroupSet // see placement.Options; may be nil
	// FullPeers is kept true while no majority can be reached without a node whose disk is nearly
	// full: log.Options.PeersFull. Required with Net.
	FullPeers *atomic.Bool
	// ShortPeers is the same for log.Options.PeersShort.
	ShortPeers *atomic.Bool
	NotReady   *readiness.Reasons // receives the reasons why /ready must fail; may be nil

	Raft, HTTP, Kafka string // addresses that others reach this node at, "" for none
}

// Cluster is a node's part of the cluster: it answers the other nodes and asks them. Safe for
// concurrent use.
type Cluster struct {
	o      Options
	id     atomic.Pointer[string]
	caller caller
	files  *Files
	locks  atomic.Pointer[lock.Manager]

	sequences atomic.Pointer[sequence.Service]
	jobs      atomic.Pointer[Jobs] // nil until the flusher runs
	learning  atomic.Bool          // this replica does not vote yet
	fullVoter atomic.Bool          // see AnyDiskFull
	stop      context.CancelFunc
	owned     sync.WaitGroup

	answered atomic.Pointer[map[log.NodeID]State] // who did at the last look, nil before the first
	fit      atomic.Pointer[[]log.NodeID]         // see fitNodes; nil before the first look
	members  atomic.Pointer[log.Members]          // see noteMembers
	left     atomic.Pointer[wire.ClusterStatus]   // the others' status after this node has removed itself
	// closed when the others say that this replica is no member any more
	removed chan struct{}

	founded  bool       // at the start, the cluster had no ID yet
	rebuilt  bool       // at the start, the data directory had a replica that had diverged
	renewing sync.Mutex // held while another node's diverged replica is replaced
}

// Open registers the node and starts to answer the others. A replica that does not vote first waits
// until it has all data files; it is then made a voter, unless it is a read replica.
func Open(ctx context.Context, o Options) (*Cluster, error) {
	o.FS = cmp.Or(o.FS, vfs.Default)
	o.Clock = cmp.Or[clock.Clock](o.Clock, clock.System{})
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	c := &Cluster{o: o, removed: make(chan struct{}), founded: o.Identity.Cluster == "", rebuilt: describeCopies(o.Dir) != ""}
	c.files = newFiles(c, o.Store)
	c.learning.Store(o.Net != nil && !o.Identity.Voter)
	if err := c.identify(ctx); err != nil {
		return nil, err
	}
	life, stop := context.WithCancel(context.Background())
	c.stop = stop
	if err := c.start(ctx, life); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// start registers the node, and starts what runs until life ends.
func (c *Cluster) start(ctx, life context.Context) error {
	if c.o.Net != nil {
		c.caller = newCaller(c.o.Net)
		c.caller.cluster = c.ID()
		if err := c.files.open(ctx); err != nil {
			return err
		}
	}
	err := c.register(ctx)
	if err != nil && problem.As(err) == nil {
		return err
	}
	if err != nil { // a full disk, say: it takes no writes and serves all the same
		c.o.Logger.Warn("this node is not registered yet, trying again", "error", err)
		c.owned.Go(func() { c.registerLater(life) })
	}
	c.owned.Go(func() { c.follow(life) })
	if c.o.Net != nil {
		c.o.Contacts.started()
		c.o.Log.Prefer(c.prefers)
		c.owned.Go(func() { c.files.tidy(life) })
		c.owned.Go(func() { c.files.removeUnused(life) })
		c.owned.Go(func() { c.files.repair(life) })
		c.owned.Go(func() { c.watch(life) })
		c.owned.Go(func() { c.reportForeign(life) })
		c.owned.Go(func() { c.Groups().manager().Run(life) })
		if id := c.o.Identity; c.founded && c.o.Replicas > 0 && len(id.Members) > c.o.Replicas && id.InitialGroups() > 1 {
			c.owned.Go(func() { c.Groups().placeInitial(life) })
		}
		c.o.Log.Placement().Handle(callCheckFiles, c.checker().serveCheckFiles)
		c.o.Net.Handle(c.handler())
		if !c.o.Identity.Voter {
			c.startPromotion(ctx, life)
		}
	}
	c.raiser().startRaising(ctx, life)
	return nil
}

// ID returns the id of the cluster, which is the same on every node and for ever.
func (c *Cluster) ID() string { return *c.id.Load() }

// Origin returns the id of the cluster that the tables were made in: another one than ID after a
// restore.
func (c *Cluster) Origin() (string, error) {
	origin, err := c.property(catalog.OriginProperty)
	if err != nil || origin != "" {
		return origin, err
	}
	return c.ID(), nil
}

// Lineage returns an ID that a cluster shares with those that replace it, but not with its copies.
func (c *Cluster) Lineage() (string, error) {
	copied, err := c.property(catalog.CopyProperty)
	if err != nil || copied != "" {
		return copied, err
	}
	return c.Origin()
}

// Files returns the Files of this node.
func (c *Cluster) Files() *Files { return c.files }

// Close ends what Open started. It is idempotent.
func (c *Cluster) Close() error {
	c.stop()
	c.owned.Wait()
	if c.caller.client != nil {
		c.caller.close()
	}
	return nil
}

// identify learns the id of the cluster, or gives it one, and remembers it.
func (c *Cluster) identify(ctx context.Context) error {
	id, err := c.property(catalog.ClusterProperty)
	if err != nil {
		return err
	}
	if id == "" {
		if id, err = c.name(ctx); err != nil {
			return err
		}
	}
	if c.o.Identity.Cluster != "" && c.o.Identity.Cluster != id {
		return fmt.Errorf("the data in %s belong to cluster %s, the log to cluster %s", c.o.Dir, c.o.Identity.Cluster, id)
	}
	c.id.Store(&id)
	if c.o.Net != nil {
		c.o.Net.SetCluster(id)
	}
	if c.o.Identity.Cluster == id {
		return nil
	}
	c.o.Identity.Cluster = id
	if c.o.Net != nil {
		c.o.Contacts.announce(stateOf(c.o.Identity)) // it is not founding any more
	}
	return datadir.UpdateIdentity(c.o.FS, c.o.Dir, c.o.Identity, func(stored *log.Identity) { stored.Cluster = id })
}

// name proposes an id. Of several nodes that do the first wins.
func (c *Cluster) name(ctx context.Context) (string, error) {
	m, err := c.table(catalog.SystemCluster).RowMutation(mutation.Insert,
		[]datum.Value{datum.TextOf(catalog.ClusterProperty), datum.TextOf(uuid.NewString())})
	if err == nil {
		m.Miss = mutation.Skip
		err = c.raiser().writeWithFirstVersion(ctx, m)
	}
	if err != nil {
		return "", fmt.Errorf("name the cluster: %w", err)
	}
	return c.property(catalog.ClusterProperty)
}

// property returns a value of system.cluster, "" if it is not set.
func (c *Cluster) property(name string) (value string, err error) {
	v, err := c.o.State.View()
	if err != nil {
		return "", fmt.Errorf("open view: %w", err)
	}
	defer func() { err = errors.Join(err, v.Close()) }()
	key, err := row.EncodeKey(nil, []datum.Value{datum.TextOf(name)})
	if err != nil {
		return "", err
	}
	row, err := v.Row(v.Catalog().TableByID(catalog.SystemCluster), 0, key)
	if problem.Is(err, problem.KeyNotFound) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read system.cluster: %w", err)
	}
	return row.Row.Column(1).Str(), nil
}
