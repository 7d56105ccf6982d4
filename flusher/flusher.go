// Package flusher moves changes from the log into sharded Parquet files. Each flush is a job that
// writes the changes since the last flush to new files, and then commits the files to the table's
// manifest with one batch through the log. Each flushed change is therefore in exactly one
// committed file, even after a crash at any point. The package also assembles and schedules the
// packages that maintain the files; see DESIGN.md.
package flusher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/flusher/commit"
	"kalamlog.dev/kalam/flusher/compact"
	"kalamlog.dev/kalam/flusher/eviction"
	"kalamlog.dev/kalam/flusher/fileset"
	"kalamlog.dev/kalam/flusher/garbage"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/flusher/purge"
	"kalamlog.dev/kalam/flusher/repair"
	"kalamlog.dev/kalam/flusher/retention"
	"kalamlog.dev/kalam/flusher/tiering"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Flusher runs the jobs that write data files. It is safe for concurrent use.
type Flusher struct {
	options Options
	metrics *metrics
	node    *host.Node

	jobs      *job.Actor
	garbage   *garbage.Collector
	commits   *commit.Writer
	compactor *compact.Compactor
	topics    *retention.TopicCompactor
	purger    *purge.Purger
	tiering   *tiering.Manager

	locks      job.TableLocks
	flushing   job.Slots // a running flush holds one
	compacting job.Slots // a running compaction or repair holds one

	flushStates flushStates
	urgent      chan log.TableID // see wake

	recovered chan struct{} // closed after the first recovery; this node's jobs run from then on
	starved   atomic.Bool   // a job has run out of space, or retention has yet to free more
	stop      context.CancelFunc
	owned     sync.WaitGroup
}

// New starts a Flusher. Once this node leads, it first cleans up in the background after an earlier
// run or another leader: it removes files that no manifest names, and runs interrupted jobs again.
// Jobs that are started meanwhile wait for that.
func New(o Options) (*Flusher, error) {
	o.setDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	m := newMetrics(o.Registerer)
	life, stop := context.WithCancel(context.Background())
	f := &Flusher{options: o, metrics: m, flushing: job.Slots{Size: o.Jobs}, compacting: job.Slots{Size: 1}, recovered: make(chan struct{}), stop: stop}
	f.urgent = make(chan log.TableID, o.Mailbox)
	f.assemble(life)
	f.owned.Go(f.jobs.Loop)
	f.owned.Go(func() { f.lead(life) })
	if o.CheckInterval > 0 {
		f.owned.Go(func() { eviction.New(f.node, m.evicted).Run(life, o.CheckInterval) })
		f.owned.Go(func() { f.topics.Run(life, min(o.CheckInterval, o.RetentionInterval)) })
		f.owned.Go(func() { f.tiering.Run(life, f.recovered, o.CheckInterval) })
	}
	if o.Purges != nil {
		f.owned.Go(func() { f.purger.Run(life, f.recovered) })
	}
	return f, nil
}

