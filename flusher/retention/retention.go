// Package retention removes data that has exceeded its limits: flushed changes in the log, batches and
// superseded records of topics, files of streams, and rows of system tables. It also frees a full disk.
package retention

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"kalamlog.dev/kalam/flusher/garbage"
	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Options configures an Enforcer. flusher.Options describes the settings.
type Options struct {
	Jobs    *job.Actor
	Locks   *job.TableLocks
	Garbage *garbage.Collector

	Retention         limit.Retention
	TopicTTL          limit.Duration
	RetentionInterval time.Duration
	UndoPeriod        time.Duration
	ExpiryTime        func() int64
	AnyDiskFull       func() bool
}

// Enforcer removes flushed changes from the log when they are too old or take too much space. It
// also removes the data files of streams from their manifests when their TTL has passed. Only
// TrimBatches, KeepPositions, PlanCut and Lifetime are safe for concurrent use.
type Enforcer struct {
	node    *host.Node
	options Options
	next    map[log.TableID]time.Time   // when a table is looked at again
	oldest  map[log.Partition]firstKept // so that what does not change is read once
	swept   map[log.TableID]sweep       // the last search for idle producers that found none
}

// firstKept is the first change of a partition that the log has.
type firstKept struct {
	offset    log.Offset
	timestamp int64
}

// New returns an Enforcer for which all tables are due.
func New(n *host.Node, o Options) *Enforcer {
	return &Enforcer{
		node: n, options: o,
		next: map[log.TableID]time.Time{}, oldest: map[log.Partition]firstKept{}, swept: map[log.TableID]sweep{},
	}
}

// Run enforces the limits of the tables that are due.
func (r *Enforcer) Run(ctx context.Context) error {
	tables, err := r.trimmedTables()
	errs := []error{err, r.options.Garbage.RemoveObsolete()}
	for _, t := range tables {
		errs = append(errs, r.Enforce(ctx, t))
	}
	return errors.Join(errs...)
}

// Reschedule makes all tables due.
func (r *Enforcer) Reschedule() { clear(r.next) }

// MakeDue makes one table due.
func (r *Enforcer) MakeDue(id log.TableID) { delete(r.next, id) }

// Enforce enforces the limits of t now.
func (r *Enforcer) Enforce(ctx context.Context, t *catalog.Table) error {
	if err := r.table(ctx, t); err != nil {
		return fmt.Errorf("retention of %s: %w", t.QualifiedName(), err)
	}
	return nil
}

// TrimLog removes the flushed changes of t that exceed its limits from the log.
func (r *Enforcer) TrimLog(ctx context.Context, t *catalog.Table) error {
	if t.Evicts {
		return r.trimEvents(ctx, t)
	}
	return r.write(ctx, t, r.moveStarts)
}

// TrimBatches removes the batches of a topic that are no longer needed.
func (r *Enforcer) TrimBatches(ctx context.Context, t *catalog.Table) error {
	return r.write(ctx, t, r.moveBatches)
}

// PlanCut plans to remove the changes before ends from the log, regardless of limits.
func (r *Enforcer) PlanCut(ends map[log.PartitionID]log.Offset) host.Plan {
	return func(v *materializer.View, t *catalog.Table) ([]*mutation.Batch, error) {
		logs, err := r.logs(v, t)
		starts := map[log.PartitionID]log.Start{}
		for _, l := range logs {
			if end := ends[l.id.ID]; err == nil && end > l.from {
				starts[l.id.ID], err = r.startAt(l.id, end)
			}
		}
		b, failed := manifest.MoveStarts(v, t, starts, r.node.Now())
		return []*mutation.Batch{b}, errors.Join(err, failed)
	}
}

// trimmedTables lists the due tables whose logs this node trims.
func (r *Enforcer) trimmedTables() ([]*catalog.Table, error) {
	duties := r.node.Duties()
	kept := duties.Kept()
	return r.tables(func(t *catalog.Table) bool {
		if t.ID < catalog.FirstUserTable { // one with several partitions has one in each group
			return !catalog.KeepsLog(t.ID) && (kept.Has(1) || t.Partitions > 1 && kept != 0)
		}
		return duties.Has(t.ID)
	})
}

func isCompacted(t *catalog.Table) bool { return t.Topic != nil && t.Topic.Compacts() }

