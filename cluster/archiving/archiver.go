package archiving

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/cluster/backup"
	"kalamlog.dev/kalam/cluster/holders"
	"kalamlog.dev/kalam/internal/concurrent/leader"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/filestore"
	"kalamlog.dev/kalam/materializer/manifest"
)

// Options configures an Archiver. All fields but Net are required.
type Options struct {
	Archive  *Archive
	Log      *log.Log // opened with KeepBytes
	State    *materializer.Materializer
	Features *feature.State
	Backups  *backup.Server
	Net      *peer.Net                                    // nil: the node is alone
	Files    *filestore.Store                             // with DelayDeletions
	Ensure   func(context.Context, []manifest.File) error // fetches data files from other nodes
	Lost     func(path string)                            // requests the repair of a data file
	Held     func(created int64) bool                     // reports that the clock is too uncertain for expiry

	Dir                                 string        // the data directory
	Cluster, Lineage                    string        // see cluster.Cluster
	Interval, BackupInterval, Retention time.Duration // see config.Archive
	ShutdownTimeout                     time.Duration

	Clock  clock.Clock
	Logger *slog.Logger

	peers *holders.Peers
}

// heartbeat is how often an idle leader advances the time of the archive.
func (o *Options) heartbeat() time.Duration { return min(5*o.Interval, 5*time.Second) }

const warningInterval = time.Minute

// Archiver writes the archive while its node leads. On other nodes it follows the archive's progress, so
// that they keep what they would need to take over. Writes never wait for it.
type Archiver struct {
	o        Options
	cancel   context.CancelFunc
	owned    sync.WaitGroup
	failures atomic.Int64
	holes    atomic.Int64

	newest     atomic.Pointer[run]   // as far as this node knows
	restorable atomic.Pointer[point] // the end of the newest run that had a base backup
	failing    atomic.Bool
	purging    atomic.Int64 // the time of the last call of Purging

	// These fields belong to the goroutine that calls step.
	writer         writer
	listed, warned time.Time
	knownHoles     map[string]bool // by message

	saved []byte // the content of statusFile; belongs to keepStatus while that runs
}

// Start starts an Archiver. It does not wait for the store.
func Start(o Options) *Archiver {
	ctx, cancel := context.WithCancel(context.Background())
	a := &Archiver{o: o, cancel: cancel, knownHoles: map[string]bool{}}
	a.o.peers = holders.New(o.Log, o.Net)
	holders.Handle(a.o.peers, callEntries, a.o.serveEntries)
	holders.Handle(a.o.peers, callFile, a.o.serveFile)
	a.writer = writer{Options: &a.o, failed: a.report, foundHole: a.reportHole}
	started := point{Time: clock.Micros(o.Clock)}
	a.newest.Store(&run{To: started})
	a.restorable.Store(&started)
	a.loadStatus()
	a.saveStatus()
	a.owned.Go(func() { a.keepStatus(ctx) })
	a.owned.Go(func() { leader.Loop{Step: a.step, Interval: o.Interval, RetryInterval: o.heartbeat()}.Run(ctx) })
	a.owned.Go(func() { a.release(ctx) })
	return a
}

// Interrupt stops the background work. Call it before the backup server closes, which would wait for a
// stalled upload.
func (a *Archiver) Interrupt() { a.cancel() }

// Close stops the Archiver after a last attempt to archive all writes.
func (a *Archiver) Close() error {
	a.cancel()
	a.owned.Wait()
	if a.writer.shipper != nil && a.o.Log.Leads() && a.o.Log.Err() == nil {
		ctx, cancel := context.WithTimeout(context.Background(), a.o.ShutdownTimeout)
		defer cancel()
		if err := a.writer.step(ctx, 0); err != nil {
			a.o.Logger.Warn("the last writes are not archived yet", "error", err)
		} else {
			a.observe(a.writer.shipper.run)
		}
	}
	a.saveStatus()
	a.writer.reset()
	a.o.peers.Close()
	a.o.Archive.Close()
	return nil
}

func (a *Archiver) step(ctx context.Context) bool {
	work := a.follow
	if a.o.Log.Leads() {
		work = a.lead
	}
	err := work(ctx)
	if a.failing.Swap(err != nil) && err == nil {
		a.o.Logger.Info("the archive is available again")
	}
	if err != nil {
		a.report(err)
	}
	return err == nil
}

func (a *Archiver) lead(ctx context.Context) error {
	if err := a.writer.step(ctx, a.o.heartbeat()); err != nil {
		return err
	}
	a.observe(a.writer.shipper.run)
	return a.writer.schedule(ctx)
}

// follow reads the newest run, and looks for another one if it has stopped advancing.
func (a *Archiver) follow(ctx context.Context) error {
	a.writer.reset()
	if known := a.newest.Load(); known.ID != "" {
		var r run
		if err := a.o.Archive.readJSON(ctx, known.key(), &r); err == nil {
			a.observe(r)
		} else if !isDamaged(err) {
			return err
		}
		if a.age() < 2*a.o.heartbeat() || !clock.Elapsed(a.listed, a.o.Clock.Now(), a.o.heartbeat()) {
			return nil
		}
	}
	a.listed = a.o.Clock.Now()
	runs, err := a.o.Archive.runs(ctx, a.o.Cluster)
	if i := slices.IndexFunc(runs, func(r run) bool { return r.damage == nil && !r.Expired && a.o.followsReset(r) }); i >= 0 {
		a.observe(runs[i])
	}
	return err
}

func (a *Archiver) observe(r run) {
	a.newest.Store(&r)
	if r.BaseTime != 0 {
		a.restorable.Store(&r.To)
	}
}

// age returns the distance of the newest run's end from the present.
func (a *Archiver) age() time.Duration {
	return a.o.Clock.Now().Sub(time.UnixMicro(a.newest.Load().To.Time)).Abs()
}

func (a *Archiver) report(err error) {
	if errors.Is(err, context.Canceled) {
		return
	}
	a.failures.Add(1)
	if now := a.o.Clock.Now(); clock.Elapsed(a.warned, now, warningInterval) {
		a.warned = now
		a.o.Logger.Warn("archiving failed and will be retried", "error", err)
	}
}

// reportHole reports each missing object once.
func (a *Archiver) reportHole(hole error) {
	if !a.knownHoles[hole.Error()] {
		a.knownHoles[hole.Error()] = true
		a.holes.Add(1)
		a.o.Logger.Error(`the archive has a hole, so some moments cannot be restored: see "kalam backup list"`, "error", hole)
	}
}
