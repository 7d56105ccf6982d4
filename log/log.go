package log

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/lni/dragonboat/v4/config"
	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/readiness"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/descriptors"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/metrics"
	"kalamlog.dev/kalam/log/internal/replica"
	"kalamlog.dev/kalam/log/internal/segment"
	"kalamlog.dev/kalam/log/internal/space"
	"kalamlog.dev/kalam/log/internal/transfer"
	"kalamlog.dev/kalam/log/raftstore"
)

// Options configures a Log. The zero value of a field means its default.
type Options struct {
	Dir string // required: the data directory
	// for everything but the Raft log; default the operating system's
	FS         vfs.FS
	Clock      clock.Clock           // default the machine's
	Logger     *slog.Logger          // default slog.Default()
	Registerer prometheus.Registerer // gets the metrics kalam_log_*; nil: none
	NotReady   *readiness.Reasons    // receives what the log waits for; may be nil
	Admission  *admission.Monitor    // receives the waits of writers; may be nil

	// Fold is the state of the first group. It is required. Open opens it and Close closes it.
	Fold Fold
	// Others are the Folds of groups 2, 3 and so on. A GrowingFold adds to them.
	Others []Fold

	Identity Identity // default: node 1 of a cluster of one
	Network  Network  // to the other nodes; nil: there are none

	// OpenRaft opens the Raft logs. Default: dragonboat's, below Dir. Only a simulation sets it.
	OpenRaft func(raftstore.Options, *slog.Logger) (RaftStore, error)

	// Offline opens what the last checkpoint covers for reading: Raft does not run, and nothing can
	// be proposed.
	Offline bool
	// RTT is dragonboat's tick, at which it wakes a thread for each group. Default 40 ms without a
	// network, 100 ms with one.
	RTT time.Duration

	SegmentBytes  int64 // size at which a segment is sealed, default 64 MiB
	OpenFiles     int   // segment files that each group keeps open when idle, default 256
	MaxEntryBytes int   // how much one Raft entry takes of waiting batches, default 1 MiB
	MaxBatchBytes int   // size above which a batch is refused, default 16 MiB
	Senders       int   // Raft entries in flight, default 8

	// ProposeTimeout is the time after which the outcome of an entry counts as unknown if nothing
	// is applied any more. Default 10 s, and 1 s more for each MiB.
	ProposeTimeout time.Duration

	// A checkpoint is made after so many entries, changes or bytes of entries, or when the last
	// entries have waited for so long. Default 100,000, 200,000, 128 MiB and 5 s. A packed batch is
	// one change.
	CheckpointEntries  uint64
	CheckpointChanges  uint64
	CheckpointBytes    int64
	CheckpointInterval time.Duration

	// KeepBytes, if positive, makes the Raft logs keep their entries for Log.Entries, also across
	// restarts, until Log.KeepFrom releases them or they exceed Log.KeepLimit.
	KeepBytes int64

	// MinFreeBytes is the free disk space below which writes are refused. Default 256 MiB.
	MinFreeBytes uint64
	// PeersFull reports that a write would wait for nodes whose disks are full: writes are then
	// refused as on a full disk of this node's own. It is asked before each write. Default: no
	// peer's disk is full.
	PeersFull func() bool

	// Reserved returns the bytes above MinFreeBytes that are kept for the batches with
	// ProposeOptions.UsesReserved. It must not block. Default: none.
	Reserved func() int64
	// PeersShort reports that no majority has that space. It must not block. Default: never.
	PeersShort func() bool
	// StoredBytes returns how much disk space the state of a group takes. A node that is sent a
	// replica checks first that it has room for as much as the leader. Default 0.
	StoredBytes func(GroupID) int64
	// DataFiles count in that check too. Default: there are none.
	DataFiles DataFiles
	// Compacted reports whether Rewrite is used on a partition. Default: on none.
	Compacted func(Partition) bool
}