// tables lists the wanted tables that are due, and forgets dropped ones.
func (r *Enforcer) tables(wanted func(*catalog.Table) bool) (due []*catalog.Table, err error) {
	all, err := host.Read(r.node, func(v *materializer.View) ([]*catalog.Table, error) { return v.Catalog().AllTables(), nil })
	if err != nil {
		return nil, err
	}
	now := r.node.Clock.Now()
	seen := map[log.TableID]time.Time{}
	for _, t := range all {
		if !wanted(t) {
			continue
		}
		seen[t.ID] = r.next[t.ID]
		if !r.isDue(t, now) {
			continue
		}
		seen[t.ID] = now.Add(r.interval(t))
		due = append(due, t)
	}
	r.next = seen
	maps.DeleteFunc(r.oldest, func(p log.Partition, _ firstKept) bool { return seen[p.Table].IsZero() })
	maps.DeleteFunc(r.swept, func(id log.TableID, _ sweep) bool { return seen[id].IsZero() })
	return due, nil
}

// isDue reports whether t's turn has come, or the clock was set back since its last turn.
func (r *Enforcer) isDue(t *catalog.Table, now time.Time) bool {
	wait := r.next[t.ID].Sub(now)
	return wait <= 0 || wait > r.options.RetentionInterval+clock.MaxSkew
}

// interval is how often t is looked at: often enough that its starts lag by a tenth of its age at
// most. A topic with a local size limit is looked at in every round.
func (r *Enforcer) interval(t *catalog.Table) time.Duration {
	if t.Topic.LocalRetention().Bytes < limit.Unlimited {
		return 0
	}
	return min(time.Duration(r.limits(t).Age/10), r.options.RetentionInterval)
}

// unflushedLimits returns what the system tables that are not flushed keep of their changes: enough
// to see what happened.
func unflushedLimits() limit.Retention {
	return limit.Retention{Age: limit.Duration(24 * time.Hour), Bytes: 64 << 20}
}

// limits returns what t may keep of its flushed changes in the log.
func (r *Enforcer) limits(t *catalog.Table) limit.Retention {
	l, local := r.TotalLimits(t), t.Topic.LocalRetention()
	if !r.node.Held(t.Created) {
		l.Age = min(l.Age, local.Age)
	}
	l.Bytes = min(l.Bytes, local.Bytes)
	return l
}

// TotalLimits returns what t may keep in the log and in remote segments together. The rows of a stream
// leave them with their TTL at the latest, and those of other tables with their history.
func (r *Enforcer) TotalLimits(t *catalog.Table) limit.Retention {
	if !catalog.KeepsLog(t.ID) {
		return unflushedLimits()
	}
	l := r.retention(t)
	l.Age = min(l.Age, ownTTL(t), history.Age(t), cmp.Or(t.Options.LocalRetention, limit.Unlimited))
	if isCompacted(t) {
		l.Age = min(l.Age, compactAfter, limit.Duration(CompactionDelay(t)))
	}
	if r.node.Held(t.Created) {
		l.Age = limit.Unlimited
	}
	return l
}

// retention returns the retention that t or the server has set.
func (r *Enforcer) retention(t *catalog.Table) limit.Retention {
	if t.Topic.KeepsAll() {
		return limit.Retention{Age: limit.Unlimited, Bytes: limit.Unlimited}
	}
	return t.Options.Or(r.options.Retention)
}

func (r *Enforcer) table(ctx context.Context, t *catalog.Table) error {
	if t.Topic != nil || r.limits(t) != (limit.Retention{Age: limit.Unlimited, Bytes: limit.Unlimited}) {
		if err := r.TrimLog(ctx, t); err != nil {
			return err
		}
	}
	if t.Topic != nil {
		if err := r.TrimBatches(ctx, t); err != nil {
			return err
		}
	}
	if t.ID >= catalog.FirstUserTable {
		if err := r.forgetProducers(ctx, t); err != nil {
			return err
		}
	}
	if r.ttl(t) == limit.Unlimited {
		return nil
	}
	return errors.Join(r.write(ctx, t, r.redate), r.options.Locks.Soon(t.ID, func() error { return r.write(ctx, t, r.expire) }))
}

// planner makes a batch, nil if there is nothing to do, and tells what to do once it is applied,
// nil for nothing.
type planner func(*materializer.View, *catalog.Table) (b *mutation.Batch, done func(), err error)

