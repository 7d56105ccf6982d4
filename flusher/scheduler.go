package flusher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// scheduler starts flushes: a table is due with Options.Rows unflushed changes, with Options.Bytes
// of them, or when any have waited for Options.Interval. It also removes the files of dropped
// tables and old jobs, and runs retention.
type scheduler struct {
	flusher *Flusher
	started int                       // jobs since the old ones were removed
	pruned  time.Time                 // when they were, with the old entries of the audit log
	waiting map[log.TableID]time.Time // since when a table has unflushed changes, as far as seen
	catalog uint64                    // version at the last check
	commits log.Offset                // end of system.flushed at the last check

	// where the logs of tables end that had no unflushed changes, all partitions together: as long as
	// they end there nothing of the table needs to be read
	idle map[log.TableID]log.Offset

	retention   *retention
	snapshots   snapshotExpiry
	compactions map[log.TableID]compactionCheck
}

// The scheduler looks for old jobs after pruneEvery new ones, and for them and old entries of the
// audit log at least once in longestKept.
const (
	pruneEvery  = 100
	longestKept = 10 * time.Minute
)

func newScheduler(f *Flusher) *scheduler {
	return &scheduler{flusher: f, waiting: map[log.TableID]time.Time{}, retention: newRetention(f)}
}

// tick starts what is due.
func (s *scheduler) tick(life context.Context) {
	if err := errors.Join(s.snapshots.run(life, s.flusher), s.check(life), s.flusher.redoJobs(life)); err != nil && life.Err() == nil {
		s.flusher.options.Logger.Error("check for tables to flush failed", "error", err)
	}
}

// check starts the flushes that are due. While the disk is full, they could only fail: then it
// only frees space.
func (s *scheduler) check(ctx context.Context) error {
	due, version, err := s.due()
	if err != nil {
		return err
	}
	// A flush can commit after its table was dropped.
	commits := s.end(s.flusher.options.State.Catalog().TableByID(catalog.SystemFlushed))
	if version != s.catalog || commits != s.commits {
		if err := s.flusher.forgetDropped(ctx); err != nil {
			return fmt.Errorf("forget dropped tables: %w", err)
		}
		s.catalog, s.commits = version, commits
	}
	s.flusher.recordLateEnds(ctx)
	if full := s.flusher.full(); full || s.flusher.starved.Load() {
		more, err := s.retention.relieve(ctx)
		if s.flusher.starved.Store(more); err != nil || full || more {
			return err
		}
	}
	for _, t := range due {
		if _, err := s.flusher.start(ctx, startJob{kind: kindFlush, table: t, aside: true}); err != nil {
			return fmt.Errorf("flush %s: %w", t.QualifiedName(), err)
		}
		delete(s.waiting, t.ID)
		s.started++
	}
	if err := errors.Join(s.retention.run(ctx), s.startCompactions(ctx)); err != nil {
		return err
	}
	now := s.flusher.options.Clock.Now()
	pause := min(time.Duration(s.flusher.options.AuditAge/10), longestKept)
	if s.started < pruneEvery && !clock.Elapsed(s.pruned, now, pause) {
		return nil
	}
	s.started, s.pruned = 0, now
	return s.flusher.prune(ctx)
}

// full reports whether there is no space to flush.
func (f *Flusher) full() bool { return f.options.Room() != nil }

// due lists the tables to flush and tells the catalog's version.
func (s *scheduler) due() (due []*catalog.Table, cat uint64, err error) {
	v, err := s.flusher.options.State.View()
	if err != nil {
		return nil, 0, fmt.Errorf("open view: %w", err)
	}
	defer closeView(v, &err)
	seen, before := map[log.TableID]time.Time{}, s.idle
	s.idle = map[log.TableID]log.Offset{}
	for _, t := range v.Catalog().AllTables() {
		if t.ID < catalog.FirstUserTable {
			continue
		}
		if end, ok := before[t.ID]; ok && end == s.end(t) {
			s.idle[t.ID] = end
			continue
		}
		yes, err := s.isDue(v, t, seen)
		if err != nil {
			return nil, 0, err
		}
		if yes {
			due = append(due, t)
		}
	}
	s.waiting = seen
	return due, v.Catalog().Version(), nil
}

// end adds up where the partitions of t end in the log.
func (s *scheduler) end(t *catalog.Table) (sum log.Offset) {
	for i := range t.Partitions {
		sum += s.flusher.options.Log.End(log.Partition{Table: t.ID, ID: log.PartitionID(i)})
	}
	return sum
}

func (s *scheduler) isDue(v *materializer.View, t *catalog.Table, seen map[log.TableID]time.Time) (bool, error) {
	u, err := s.unflushed(v, t)
	if err == nil && u.rows == 0 {
		s.idle[t.ID] = u.end
	}
	if err != nil || u.rows == 0 {
		return false, err
	}
	o := &s.flusher.options
	now := o.Clock.Now()
	since, ok := s.waiting[t.ID]
	if !ok {
		since = now
	}
	seen[t.ID] = since
	switch {
	case u.rows >= int64(cmp.Or(t.Options.FlushRows, o.Rows)),
		clock.Elapsed(since, now, min(time.Duration(o.Interval), compactionDelay(t))),
		clock.Elapsed(since, now, time.Duration(historyOf(t))): // only flushed rows can leave the history
		return true, nil
	case o.Bytes == limit.Unlimited: // the log need not be read
		return false, nil
	}
	size, err := u.bytes(o.Log)
	return size >= int64(o.Bytes), err
}

// unflushed is what of a table is only in the log.
type unflushed struct {
	rows  int64
	end   log.Offset    // of all partitions together
	first log.Partition // one with unflushed changes
	from  log.Offset
}

func (s *scheduler) unflushed(v *materializer.View, t *catalog.Table) (unflushed, error) {
	var u unflushed
	ends, err := manifest.Ends(v, t)
	if err != nil {
		return u, err
	}
	for i := range t.Partitions {
		p := log.Partition{Table: t.ID, ID: log.PartitionID(i)}
		end, err := v.End(p)
		if err != nil {
			return u, fmt.Errorf("read end of partition %d of %s: %w", i, t.QualifiedName(), err)
		}
		u.end += end
		if from := ends[p.ID]; end > from {
			u.rows += int64(end - from)
			u.first, u.from = p, from
		}
	}
	return u, nil
}

// sampleBytes is how much of the log bytes looks at.
const sampleBytes = 64 << 10

// bytes estimates the size from the first changes of one partition.
func (u unflushed) bytes(l Log) (int64, error) {
	records, err := l.Read(u.first, u.from, sampleBytes)
	if err != nil {
		return 0, fmt.Errorf("read log: %w", err)
	}
	sum := int64(0)
	for _, r := range records {
		sum += int64(len(r.Data))
	}
	return sum * u.rows / max(int64(len(records)), 1), nil
}