func (o *Options) setDefaults() {
	o.FS = cmp.Or(o.FS, vfs.Default)
	o.Clock = cmp.Or[clock.Clock](o.Clock, clock.System{})
	o.Logger = cmp.Or(o.Logger, slog.Default())
	if o.Identity.Node == 0 {
		o.Identity = datadir.FirstIdentity(1, 1)
		if len(o.Others) > 0 {
			o.Identity.Groups = len(o.Others) + 1
		}
	}
	if o.Network == nil {
		o.RTT = cmp.Or(o.RTT, 40*time.Millisecond)
	}
	o.RTT = cmp.Or(o.RTT, 100*time.Millisecond)
	o.SegmentBytes = cmp.Or(o.SegmentBytes, 64<<20)
	o.OpenFiles = cmp.Or(o.OpenFiles, 256)
	o.MaxEntryBytes = cmp.Or(o.MaxEntryBytes, 1<<20)
	o.MaxBatchBytes = cmp.Or(o.MaxBatchBytes, 16<<20)
	o.Senders = cmp.Or(o.Senders, 8)
	o.ProposeTimeout = cmp.Or(o.ProposeTimeout, 10*time.Second)
	o.CheckpointEntries = cmp.Or(o.CheckpointEntries, 100_000)
	o.CheckpointChanges = cmp.Or(o.CheckpointChanges, 200_000)
	o.CheckpointBytes = cmp.Or(o.CheckpointBytes, 128<<20)
	o.CheckpointInterval = cmp.Or(o.CheckpointInterval, 5*time.Second)
	o.MinFreeBytes = cmp.Or(o.MinFreeBytes, 256<<20)
	if o.OpenRaft == nil {
		o.OpenRaft = openDragonboatStore
	}
	if o.Compacted == nil {
		o.Compacted = func(Partition) bool { return false }
	}
	if o.StoredBytes == nil {
		o.StoredBytes = func(GroupID) int64 { return 0 }
	}
}

// prepare sets the defaults and validates the result.
func (o *Options) prepare() error {
	o.setDefaults()
	var errs []error
	check := func(ok bool, message string) {
		if !ok {
			errs = append(errs, errors.New("log: "+message))
		}
	}
	check(o.Dir != "", "Options.Dir is required")
	check(o.Fold != nil, "Options.Fold is required")
	check(len(o.Others)+1 == o.Identity.GroupCount(), fmt.Sprintf("the data are of %d Raft groups, not of %d", o.Identity.GroupCount(), len(o.Others)+1))
	check(o.SegmentBytes > 0 && o.MaxEntryBytes > 0 && o.MaxBatchBytes > 0, "sizes must be positive")
	check(o.MaxBatchBytes <= 1<<30, "Options.MaxBatchBytes must be at most 1 GiB")
	check(o.OpenFiles > 0 && o.Senders > 0, "Options.OpenFiles and Senders must be positive")
	check(o.RTT >= time.Millisecond, "Options.RTT must be at least a millisecond")
	check(o.Offline || o.Network != nil || len(o.Identity.Members) == 1, "the replica has peers: Options.Network is required")
	return errors.Join(append(errs, o.Identity.Check())...)
}

// Network makes the transport between the hosts of a cluster: *peer.Net.
type Network interface {
	Transport(valid func(target string) bool) config.TransportFactory
	// Client returns a client for requests to http://TARGET/, which the handlers of Route answer.
	Client() *http.Client
	Route(path string, h http.Handler)
}

// Log is one node's share of the Raft groups. Safe for concurrent use.
type Log struct {
	options       Options
	lock          io.Closer
	growth        growth
	initialGroups int // with which the cluster was created
	host          Host
	raftStore     RaftStore // has the logs of host
	failure       *replica.Failure
	metrics       *metrics.Metrics
	maintenance   *maintenance
	space         *space.Space
	transfers     *transfer.Status
	lease         lease
	onIsolated    isolationHooks
	opened        atomic.Bool // Open has returned
	unwatch       func()      // stops the monitor; nil if it does not run

	closing sync.Once
	closed  error

	inbox      inbox
	membership Membership
	placement  Placement
}

// Receipt answers a proposal.
type Receipt struct {
	Position Position // a reader that has applied this sees the write
	Result   []byte   // what Step.Apply returned; nil if it was empty
}

// Propose is ProposeTo the first group.
func (l *Log) Propose(ctx context.Context, batch []byte) (Receipt, error) {
	return l.ProposeTo(ctx, firstGroup, batch, ProposeOptions{})
}

// ProposeTo commits batch to a group and returns when it is applied here. On return the batch
// survives the loss of any minority of nodes. Many callers share an entry and a sync. ProposeTo
// does not retain batch.
//
// If this node does not serve the group, another one proposes the batch and applies it.
//
// A client's batch first waits until the group's admission.Window admits it. From then on, the
// deadline of ctx ends the wait only if the group has stopped applying entries.
//
// A *problem.Error Timeout means that the outcome is unknown. BodyTooLarge, DiskFull, Overloaded,
// Cancelled and ShuttingDown mean that nothing was written.
func (l *Log) ProposeTo(ctx context.Context, id GroupID, batch []byte, o ProposeOptions) (Receipt, error) {
	if !l.placement.serves(id) {
		return l.placement.proposeElsewhere(ctx, id, batch, o)
	}
	return proposeHere(ctx, l.groups()[id-1], batch, o)
}

