package flusher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"kalamlog.dev/kalam/flusher/compact"
	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/flusher/retention"
	"kalamlog.dev/kalam/internal/concurrent/leader"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// scheduler starts flushes: a table is due with Options.Rows unflushed changes, with Options.Bytes
// of them, or when any have waited for Options.Interval. It also removes the files of dropped
// tables and old jobs, and runs retention.
type scheduler struct {
	flusher *Flusher
	node    *host.Node
	started int                       // jobs since the old ones were removed
	pruned  time.Time                 // when they were, with the old entries of the audit log
	waiting map[log.TableID]time.Time // since when a table has unflushed changes, as far as seen
	catalog uint64                    // version at the last check
	kept    log.GroupSet              // the Duties.Kept of the last check
	commits log.Offset                // end of system.flushed at the last check

	// where the logs of tables end that had no unflushed changes, all partitions together: as long as
	// they end there nothing of the table needs to be read
	idle map[log.TableID]log.Offset

	// views that were flushed within a span: Iceberg snapshots need another flush after its end
	torn map[log.TableID]bool

	retention   *retention.Enforcer
	pruner      *retention.Pruner
	compactions compact.Schedule
}

// The scheduler looks for old jobs after pruneEvery new ones, and for them and old entries of the
// audit log at least once in longestKept.
const (
	pruneEvery  = 100
	longestKept = 10 * time.Minute
)

func newScheduler(f *Flusher) *scheduler {
	pruner := &retention.Pruner{Node: f.node, KeepJobs: f.options.KeepJobs, AuditAge: f.options.AuditAge, AuditRows: f.options.AuditRows}
	return &scheduler{flusher: f, node: f.node, retention: f.newRetention(), pruner: pruner, torn: map[log.TableID]bool{}}
}

// lead runs while the Flusher is open. When this node becomes a leader, it first cleans up after
// other leaders. It retries the cleanup until it succeeds, because orphaned files could otherwise
// accumulate after a single error. It then allows jobs to run and starts those that are due.
func (f *Flusher) lead(life context.Context) {
	s := newScheduler(f)
	leader.Loop{
		Leads:   func() bool { return f.node.Duties().Any() },
		Recover: s.recoverOnce,
		Step: func(ctx context.Context) bool {
			s.tick(ctx)
			s.rest(ctx, f.options.CheckInterval-leastInterval)
			return true
		},
		Interval:      min(f.options.CheckInterval, leastInterval), // negative: no scheduler
		RetryInterval: host.LeadInterval,
	}.Run(life)
}

// leastInterval is the pause between two checks while a table is urgent.
const leastInterval = 500 * time.Millisecond

// rest waits for d, or until a table is urgent.
func (s *scheduler) rest(ctx context.Context, d time.Duration) {
	select {
	case id := <-s.flusher.urgent:
		s.retention.MakeDue(id)
	case <-time.After(d):
	case <-ctx.Done():
	}
	for range len(s.flusher.urgent) {
		s.retention.MakeDue(<-s.flusher.urgent)
	}
}

// recoverOnce calls recover and reports whether it has succeeded.
func (s *scheduler) recoverOnce(life context.Context) bool {
	err := s.recover(life)
	if err == nil && !s.hasRecovered() {
		close(s.flusher.recovered)
	} else if err != nil && life.Err() == nil && !host.HasMoved(err) {
		s.node.Logger.Error("recovery of the flusher failed, trying again", "error", err)
	}
	return err == nil
}

// recover cleans up after an earlier run of this node and after other leaders.
func (s *scheduler) recover(ctx context.Context) error {
	if err := s.forgetDropped(ctx); err != nil {
		return err
	}
	// Once jobs of this node have run, a file that no manifest names may be one that is being
	// written.
	if !s.hasRecovered() {
		if err := s.flusher.garbage.RemoveOrphans(ctx); err != nil {
			return fmt.Errorf("remove orphaned data files: %w", err)
		}
	}
	if err := s.flusher.jobs.Redo(ctx); err != nil {
		return fmt.Errorf("redo interrupted jobs: %w", err)
	}
	return s.prune(ctx)
}

func (s *scheduler) forgetDropped(ctx context.Context) error {
	kept := s.node.Duties().Kept()
	if kept == 0 {
		return nil
	}
	c := s.node.State.Catalog()
	commits := s.end(c.TableByID(catalog.SystemFlushed)) // a flush can commit after its table was dropped
	if c.Version() == s.catalog && commits == s.commits && kept == s.kept && s.hasRecovered() {
		return nil
	}
	if err := s.flusher.garbage.ForgetDropped(ctx, kept); err != nil {
		return fmt.Errorf("forget dropped tables: %w", err)
	}
	s.catalog, s.commits, s.kept = c.Version(), commits, kept
	return nil
}

func (s *scheduler) prune(ctx context.Context) error {
	if !s.node.Leads() {
		return nil
	}
	return s.pruner.Prune(ctx)
}

func (s *scheduler) expire(ctx context.Context) error {
	err := s.pruner.ExpireSnapshots(ctx)
	if !s.node.Leads() {
		return err
	}
	return errors.Join(err, s.retention.ExpireDropped(ctx), s.dropUnusedStaging(ctx))
}

// stagingWait bounds how long an open migration, which locks the catalog, can delay the scheduler.
const stagingWait = time.Second