// assemble creates the parts, each after those that it uses.
func (f *Flusher) assemble(life context.Context) {
	o := &f.options
	f.node = &host.Node{
		ID: o.Node, Log: o.Log, State: o.State, Writer: reserveWriter{o.Writer}, Store: o.Store, Clock: o.Clock, Logger: o.Logger,
		Spans: cmp.Or[host.Spans](o.Spans, o.State.Readiness()), Leads: o.Leads, Leaders: o.Leaders,
		Held: o.Held, Room: o.Room, Spare: o.Spare, Ensure: o.Ensure,
	}
	f.jobs = job.NewActor(life, f.node, job.Options{
		Mailbox: o.Mailbox, Work: f.work, Ended: f.jobEnded,
		KillPurge: func(ctx context.Context, id string) error { return f.purger.Kill(ctx, id) },
	})
	f.garbage = garbage.New(f.node, o.FileGrace)
	f.commits = &commit.Writer{
		Node: f.node, Cluster: o.Cluster, Replicate: o.Replicate, Replaced: f.garbage.MarkObsolete,
		Files: fileset.Options{Strategies: o.Strategies, DefaultStrategy: o.DefaultStrategy, FileRows: o.FileRows, Memory: o.Memory},
	}
	f.compactor = compact.New(f.node, compact.Options{
		Jobs: f.jobs, Locks: &f.locks, Commits: f.commits, Compacted: f.metrics.compacted,
		FileRows: o.FileRows, CompactAfter: o.CompactAfter, Bandwidth: o.Bandwidth, Lifetime: f.newRetention().Lifetime,
	})
	f.topics = retention.NewTopicCompactor(f.newRetention())
	f.tiering = tiering.New(f.node, tiering.Options{Locks: &f.locks, Commits: f.commits, Limits: f.newRetention().TotalLimits})
	f.purger = purge.New(f.node, purge.Options{
		Cluster: o.Purges, Jobs: f.jobs, Locks: &f.locks, Garbage: f.garbage, Compactor: f.compactor, Retention: f.newRetention(),
		Ended: f.jobEnded, Queue: o.Mailbox,
	})
}

func (f *Flusher) newRetention() *retention.Enforcer {
	return retention.New(f.node, retention.Options{
		Jobs: f.jobs, Locks: &f.locks, Garbage: f.garbage, Retention: f.options.Retention, RetentionInterval: f.options.RetentionInterval,
		UndoPeriod: f.options.UndoPeriod, ExpiryTime: f.options.ExpiryTime, AnyDiskFull: f.options.AnyDiskFull, TopicTTL: f.options.TopicTTL,
	})
}

// Close cancels all jobs and returns when they have ended. It is idempotent. Close it before the
// log.
func (f *Flusher) Close() error {
	f.stop()
	f.owned.Wait()
	return nil
}

// Flush starts a flush of t, or answers with the one that is active. It returns the job's id once
// the job is in system.jobs.
func (f *Flusher) Flush(ctx context.Context, t *catalog.Table) (string, error) {
	return f.jobs.Start(ctx, job.Request{Kind: job.Flush, Table: t})
}

// Compact is like Flush for a full compaction of t.
func (f *Flusher) Compact(ctx context.Context, t *catalog.Table) (string, error) {
	return f.jobs.Start(ctx, job.Request{Kind: job.Compact, Full: true, Table: t})
}

// CompactForReader calls compact.Compactor.StartForReader.
func (f *Flusher) CompactForReader(ctx context.Context, t *catalog.Table) (string, error) {
	return f.compactor.StartForReader(ctx, t)
}

// Purge calls purge.Purger.Start.
func (f *Flusher) Purge(ctx context.Context, q manifest.PurgeRequest) (manifest.PurgeReport, error) {
	return f.purger.Start(ctx, q)
}

// Erase calls purge.Purger.Erase.
func (f *Flusher) Erase(ctx context.Context, e purge.Erasure) error { return f.purger.Erase(ctx, e) }

// GroupOfTable returns the Raft group whose leader runs the jobs of a table.
func (f *Flusher) GroupOfTable(id log.TableID) log.GroupID { return f.node.Duties().Group(id) }

// GroupOfJob returns the Raft group whose leader can kill a job.
func (f *Flusher) GroupOfJob(id string) log.GroupID {
	if strings.HasPrefix(id, job.Purge) { // its row decides, and the table's group may lack a leader
		return 1
	}
	return f.GroupOfTable(job.TableOf(f.node, id))
}

// Kill cancels a job; see job.Actor.Kill.
func (f *Flusher) Kill(ctx context.Context, id string, restricted bool) error {
	return f.jobs.Kill(ctx, id, restricted)
}

// Wait returns the final status of a job once it has ended.
func (f *Flusher) Wait(ctx context.Context, id string) (job.Status, error) {
	return f.jobs.Wait(ctx, id)
}

