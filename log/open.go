package log

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/raftstore"
)

// Open opens the log in o.Dir or makes it. It returns when the group has a leader and every entry
// committed before is applied again. It refuses with a *CorruptionError what lost or changed bytes.
func Open(ctx context.Context, o Options) (*Log, error) {
	o.setDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	l := &Log{options: o}
	if err := l.open(ctx); err != nil {
		return nil, fmt.Errorf("open log in %s: %w", o.Dir, errors.Join(err, l.shut()))
	}
	return l, nil
}

func (l *Log) open(ctx context.Context) error {
	if err := refuseRestoring(l.options.Dir); err != nil {
		return err
	}
	if err := l.openStorage(); err != nil {
		return err
	}
	if l.options.Offline {
		return l.checkComplete()
	}
	if err := l.startRaft(); err != nil {
		return err
	}
	for _, g := range l.groups {
		if err := g.replica.removeReplaced(); err != nil {
			return err
		}
	}
	for _, g := range l.groups {
		g.sender = g.newProposer()
		g.sender.start(l.host.GetNoOPSession(uint64(g.id)))
	}
	defer l.endStart()
	l.reportStart()
	if l.options.Network != nil {
		l.unwatch = l.watchReadiness()
	}
	for _, g := range l.groups {
		if err := g.awaitLeader(ctx); err != nil {
			return err
		}
	}
	l.reportStart()
	if _, err := l.Barrier(ctx); err != nil {
		return cmp.Or(l.failure.err(), err)
	}
	if err := errors.Join(l.failure.err(), l.checkComplete()); err != nil {
		return err
	}
	for id, size := range l.raftStore.FinishStartup() {
		logged := &l.groups[id-1].replica.logged
		logged.clear()
		logged.add(size.Entries, 0, size.Bytes)
	}
	for _, g := range l.groups {
		g.replica.spooler.replayed(Index(g.store.applied.Load()))
	}
	l.maintenance = startMaintenance(l)
	return nil
}

// checkComplete returns an error while the state of a group lacks what a snapshot has yet to bring.
func (l *Log) checkComplete() error {
	var errs []error
	for _, g := range l.groups {
		errs = append(errs, g.replica.checkComplete())
	}
	return errors.Join(errs...)
}

func (g *group) newProposer() *proposer {
	l := g.log
	o := &l.options
	p := &proposer{
		host: l.host, group: g.id, clock: o.Clock, metrics: l.metrics, failure: l.failure, leader: &g.leader, barrier: g.barrier, applies: g.replica.applies,
		limits: proposerLimits{
			entry: o.MaxEntryBytes, batch: o.MaxBatchBytes, queue: o.QueueBytes, timeout: o.ProposeTimeout, senders: o.Senders,
			takeover: takeoverTicks * o.RTT,
		},
	}
	if !g.hasPeers() {
		p.spooler = g.replica.spooler
	}
	return p
}

// leaderWaitLogInterval is the interval at which awaitLeader logs that it is still waiting.
const leaderWaitLogInterval = 10 * time.Second

func (g *group) awaitLeader(ctx context.Context) error {
	tell := time.NewTicker(leaderWaitLogInterval)
	defer tell.Stop()
	for elected := g.leader.another(); g.leader.now().Replica == 0; {
		select {
		case <-elected:
			return nil
		case <-tell.C:
			if !g.log.isLeaving.Load() {
				g.log.options.Logger.Warn("waiting for a leader: a majority of the cluster's nodes must be up and reachable", "group", g.id)
			}
		case <-g.log.failure.done:
			return g.log.failure.err()
		case <-ctx.Done():
			return fmt.Errorf("wait for a leader: %w", context.Cause(ctx))
		}
	}
	return nil
}

// openStorage locks the directory and opens what does not need Raft.
func (l *Log) openStorage() (err error) {
	o := &l.options
	if err := durable.MkdirAll(o.FS, o.Dir, 0o755); err != nil {
		return fmt.Errorf("make data directory: %w", err)
	}
	if l.lock, err = lockDir(o.FS, o.Dir); err != nil {
		return err
	}
	if !o.Offline { // an offline log applies nothing, so it writes nothing in a new format
		if err := markVersioned(o.Dir); err != nil {
			return err
		}
		raftstore.ReleaseSpace(filepath.Join(o.Dir, raftDir))
	}
	if l.metrics, err = newMetrics(o.Registerer); err != nil {
		return fmt.Errorf("register metrics: %w", err)
	}
	l.space = newSpace(o, l.metrics)
	if err := l.space.checkStart(); err != nil {
		return err
	}
	l.transfers = &transfers{options: o, metrics: l.metrics, groups: make(map[GroupID]*transferState)}
	l.failure, l.leaving = newFailure(l.fail), make(chan struct{})
	for i, fold := range append([]Fold{o.Fold}, o.Others...) {
		if err := l.openGroup(firstGroup+GroupID(i), fold); err != nil {
			return err
		}
	}
	if err := l.metrics.watch(l.groups); err != nil {
		return fmt.Errorf("register metrics: %w", err)
	}
	return nil
}

// lockDir keeps a second process out of dir.
func lockDir(fs vfs.FS, dir string) (interface{ Close() error }, error) {
	lock, err := fs.Lock(fs.PathJoin(dir, lockFile))
	if err != nil {
		return nil, fmt.Errorf("another process uses the data directory %s: stop it first: %w", dir, err)
	}
	return lock, nil
}

// fail is told the first failure of storage.
func (l *Log) fail(err error) {
	returnedByOpen := !l.opened.Load() && problem.Is(err, problem.DiskFull)
	if !returnedByOpen && !errors.Is(err, ErrRemoved) {
		l.options.Logger.Error("storage failed: nothing more is acknowledged, restart the process", "error", err)
	}
	l.end(errFailed(err))
}

// end wakes all readers that wait. They and all that wait later get why as their error.
func (l *Log) end(why error) {
	for _, g := range l.groups {
		if g.store != nil {
			g.store.end(why)
		}
	}
}

// Close makes a checkpoint and closes the log and its Folds. Calls that wait return an error. It is
// idempotent.
func (l *Log) Close() error {
	l.closing.Do(func() { l.closed = l.shut() })
	return l.closed
}

// shut closes what open has opened, from the top down.
func (l *Log) shut() error {
	var errs []error
	if l.unwatch != nil {
		l.unwatch()
	}
	if l.maintenance != nil {
		l.maintenance.stop()
	}
	l.closeProposers()
	l.end(problem.New(problem.ShuttingDown, "the server is shutting down"))
	if l.maintenance != nil && l.failure.err() == nil {
		errs = append(errs, l.each((*group).closingCheckpoint))
	}
	if l.host != nil {
		errs = append(errs, closeHost(l.host))
	}
	for _, g := range l.groups {
		if g.sender != nil {
			g.sender.done.Wait()
		}
		errs = append(errs, g.close())
	}
	if l.lock != nil {
		errs = append(errs, l.lock.Close())
	}
	return errors.Join(errs...)
}

// closingCheckpoint is the checkpoint of an orderly shutdown. With peers it leaves the Raft log as
// long as it is: they may need it when all restart in turn.
func (g *group) closingCheckpoint() error {
	if g.hasPeers() {
		return g.exclusively(context.Background(), g.makeDurable)
	}
	return g.checkpoint(context.Background())
}

// closeProposers closes them at the same time: each waits for what is in flight.
func (l *Log) closeProposers() {
	var closing sync.WaitGroup
	for _, g := range l.groups {
		if g.sender != nil {
			closing.Go(g.sender.close)
		}
	}
	closing.Wait()
}