func (s *scheduler) dropUnusedStaging(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stagingWait)
	defer cancel()
	err := s.flusher.garbage.DropUnusedStaging(ctx)
	select {
	case <-ctx.Done(): // the next tick tries again
		return nil
	default:
		return err
	}
}

func (s *scheduler) hasRecovered() bool {
	select {
	case <-s.flusher.recovered:
		return true
	default:
		return false
	}
}

// tick starts what is due.
func (s *scheduler) tick(life context.Context) {
	if err := errors.Join(s.expire(life), s.check(life), s.flusher.jobs.Redo(life)); err != nil && life.Err() == nil && !host.HasMoved(err) {
		s.node.Logger.Error("check for tables to flush failed", "error", err)
	}
}

// check maintains the tables. A failure of one table or one step does not stop the others.
func (s *scheduler) check(ctx context.Context) error {
	due, err := host.Read(s.node, s.due)
	return errors.Join(err, s.forgetDropped(ctx), s.start(ctx, due))
}

// start starts the flushes of the due tables, retention and compactions. While the disk is full,
// flushes could only fail: then it only frees space.
func (s *scheduler) start(ctx context.Context, due []*catalog.Table) error {
	s.flusher.jobs.RecordLateEnds(ctx)
	if errors.Is(s.node.Room(), log.ErrReserved) {
		return nil
	}
	if full := s.node.Full(); full || s.flusher.starved.Load() {
		more, err := s.retention.Relieve(ctx)
		s.flusher.starved.Store(more)
		if err != nil || full || more {
			return err
		}
	}
	for _, t := range due {
		if _, err := s.flusher.jobs.Start(ctx, job.Request{Kind: job.Flush, Table: t, Background: true}); err != nil {
			return fmt.Errorf("flush %s: %w", t.QualifiedName(), err)
		}
		delete(s.waiting, t.ID)
		s.started++
	}
	return errors.Join(s.retention.Run(ctx), s.startCompactions(ctx), s.pruneIfDue(ctx))
}

func (s *scheduler) pruneIfDue(ctx context.Context) error {
	now := s.node.Clock.Now()
	pause := min(time.Duration(s.flusher.options.AuditAge/10), longestKept)
	if s.started < pruneEvery && !clock.Elapsed(s.pruned, now, pause) {
		return nil
	}
	s.started, s.pruned = 0, now
	return s.prune(ctx)
}

// due lists the tables to flush. An error of one table does not hide the others.
func (s *scheduler) due(v *materializer.View) (due []*catalog.Table, err error) {
	seen, before := map[log.TableID]time.Time{}, s.idle
	s.idle = map[log.TableID]log.Offset{}
	duties := s.node.Duties()
	for _, t := range v.Catalog().AllTables() {
		if t.ID < catalog.FirstUserTable {
			continue
		}
		if !duties.Has(t.ID) {
			if since, ok := s.waiting[t.ID]; ok { // frequent purges must not postpone the flush forever
				seen[t.ID] = since
			}
			continue
		}
		if end, ok := before[t.ID]; ok && end == s.end(t) {
			s.idle[t.ID] = end
			continue
		}
		yes, failed := s.isDue(v, t, seen)
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", t.QualifiedName(), failed))
			continue
		}
		if whole := s.node.Spans.WasWhole(t.ID, v.Position()); yes && !whole {
			s.torn[t.ID] = true
		} else if whole && s.torn[t.ID] {
			yes = true
			delete(s.torn, t.ID)
		}
		if yes {
			due = append(due, t)
		}
	}
	s.waiting = seen
	return due, err
}

// end adds up where the partitions of t end in the log.
func (s *scheduler) end(t *catalog.Table) (sum log.Offset) {
	for i := range t.Partitions {
		sum += s.node.Log.End(log.Partition{Table: t.ID, ID: log.PartitionID(i)})
	}
	return sum
}

func (s *scheduler) isDue(v *materializer.View, t *catalog.Table, seen map[log.TableID]time.Time) (bool, error) {
	b, err := readBacklog(v, t, nil)
	if err == nil && b.total == 0 {
		s.idle[t.ID] = b.end
	}
	if err != nil || b.total == 0 {
		return false, err
	}
	o := &s.flusher.options
	now := s.node.Clock.Now()
	since, ok := s.waiting[t.ID]
	if !ok {
		since = now
	}
	seen[t.ID] = since
	switch {
	case b.total >= int64(cmp.Or(t.Options.FlushRows, o.Rows)),
		clock.Elapsed(since, now, min(time.Duration(o.Interval), retention.CompactionDelay(t))),
		clock.Elapsed(since, now, time.Duration(history.Age(t))): // only flushed rows can leave the history
		return true, nil
	case o.Bytes == limit.Unlimited: // the log need not be read
		return false, nil
	}
	if ratio, err := s.flusher.ratio(&b); err != nil || ratio >= urgentRatio {
		return err == nil, err
	}
	size, err := b.bytes(s.node.Log)
	return size >= int64(o.Bytes), err
}

// startCompactions starts the compactions that are due.
func (s *scheduler) startCompactions(ctx context.Context) error {
	due, err := host.Read(s.node, func(v *materializer.View) ([]*catalog.Table, error) {
		return s.flusher.compactor.Due(ctx, v, &s.compactions)
	})
	for _, t := range due {
		if _, err := s.flusher.jobs.Start(ctx, job.Request{Kind: job.Compact, Table: t, Background: true}); err != nil {
			return fmt.Errorf("compact %s: %w", t.QualifiedName(), err)
		}
		s.started++
	}
	return err
}