// Repair calls StartRepair and AwaitRepair.
func (f *Flusher) Repair(ctx context.Context, t *catalog.Table, acceptLoss bool) (id, lost string, err error) {
	if id, err = f.StartRepair(ctx, t, acceptLoss); err == nil {
		lost, err = f.AwaitRepair(ctx, id)
	}
	return id, lost, err
}

// StartRepair starts a job that replaces the missing and damaged data files of t. Without acceptLoss,
// the job fails if some of their changes exist nowhere else.
func (f *Flusher) StartRepair(ctx context.Context, t *catalog.Table, acceptLoss bool) (string, error) {
	return f.jobs.Start(ctx, job.Request{Kind: job.Repair, Full: acceptLoss, Table: t})
}

// AwaitRepair waits for a repair that runs on any node, and describes what it has given up.
func (f *Flusher) AwaitRepair(ctx context.Context, id string) (lost string, _ error) {
	const poll = 20 * time.Millisecond
	for {
		switch s, err := f.Wait(ctx, id); {
		case err != nil, s.State == job.Completed:
			return s.Error, err
		case s.State.Ended():
			return "", problem.New(problem.Internal, "%s.%s was not repaired: %s", s.Namespace, s.Table, s.Error).
				WithHint("see job %s in system.jobs", id)
		case !clock.Sleep(ctx, poll):
			return "", job.WaitError(ctx)
		}
	}
}

// work waits for the job's turn, and then does it.
func (f *Flusher) work(ctx context.Context, r *job.Run) error {
	select {
	case <-f.recovered:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	switch r.Kind {
	case job.Compact:
		return r.InSlot(ctx, &f.compacting, f.compact)
	case job.Repair:
		return r.InSlot(ctx, &f.compacting, f.repair)
	}
	return f.locks.With(ctx, r.Table, func() error { return r.InSlot(ctx, &f.flushing, f.flush) })
}

func (f *Flusher) jobEnded(s job.State, err error) {
	if s == job.Failed && problem.Is(err, problem.DiskFull) && !errors.Is(err, log.ErrReserved) {
		f.starved.Store(true)
	}
	f.metrics.jobs.WithLabelValues(string(s)).Inc()
}

func (f *Flusher) repair(ctx context.Context, r *job.Run) error {
	err := repair.Run(ctx, f.node, r, repair.Options{Locks: &f.locks, Commits: f.commits, RestoreFile: f.options.RestoreFile})
	return job.CauseOf(ctx, errors.Join(err, f.tiering.Repair(ctx, r, f.options.RestoreFile)))
}

func (f *Flusher) compact(ctx context.Context, r *job.Run) error {
	if r.Full {
		if err := f.flushLog(ctx, r); err != nil {
			return job.CauseOf(ctx, err)
		}
	}
	return f.compactor.Run(ctx, r)
}

// flushLog flushes all current changes of the table, and applies its retention.
func (f *Flusher) flushLog(ctx context.Context, r *job.Run) error {
	for flushes := 0; ; flushes++ {
		p, err := f.plan(r)
		if err != nil {
			return err
		}
		if p.total == 0 || flushes == 2 { // the first flush may have been running already
			return f.newRetention().TrimLog(ctx, p.table)
		}
		id, err := f.Flush(ctx, p.table)
		if err != nil {
			return err
		}
		if s, err := f.Wait(ctx, id); err != nil {
			return err
		} else if s.State != job.Completed {
			return fmt.Errorf("job %s: %s", id, s.Error)
		}
	}
}

// reserveWriter lets batches use the reserve of a full disk. Those of a Flusher are small, and
// either free space or record a job.
type reserveWriter struct{ host.Writer }

// Write implements Writer.
func (w reserveWriter) Write(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error) {
	b.Propose.FreesSpace = true
	return w.Writer.Write(ctx, b)
}
