package log

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/layout"
	"kalamlog.dev/kalam/log/internal/metrics"
	"kalamlog.dev/kalam/log/internal/replica"
	"kalamlog.dev/kalam/log/internal/space"
	"kalamlog.dev/kalam/log/internal/transfer"
	"kalamlog.dev/kalam/log/raftstore"
)

// Open opens the log in o.Dir or makes it. It returns when the group has a leader and every entry
// committed before is applied again. It refuses with a *CorruptionError what lost or changed bytes.
func Open(ctx context.Context, o Options) (*Log, error) {
	if err := o.prepare(); err != nil {
		return nil, err
	}
	l := newLog(o)
	if err := l.open(ctx); err != nil {
		return nil, fmt.Errorf("open log in %s: %w", o.Dir, errors.Join(err, l.shut()))
	}
	return l, nil
}

func newLog(o Options) *Log {
	l := &Log{options: o}
	l.growth.log, l.membership.log, l.membership.leaving = l, l, make(chan struct{})
	l.placement.init(l)
	return l
}

func (l *Log) open(ctx context.Context) error {
	if err := datadir.RefuseRestoring(l.options.FS, l.options.Dir); err != nil {
		return err
	}
	if err := l.openStorage(); err != nil {
		return err
	}
	if l.options.Offline {
		return l.groups().each(checkComplete)
	}
	groups := l.groups().held() // without those that the replay adds
	if err := l.startRaft(); err != nil {
		return err
	}
	for _, g := range groups {
		if err := g.replica.RemoveReplaced(); err != nil {
			return err
		}
		g.run()
	}
	if l.hasDiverged() {
		l.membership.isLeaving.Store(true) // the monitor transfers the groups that it leads
	}
	m := &monitor{log: l}
	defer m.endStart()
	m.reportStart()
	if l.options.Network != nil {
		l.unwatch = m.start()
	}
	if l.hasDiverged() {
		return l.voteUntilRemoved(ctx)
	}
	l.placement.startTending()
	for _, g := range l.groups() {
		if err := g.awaitLeader(ctx); err != nil {
			return err
		}
	}
	m.reportStart()
	if _, err := l.Barrier(ctx); err != nil {
		return cmp.Or(l.failure.Err(), err)
	}
	if err := l.placement.awaitService(ctx); err != nil {
		return err
	}
	if err := l.groups().in(l.placement.Served()).each(checkComplete); err != nil {
		return err
	}
	for id, size := range l.raftStore.FinishStartup() {
		logged := &l.groups()[id-1].replica.Logged
		logged.Clear()
		logged.Add(size.Entries, 0, size.Bytes)
	}
	for _, g := range groups {
		if l.placement.serves(g.id) && !g.retired.Load() {
			g.replica.Spooler.Replayed(g.store.Applied())
		}
	}
	l.maintenance = startMaintenance(l)
	return nil
}

func checkComplete(g *group) error { return g.replica.CheckComplete() }

func (g *group) newProposer() *proposer {
	l := g.log
	o := &l.options
	p := &proposer{
		group: g.id, clock: o.Clock, metrics: l.metrics, failure: l.failure, leader: &g.leader, barrier: g.barrier, applies: g.replica.Applies,
		limits: proposerLimits{
			entry: o.MaxEntryBytes, batch: o.MaxBatchBytes, timeout: o.ProposeTimeout, senders: o.Senders,
			takeover: takeoverTicks * o.RTT,
		},
	}
	if !g.hasPeers() {
		p.spooler = g.replica.Spooler
	}
	return p
}

// leaderWaitLogInterval is the interval at which awaitLeader logs that it is still waiting.
const leaderWaitLogInterval = 10 * time.Second

// awaitLeader does not wait for a placed group, whose other nodes may be down while the cluster works.
func (g *group) awaitLeader(ctx context.Context) error {
	tell := time.NewTicker(leaderWaitLogInterval)
	defer tell.Stop()
	for elected := g.leader.another(); g.leader.now().Replica == 0; {
		changed := g.log.placement.Changed()
		if g.log.placement.Placed().Has(g.id) {
			return nil
		}
		select {
		case <-changed:
		case <-elected:
			return nil
		case <-tell.C:
			if !g.log.membership.isLeaving.Load() {
				g.log.options.Logger.Warn("waiting for a leader: a majority of the cluster's nodes must be up and reachable", "group", g.id)
			}
		case <-g.log.failure.Done():
			return g.log.failure.Err()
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
	if l.lock, err = datadir.Lock(o.FS, o.Dir); err != nil {
		return err
	}
	if !o.Offline { // an offline log applies nothing, so it writes nothing in a new format
		if err := datadir.MarkVersioned(o.FS, o.Dir); err != nil {
			return err
		}
		raftstore.ReleaseSpace(filepath.Join(o.Dir, layout.RaftDir))
	}
	l.metrics = metrics.New(o.Registerer)
	l.space = space.New(o.FS, o.Dir, o.MinFreeBytes, o.PeersFull, o.Logger, l.metrics)
	if err := l.space.CheckStart(); err != nil {
		return err
	}
	l.transfers = &transfer.Status{Groups: len(o.Others) + 1, Clock: o.Clock, Logger: o.Logger, NotReady: o.NotReady, Metrics: l.metrics}
	l.transfers.Optional = func(id GroupID) bool { return l.placement.Placed().Has(id) }
	l.failure = replica.NewFailure(l.fail)
	l.initialGroups = o.Identity.InitialGroups()
	l.registerGauges()
	return l.growth.openAll()
}

// fail is told the first failure of storage.
func (l *Log) fail(err error) {
	returnedByOpen := !l.opened.Load() && problem.Is(err, problem.DiskFull)
	if !returnedByOpen && !errors.Is(err, ErrRemoved) && !errors.Is(err, ErrDiverged) {
		l.options.Logger.Error("storage failed: nothing more is acknowledged, restart the process", "error", err)
	}
	l.groups().end(errFailed(err))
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
	l.placement.stopTending()
	if l.maintenance != nil {
		l.maintenance.stop()
	}
	l.growth.stop()
	l.groups().closeProposers()
	l.groups().end(errShuttingDown())
	if l.maintenance != nil && l.failure.Err() == nil {
		errs = append(errs, l.groups().each((*group).closingCheckpoint))
	}
	if l.host != nil {
		errs = append(errs, closeHost(l.host))
	}
	for _, g := range l.groups() {
		if g.proposer != nil {
			g.proposer.done.Wait()
		}
		errs = append(errs, g.close())
	}
	if client := l.placement.calls.client; client != nil {
		client.CloseIdleConnections()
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