func proposeHere(ctx context.Context, g *group, batch []byte, o ProposeOptions) (Receipt, error) {
	l := g.log
	l.metrics.Proposals.Inc()
	ticket, err := l.admit(ctx, g, len(batch), o)
	if err != nil {
		l.metrics.Refused.Inc()
		return Receipt{}, err
	}
	defer l.space.Done(len(batch))
	r, err := g.proposer.propose(ctx, batch, o)
	ticket.Done(err == nil)
	if err != nil {
		l.metrics.Refused.Inc()
	}
	if problem.Is(err, problem.ShuttingDown) && g.retired.Load() {
		err = g.store.Err()
	}
	return r, err
}

// ProposeAll does what ProposeTo does with each of the batches, in their order, but waits for all of
// them at once. One that is refused does not keep the others from being applied.
func (l *Log) ProposeAll(ctx context.Context, id GroupID, batches [][]byte, o ProposeOptions) []Answer {
	l.metrics.Proposals.Add(float64(len(batches)))
	size := 0
	for _, batch := range batches {
		size += len(batch)
	}
	g := l.groups()[id-1]
	ticket, err := l.admit(ctx, g, size, o)
	if err != nil {
		l.metrics.Refused.Add(float64(len(batches)))
		return slices.Repeat([]Answer{{Err: err}}, len(batches))
	}
	defer l.space.Done(size)
	answers, applied := g.proposer.proposeAll(ctx, batches, o), false
	for _, a := range answers {
		if a.Err != nil {
			l.metrics.Refused.Inc()
		}
		applied = applied || a.Err == nil
	}
	ticket.Done(applied)
	return answers
}

// admit waits for the turn of a write, and refuses it if this node cannot take it. Unless it fails,
// the caller calls Ticket.Done and Space.Done afterwards.
func (l *Log) admit(ctx context.Context, g *group, size int, o ProposeOptions) (ticket admission.Ticket, err error) {
	if l.options.Offline {
		return ticket, problem.New(problem.Unsupported, "the log is open for reading alone")
	}
	if err := l.placement.Require(GroupSet(0).With(g.id)); err != nil {
		return ticket, err
	}
	if !o.UsesReserved { // otherwise it continues a commit, which cannot be refused any more
		if ticket, err = g.window.Enter(ctx, size+o.Work); err != nil {
			return ticket, err
		}
	}
	if err = l.admitToDisk(size, o); err != nil {
		ticket.Done(false)
	}
	return ticket, err
}

func (l *Log) admitToDisk(size int, o ProposeOptions) error {
	if err := l.space.Admit(size, o.FreesSpace); err != nil || o.FreesSpace || o.UsesReserved {
		return err
	}
	err := l.checkReserved()
	if err != nil {
		l.space.Withdraw(size)
	}
	return err
}

// DiskFull reports whether this node refuses writes because its disk is nearly full. The other nodes
// go on, unless they need this one for a majority: see Options.PeersFull.
func (l *Log) DiskFull() bool { return l.space.Full() }

// Room returns a *problem.Error DiskFull if this disk, or those of too many peers, are too full for
// writes that can wait, such as data files, else nil.
func (l *Log) Room() error { return cmp.Or(l.space.Check(), l.checkReserved()) }

// HasRoom reports whether this node can write the given number of bytes before its disk counts as full.
func (l *Log) HasRoom(bytes int64) bool { return l.space.HasRoom(bytes) }

// LacksSpace reports whether writes are refused for lack of space, even if only the larger ones.
func (l *Log) LacksSpace() bool { return l.space.Scarce() }

// Spare returns how many bytes may be written in order to free more, even on a full disk. That
// leaves room for batches with ProposeOptions.FreesSpace.
func (l *Log) Spare() int64 { return l.space.Spare() }

// Failed returns a channel that is closed when storage has failed in a way after which nothing more
// is acknowledged. The process should end then; Err says why.
func (l *Log) Failed() <-chan struct{} { return l.failure.Done() }

// Err returns why Failed is closed, or nil.
func (l *Log) Err() error { return l.failure.Err() }

// fileLimits divides the descriptors that segments may take among the groups.
func fileLimits(l *Log) segment.FileLimits {
	most := max(descriptors.OfProcess().Segments()/l.growth.identity().GroupCount(), 4)
	return segment.FileLimits{Idle: min(l.options.OpenFiles, most/2), Max: most}
}