// write applies the batch that plan makes of a fresh view. A conflict is not an error.
func (r *Enforcer) write(ctx context.Context, t *catalog.Table, plan planner) error {
	var done func()
	b, err := host.Read(r.node, func(v *materializer.View) (b *mutation.Batch, err error) {
		if current := v.Catalog().TableByID(t.ID); current != nil {
			b, done, err = plan(v, current)
		}
		return b, err
	})
	if b == nil || err != nil {
		return err
	}
	if _, err := r.node.Writer.Write(ctx, b); err != nil {
		if problem.Is(err, problem.VersionConflict) || problem.Is(err, problem.DuplicateKey) || problem.Is(err, problem.UnknownTable) {
			return nil
		}
		return err
	}
	if done != nil {
		done()
	}
	return nil
}

// limitedLogs returns the logs of t with the offsets at which they are to begin.
func (r *Enforcer) limitedLogs(v *materializer.View, t *catalog.Table) ([]*partitionLog, error) {
	logs, err := r.logs(v, t)
	if t.ID < catalog.FirstUserTable {
		kept := r.node.Duties().Kept()
		logs = slices.DeleteFunc(logs, func(l *partitionLog) bool { return !kept.Has(v.Catalog().GroupOf(l.id)) })
	}
	if err == nil {
		err = r.applyLimits(t, logs, r.limits(t))
	}
	if err != nil {
		return nil, err
	}
	return logs, cmp.Or(r.keepOpenSpan(v, t, logs), r.keepDroppedColumns(v, t, logs))
}

// moveStarts plans where the log of t is to begin.
func (r *Enforcer) moveStarts(v *materializer.View, t *catalog.Table) (*mutation.Batch, func(), error) {
	logs, err := r.limitedLogs(v, t)
	if err != nil {
		return nil, nil, gone(err)
	}
	starts := map[log.PartitionID]log.Start{}
	// a system table may have partitions in several, which cannot be written to at once: the others
	// come at their next turn
	group := log.GroupID(0)
	for _, l := range logs {
		of := v.Catalog().GroupOf(l.id)
		if l.to > l.from && (group == 0 || group == of) {
			group = of
			if starts[l.id.ID], err = r.startAt(l.id, l.to); err != nil {
				return nil, nil, gone(err)
			}
		}
	}
	if len(starts) == 0 {
		return nil, nil, nil
	}
	b, err := manifest.MoveStarts(v, t, starts, r.node.Now())
	return b, nil, err
}

// keepOpenSpan keeps the changes of a view's unfinished result in the log, whose readers wait for its end.
func (r *Enforcer) keepOpenSpan(v *materializer.View, t *catalog.Table, logs []*partitionLog) error {
	whole, err := r.node.Spans.LastWhole(t.ID, v.Position())
	if err != nil || whole.Covers(v.Position()) {
		return err
	}
	for _, l := range logs {
		first, err := r.node.Log.OffsetBehind(l.id, whole.Part(v.Catalog().GroupOf(l.id)).Index)
		if err != nil {
			return err
		}
		l.to = min(l.to, first)
	}
	return nil
}

// applyLimits moves partitionLog.to past what limits remove, and what clients have deleted of a topic.
func (r *Enforcer) applyLimits(t *catalog.Table, logs []*partitionLog, limits limit.Retention) error {
	if t.Topic != nil {
		if err := r.shortenTopic(t, logs, limits.Bytes); err != nil {
			return err
		}
		limits.Bytes = limit.Unlimited
	}
	if limits.Age < limit.Unlimited {
		if err := r.byAge(logs, time.Duration(limits.Age)); err != nil {
			return err
		}
	}
	if limits.Bytes < limit.Unlimited {
		return r.byBytes(logs, int64(limits.Bytes))
	}
	return nil
}

// gone returns nil for the error that a change was removed concurrently.
func gone(err error) error {
	if problem.Is(err, problem.Trimmed) {
		return nil
	}
	return err
}

// partitionLog says which changes of a partition may be removed: those from from to before flushed,
// which is the end for tables that are not flushed. Those before to will be removed.
type partitionLog struct {
	id                log.Partition
	from, to, flushed log.Offset
}

