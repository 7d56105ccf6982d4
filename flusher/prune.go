package flusher

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// prune removes the oldest ended jobs from system.jobs until o.KeepJobs of each kind are left, and
// the entries of the audit log that are too old or too many.
func (f *Flusher) prune(ctx context.Context) error {
	return errors.Join(f.remove(ctx, catalog.SystemJobs, f.isOldJob()), f.remove(ctx, catalog.SystemAuditLog, f.isOldEntry()))
}

// isOldJob returns a function that is asked for each job, the newest first.
func (f *Flusher) isOldJob() func(row.Row) bool {
	kept := map[string]int{}
	return func(r row.Row) bool {
		s := decodeStatus(r)
		if !s.State.Ended() {
			return false
		}
		kept[s.Kind]++
		return kept[s.Kind] > f.options.KeepJobs
	}
}

// isOldEntry returns a function that is asked for each entry of the audit log, the newest first.
// What was refused is counted by itself: whoever guesses passwords pushes nothing else out.
func (f *Flusher) isOldEntry() func(row.Row) bool {
	const at, outcome = 1, 6
	var done, refused int64
	oldest := f.options.Clock.Now().Add(-time.Duration(f.options.AuditAge)).UnixMicro()
	if f.options.Held(0) {
		oldest = 0
	}
	return func(r row.Row) bool {
		kept := &done
		if r.Column(outcome).Str() == audit.Refused {
			kept = &refused
		}
		*kept++
		return f.options.Log.Corrected(r.Column(at).Int()) < oldest || *kept > int64(f.options.AuditRows)
	}
}

// maxPruned bounds how many rows go at once.
const maxPruned = 10_000

// remove removes the old rows of a system table whose ids sort by time.
func (f *Flusher) remove(ctx context.Context, table log.TableID, isOld func(row.Row) bool) error {
	ms, err := f.old(table, isOld)
	if err != nil || len(ms) == 0 {
		return err
	}
	if _, err := f.options.Writer.Write(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: ms}); err != nil {
		return fmt.Errorf("remove old rows of a system table: %w", err)
	}
	return nil
}

func (f *Flusher) old(table log.TableID, isOld func(row.Row) bool) (ms []mutation.Mutation, err error) {
	v, err := f.options.State.View()
	if err != nil {
		return nil, fmt.Errorf("open view: %w", err)
	}
	defer closeView(v, &err)
	t := v.Catalog().TableByID(table)
	for r, err := range f.newestFirst(v, t) {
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
func (f *Flusher) newestFirst(v *materializer.View, t *catalog.Table) iter.Seq2[materializer.KeyedRow, error] {
	return func(yield func(materializer.KeyedRow, error) bool) {
		for _, future := range []bool{false, true} {
			skipped := false
			for r, err := range v.Scan(t, 0, storage.Range{Reverse: true}) {
				if err == nil && future == (f.options.Log.Corrected(r.Timestamp) == r.Timestamp) {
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
