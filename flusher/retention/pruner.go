package retention

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"time"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Pruner removes old rows from system tables. flusher.Options describes its settings. It is not safe
// for concurrent use.
type Pruner struct {
	Node      *host.Node
	KeepJobs  int
	AuditAge  limit.Duration
	AuditRows limit.Count

	checked time.Time     // when snapshots were last expired
	pause   time.Duration // until the next check
}

// ExpireSnapshots removes the expired Iceberg snapshots that package lake has published. On a full disk,
// it also removes those that may pin replaced files, so that readers never keep writers waiting.
func (p *Pruner) ExpireSnapshots(ctx context.Context) error {
	now, full, kept := p.Node.Clock.Now(), p.Node.Full(), p.Node.Duties().Kept()
	if kept == 0 || !full && !clock.Elapsed(p.checked, now, p.pause) {
		return nil
	}
	var next int64
	batches, err := host.Read(p.Node, func(v *materializer.View) (batches map[log.TableID]*mutation.Batch, err error) {
		batches, next, err = manifest.ExpireSnapshots(v, now.UnixMicro(), full)
		return batches, err
	})
	if err != nil {
		return err
	}
	for id, b := range batches {
		if !kept.Has(p.Node.State.Catalog().GroupOf(log.Partition{Table: id})) {
			continue
		}
		if err := p.Node.Attempt(ctx, b); err != nil {
			return fmt.Errorf("expire snapshots: %w", err)
		}
	}
	p.checked, p.pause = now, 0
	if next != math.MaxInt64 {
		p.pause = min(time.UnixMicro(next).Sub(now), time.Minute)
	}
	return nil
}

// Prune removes the oldest ended jobs from system.jobs until KeepJobs of each kind are left, and
// the entries of the audit log that are too old or too many.
func (p *Pruner) Prune(ctx context.Context) error {
	return errors.Join(p.remove(ctx, catalog.SystemJobs, p.isOldJob()), p.remove(ctx, catalog.SystemAuditLog, p.isOldEntry()))
}

// isOldJob returns a function that is asked for each job, the newest first.
func (p *Pruner) isOldJob() func(row.Row) bool {
	kept := map[string]int{}
	return func(r row.Row) bool {
		s := job.Decode(r)
		if !s.State.Ended() {
			return false
		}
		kept[s.Kind]++
		return kept[s.Kind] > p.KeepJobs
	}
}

// isOldEntry returns a function that is asked for each entry of the audit log, the newest first.
// Refusals are counted separately, so that password guessing displaces no other entries.
func (p *Pruner) isOldEntry() func(row.Row) bool {
	const at, outcome = 1, 6
	var done, refused int64
	oldest := p.Node.Clock.Now().Add(-time.Duration(p.AuditAge)).UnixMicro()
	if p.Node.Held(0) {
		oldest = 0
	}
	return func(r row.Row) bool {
		kept := &done
		if r.Column(outcome).Str() == audit.Refused {
			kept = &refused
		}
		*kept++
		return p.Node.Log.Corrected(r.Column(at).Int()) < oldest || *kept > int64(p.AuditRows)
	}
}

// maxPruned bounds how many rows go at once.
const maxPruned = 10_000

// remove removes the old rows of a system table whose ids sort by time.
func (p *Pruner) remove(ctx context.Context, table log.TableID, isOld func(row.Row) bool) error {
	ms, err := host.ReadTable(p.Node, table, func(v *materializer.View, t *catalog.Table) ([]mutation.Mutation, error) { return p.old(v, t, isOld) })
	if err != nil || len(ms) == 0 {
		return err
	}
	if _, err := p.Node.WriteAsRoot(ctx, ms...); err != nil {
		return fmt.Errorf("remove old rows of a system table: %w", err)
	}
	return nil
}

func (p *Pruner) old(v *materializer.View, t *catalog.Table, isOld func(row.Row) bool) (ms []mutation.Mutation, err error) {
	for r, err := range p.newestFirst(v, t) {
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", t.QualifiedName(), err)
		}
		if !isOld(r.Row) || len(ms) == maxPruned {
			continue
		}
		m, err := t.KeyMutation(mutation.Remove, []datum.Value{datum.TextOf(r.Row.Column(0).Str())})
		if err != nil {
			return nil, fmt.Errorf("encode the key of a row of %s: %w", t.QualifiedName(), err)
		}
		m.Miss = mutation.Skip
		ms = append(ms, m)
	}
	return ms, nil
}

// newestFirst returns the rows of t in descending order of ids. Rows with a time in the future come
// last: they precede a reset of the time, and must not displace the rows after it.
func (p *Pruner) newestFirst(v *materializer.View, t *catalog.Table) iter.Seq2[materializer.KeyedRow, error] {
	return func(yield func(materializer.KeyedRow, error) bool) {
		for _, future := range []bool{false, true} {
			skipped := false
			for r, err := range v.Scan(t, 0, storage.Range{Reverse: true}) {
				if err == nil && future == (p.Node.Log.Corrected(r.Timestamp) == r.Timestamp) {
					skipped = true
				} else if !yield(r, err) {
					return
				}
			}
			if !skipped {
				return
			}
		}
	}
}