// logs omits the partitions of a system table that this node does not serve.
func (r *Enforcer) logs(v *materializer.View, t *catalog.Table) ([]*partitionLog, error) {
	ends, err := manifest.Ends(v, t)
	if err != nil {
		return nil, err
	}
	var logs []*partitionLog
	for i := range t.Partitions {
		id := log.Partition{Table: t.ID, ID: log.PartitionID(i)}
		if t.ID < catalog.FirstUserTable && !v.Catalog().Served().Has(v.Catalog().GroupOf(id)) {
			continue
		}
		start, err := v.Start(id)
		if err != nil {
			return nil, err
		}
		l := &partitionLog{id: id, from: start.Offset, to: start.Offset, flushed: ends[id.ID]}
		if !catalog.KeepsLog(t.ID) {
			if l.flushed, err = v.End(id); err != nil {
				return nil, fmt.Errorf("read end of %s: %w", t.QualifiedName(), err)
			}
		}
		logs = append(logs, l)
	}
	return logs, nil
}

// byAge plans to remove changes that are older than age. It waits until the oldest is older by a
// tenth more, so that one entry moves the start by that much.
func (r *Enforcer) byAge(logs []*partitionLog, age time.Duration) error {
	oldest := r.node.Now() - age.Microseconds()
	for _, l := range logs {
		if l.from >= l.flushed {
			continue
		}
		first, err := r.firstKept(l)
		if problem.Is(err, problem.Trimmed) {
			continue
		} else if err != nil {
			return err
		}
		// A change from the future may be old: the log knows whether its time was reset.
		if first > oldest-age.Microseconds()/10 && first <= r.node.Now() {
			continue
		}
		to, _, err := r.node.Log.OffsetAtTime(l.id, oldest)
		if err != nil {
			return fmt.Errorf("find changes older than %s in partition %d: %w", age, l.id.ID, err)
		}
		l.to = max(l.to, min(to, l.flushed))
	}
	return nil
}

// firstKept returns the timestamp of l's first change.
func (r *Enforcer) firstKept(l *partitionLog) (int64, error) {
	if known, ok := r.oldest[l.id]; ok && known.offset == l.from {
		return known.timestamp, nil
	}
	record, err := r.record(l.id, l.from)
	if err != nil {
		return 0, err
	}
	r.oldest[l.id] = firstKept{offset: l.from, timestamp: record.Timestamp}
	return record.Timestamp, nil
}

func (r *Enforcer) record(p log.Partition, at log.Offset) (log.Record, error) {
	records, err := r.node.Log.Read(p, at, 1)
	if err != nil {
		return log.Record{}, fmt.Errorf("read log of partition %d at offset %d: %w", p.ID, at, err)
	}
	if len(records) == 0 {
		return log.Record{}, fmt.Errorf("read log of partition %d: it has no offset %d", p.ID, at)
	}
	return records[0], nil
}

// startAt is the start before offset.
func (r *Enforcer) startAt(p log.Partition, offset log.Offset) (log.Start, error) {
	last, err := r.record(p, offset-1)
	return log.Start{Offset: offset, Index: last.Index}, err
}

// byBytes plans to remove the oldest segments of the partitions that have most, until all
// partitions together have at most most bytes. The segments are those of this node; another node's
// may end elsewhere.
func (r *Enforcer) byBytes(logs []*partitionLog, most int64) error {
	segments, sizes, total := map[*partitionLog][]log.SegmentInfo{}, map[*partitionLog]int64{}, int64(0)
	for _, l := range logs {
		infos, err := r.node.Log.Segments(l.id)
		if err != nil {
			return fmt.Errorf("list segments of partition %d: %w", l.id.ID, err)
		}
		for _, info := range infos {
			if info.End > l.to {
				segments[l] = append(segments[l], info)
				sizes[l] += info.Bytes
			}
		}
		total += sizes[l]
	}
	for total > most {
		var largest *partitionLog
		for _, l := range logs {
			if s := segments[l]; len(s) > 0 && s[0].Sealed && s[0].End <= l.flushed && (largest == nil || sizes[l] > sizes[largest]) {
				largest = l
			}
		}
		if largest == nil {
			return nil
		}
		oldest := segments[largest][0]
		largest.to = oldest.End
		segments[largest] = segments[largest][1:]
		sizes[largest] -= oldest.Bytes
		total -= oldest.Bytes
	}
	return nil
}
