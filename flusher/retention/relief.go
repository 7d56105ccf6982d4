package retention

import (
	"context"
	"errors"
	"slices"

	"github.com/klauspost/compress/s2"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Changes leave the log only after a flush, and a full disk has no room for a whole flush. So the
// changes that retention wants to remove are flushed in slices that fit into Node.Spare, and
// each slice leaves the log before the next one is written.
const (
	leastSlice = 256 << 10
	mostSlice  = 64 << 20
)

// relief is the next step that frees space of a table.
type relief struct {
	discard *mutation.Batch // removes records of a topic without a flush; nil: none
	records int64           // that discard removes

	slice job.Slice
	more  bool // retention wants to remove more than slice
}

// Relieve frees some space of each table, and reports whether further steps are needed.
func (r *Enforcer) Relieve(ctx context.Context) (more bool, err error) {
	r.Reschedule()
	tables, err := r.trimmedTables()
	errs := []error{err, r.options.Garbage.RemoveObsolete()}
	for _, t := range tables {
		if t.ID >= catalog.FirstUserTable {
			again, err := r.relieveTable(ctx, t)
			more, errs = more || again, append(errs, err)
		}
		errs = append(errs, r.Enforce(ctx, t))
	}
	return more, errors.Join(errs...)
}

func (r *Enforcer) relieveTable(ctx context.Context, t *catalog.Table) (more bool, err error) {
	var step relief
	err = r.write(ctx, t, func(v *materializer.View, t *catalog.Table) (_ *mutation.Batch, _ func(), err error) {
		step, err = r.planRelief(v, t)
		return step.discard, func() {
			r.node.Logger.Warn("the disk is full: deleted records of a topic were removed without a flush", "table", t.QualifiedName(), "records", step.records)
		}, gone(err)
	})
	if err != nil || len(step.slice) == 0 {
		return step.discard != nil, err
	}
	j, err := r.options.Jobs.Submit(ctx, job.Request{Kind: job.Flush, Table: t, Slice: step.slice})
	if err != nil {
		return false, err
	}
	return step.more, j.Await(ctx)
}

func (r *Enforcer) planRelief(v *materializer.View, t *catalog.Table) (relief, error) {
	if t.Topic != nil && (!t.Topic.Deletes() || t.Topic.Staging) {
		return relief{}, nil // a flush frees none of its batches
	}
	due, err := r.overdue(v, t, r.limits(t))
	if err != nil || len(due) == 0 {
		return relief{}, err
	}
	raw, compressed, err := r.rowBytes(due[0])
	if err != nil {
		return relief{}, err
	}
	if t.Topic != nil {
		logged, err := r.loggedBytes(t)
		if err != nil {
			return relief{}, err
		}
		if compressed > logged*3/4 { // Parquet would take as much space as the log
			if step, err := r.planDiscard(v, t); err != nil || step.discard != nil || r.ttl(t) == limit.Unlimited {
				return step, err
			}
		}
	}
	room := min(r.node.Spare()/2, mostSlice)
	if room < leastSlice {
		return relief{}, nil
	}
	return r.planSlice(due, log.Offset(max(room/raw, 1)))
}

// overdue returns the partitions of t in which limits would remove unflushed changes: those from
// flushed to before to.
func (r *Enforcer) overdue(v *materializer.View, t *catalog.Table, limits limit.Retention) ([]*partitionLog, error) {
	logs, err := r.logs(v, t)
	if err != nil {
		return nil, err
	}
	flushed := make([]log.Offset, len(logs))
	for i, l := range logs {
		flushed[i] = l.flushed
		if l.flushed, err = v.End(l.id); err != nil {
			return nil, err
		}
	}
	if err := r.applyLimits(t, logs, limits); err != nil {
		return nil, err
	}
	for i, l := range logs {
		l.flushed = flushed[i]
	}
	return slices.DeleteFunc(logs, func(l *partitionLog) bool { return l.to <= l.flushed }), nil
}

// planSlice takes about so many changes, of one partition after the other, so that whole segments
// are freed early. It does not divide the changes of one write to a partition.
func (r *Enforcer) planSlice(due []*partitionLog, changes log.Offset) (relief, error) {
	step := relief{slice: job.Slice{}}
	for _, l := range due {
		if changes == 0 {
			step.more = true
			break
		}
		n := min(changes, l.to-l.flushed)
		last, err := r.record(l.id, l.flushed+n-1)
		if err != nil {
			return relief{}, err
		}
		end, err := r.node.Log.OffsetBehind(l.id, last.Index)
		if err != nil {
			return relief{}, err
		}
		step.slice[l.id.ID], step.more, changes = end, end < l.to, changes-n
	}
	return step, nil
}

// rowBytes estimates the size of an unflushed change, before and after compression.
func (r *Enforcer) rowBytes(l *partitionLog) (raw, compressed int64, err error) {
	records, err := r.node.Log.Read(l.id, l.flushed, host.ChunkBytes)
	var sample []byte
	for _, record := range records {
		sample = append(sample, record.Data...)
	}
	n := int64(max(len(records), 1))
	return int64(len(sample))/n + 1, int64(len(s2.EncodeSnappy(nil, sample))) / n, err
}

// loggedBytes estimates how much of the log a record of a topic takes.
func (r *Enforcer) loggedBytes(t *catalog.Table) (int64, error) {
	bytes, records := int64(0), int64(0)
	for _, p := range t.LogPartitions() {
		segments, err := r.node.Log.Segments(p)
		if err != nil {
			return 0, err
		}
		for _, s := range segments {
			bytes += s.Bytes
			if p.ID >= log.FirstBatches {
				records += int64(s.End - s.Base)
			}
		}
	}
	return bytes / max(records, 1), nil
}

// planDiscard removes unflushed records of a topic that a client has deleted. It removes those
// beyond the retention only if the topic was altered after its last write: a full disk alone must
// not cost rows.
func (r *Enforcer) planDiscard(v *materializer.View, t *catalog.Table) (relief, error) {
	limits := limit.Retention{Age: limit.Unlimited, Bytes: limit.Unlimited}
	altered, err := r.alteredLast(v, t)
	if err != nil {
		return relief{}, err
	}
	if altered {
		limits = r.TotalLimits(t)
	}
	due, err := r.overdue(v, t, limits)
	if err != nil || len(due) == 0 || t.Topic.Compacts() {
		return relief{}, err
	}
	var step relief
	starts := map[log.PartitionID]log.Start{}
	for _, l := range due {
		if starts[l.id.ID], err = r.startAt(l.id, l.to); err != nil {
			return relief{}, err
		}
		step.records += int64(l.to - l.flushed)
	}
	step.discard, err = manifest.Discard(v, t, starts, r.node.Now())
	return step, err
}

// alteredLast reports whether the definition of t is newer than all of its changes.
func (r *Enforcer) alteredLast(v *materializer.View, t *catalog.Table) (bool, error) {
	definition, err := host.SystemRow(v, catalog.SystemTables, t.Namespace, t.Name)
	if err != nil {
		return false, err
	}
	for i := range t.Partitions {
		p := log.Partition{Table: t.ID, ID: log.PartitionID(i)}
		_, later, err := r.node.Log.OffsetAtTime(p, definition.Timestamp)
		if err != nil || later != 0 {
			return false, err
		}
	}
	return true, nil
}
