package flusher

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
)

// A step of a compaction takes no further run once it has stepFiles times Options.FileRows rows to
// write, or stepBytes to read.
const (
	stepFiles = 4
	stepBytes = 256 << 20
)

// compactionStep is a sequence of consecutive runs that are rewritten as one.
type compactionStep struct {
	runs              []manifest.Run
	rows, kept, bytes int64
	needed            bool // one of the runs would be rewritten even alone
}

// compactionSteps returns the worthwhile steps over runs.
func (f *Flusher) compactionSteps(ctx context.Context, files *tableFiles, runs []manifest.Run, full bool) (steps []compactionStep) {
	var s compactionStep
	t, place := files.table, f.placeOf(files.catalog, files.table)
	end := func(closed bool) {
		if s.needed || len(s.runs) > 1 && (full || closed || len(s.runs) >= f.options.CompactAfter) {
			steps = append(steps, s)
		}
		s = compactionStep{}
	}
	for _, run := range runs {
		needed := needsRewrite(t, place, &run, full) || full && f.lacksElementIDs(ctx, t, &run)
		if !needed && (run.Kept >= f.options.FileRows || run.Bytes >= stepBytes/stepFiles || hasDirectCast(t, &run)) {
			end(false)
			continue
		}
		// A run expires as a whole, so merging may prolong the life of a row by a tenth at most.
		if len(s.runs) > 0 && run.Files[0].Created/ttlWindow(t) != s.runs[0].Files[0].Created/ttlWindow(t) {
			end(false)
		}
		s.runs, s.needed = append(s.runs, run), s.needed || needed
		s.rows, s.kept, s.bytes = s.rows+run.Rows, s.kept+run.Kept, s.bytes+run.Bytes
		if s.kept >= stepFiles*f.options.FileRows || s.bytes >= stepBytes {
			end(true)
		}
	}
	end(false)
	return steps
}

// hasDirectCast reports whether a run precedes a type change that is not stepwise. Such a change can
// give a value different texts in queries and in reads by key, and a merge would keep the latter.
func hasDirectCast(t *catalog.Table, run *manifest.Run) bool {
	return slices.ContainsFunc(t.Schema().Columns, func(c row.Column) bool {
		casts := row.Casts(t.Versions[run.Files[0].Schema-1:], c.ID)
		return len(casts) > 0 && casts[0].From == nil
	})
}

// ttlWindow returns a tenth of the TTL of t in microseconds.
func ttlWindow(t *catalog.Table) int64 { return max(1, time.Duration(ttl(t)/10).Microseconds()) }

// needsRewrite reports whether a run is rewritten regardless of its size. It must be false for the
// result of the rewrite.
func needsRewrite(t *catalog.Table, place manifest.Place, run *manifest.Run, full bool) bool {
	if manifest.PlaceOf(run.Files[0].Path) != place {
		return true
	}
	if full {
		return run.Kept < run.Rows || run.Files[0].Schema != t.Schema().Version
	}
	return 2*run.Kept <= run.Rows
}

// compactionCheck is what the scheduler remembers of a table.
type compactionCheck struct {
	table    *catalog.Table
	manifest int64     // the number at the last check
	checked  time.Time // when the steps were last planned
	trimmed  time.Time // when the history was last checked
}

// compactionRetry is the time after which a table is checked although it has not changed, so that a
// failed or canceled compaction is repeated.
const compactionRetry = 10 * time.Minute

// startCompactions starts the compactions that are due.
func (s *scheduler) startCompactions(ctx context.Context) error {
	due, err := s.dueCompactions(ctx)
	for _, t := range due {
		if _, err := s.flusher.start(ctx, startJob{kind: kindCompact, table: t, aside: true}); err != nil {
			return fmt.Errorf("compact %s: %w", t.QualifiedName(), err)
		}
		s.started++
	}
	return err
}

func (s *scheduler) dueCompactions(ctx context.Context) (due []*catalog.Table, err error) {
	v, err := s.flusher.options.State.View()
	if err != nil {
		return nil, fmt.Errorf("open view: %w", err)
	}
	defer closeView(v, &err)
	numbers, err := manifest.Versions(v)
	before := s.compactions
	s.compactions = make(map[log.TableID]compactionCheck, len(numbers))
	for id, number := range numbers {
		t, check := v.Catalog().TableByID(id), before[id]
		if t == nil {
			continue
		}
		yes, failed := s.isCompactionDue(ctx, v, t, number, &check)
		if s.compactions[id], err = check, errors.Join(err, failed); yes {
			due = append(due, t)
		}
	}
	return due, err
}

func (s *scheduler) isCompactionDue(ctx context.Context, v *materializer.View, t *catalog.Table, number int64, last *compactionCheck) (bool, error) {
	now := s.flusher.options.Clock.Now()
	trim := historyOf(t) != limit.Unlimited && clock.Elapsed(last.trimmed, now, time.Duration(historyOf(t)/10))
	if !trim && last.table == t && last.manifest == number && !clock.Elapsed(last.checked, now, compactionRetry) {
		return false, nil
	}
	if last.table, last.manifest, last.checked = t, number, now; trim {
		last.trimmed = now
	}
	files, err := readTrimmable(v, t)
	if err != nil {
		return false, err
	}
	return trim && !s.flusher.options.Held(t.Created) && files.mayTrim() || len(s.flusher.compactionSteps(ctx, files, files.Runs(), false)) > 0, nil
}
