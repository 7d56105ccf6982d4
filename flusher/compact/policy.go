package compact

import (
	"context"
	"errors"
	"slices"
	"time"

	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/flusher/retention"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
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
	needed            bool             // one of the runs would be rewritten even alone
	expired           manifest.Cutoffs // the rows that are omitted
}

// add appends a run to the step, and reports whether the step is full.
func (s *compactionStep) add(run manifest.Run, fileRows int64) bool {
	s.runs = append(s.runs, run)
	s.rows, s.kept, s.bytes = s.rows+run.Rows, s.kept+run.Kept, s.bytes+run.Bytes
	return s.kept >= stepFiles*fileRows || s.bytes >= stepBytes
}

// wouldProlong reports whether merging run into the step could let rows outlive their lifetime by more
// than its slack. A run expires as a whole.
func (s *compactionStep) wouldProlong(run *manifest.Run, l retention.Lifetime) bool {
	window := max(1, l.Slack.Microseconds())
	return len(s.runs) > 0 && run.Files[0].Created/window != s.runs[0].Files[0].Created/window
}

// compactionSteps returns the worthwhile steps over runs.
func (c *Compactor) compactionSteps(ctx context.Context, files *history.Table, runs []manifest.Run, full bool) (steps []compactionStep) {
	var s compactionStep
	t, place := files.Definition, c.options.Commits.PlaceOf(files.Catalog, files.Definition)
	lifetime := c.options.Lifetime(t)
	if first, ok := c.expiryStep(files, runs, lifetime, full); ok {
		return []compactionStep{first}
	}
	end := func(closed bool) {
		if s.needed || len(s.runs) > 1 && (full || closed || len(s.runs) >= c.options.CompactAfter) {
			steps = append(steps, s)
		}
		s = compactionStep{}
	}
	for _, run := range runs {
		needed := needsRewrite(t, place, &run, full) || full && c.lacksElementIDs(ctx, t, &run)
		if !needed && (run.Kept >= c.options.FileRows || run.Bytes >= stepBytes/stepFiles || hasDirectCast(t, &run)) {
			end(false)
			continue
		}
		if s.wouldProlong(&run, lifetime) {
			end(false)
		}
		s.needed = s.needed || needed
		if s.add(run, c.options.FileRows) {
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

// Schedule is what Due remembers between its calls. The zero value is ready for use.
type Schedule struct {
	checks map[log.TableID]compactionCheck
}

// compactionCheck is what a Schedule remembers of a table.
type compactionCheck struct {
	table    *catalog.Table
	manifest int64     // the number at the last check
	checked  time.Time // when the steps were last planned
	trimmed  time.Time // when the history was last checked
}

// compactionRetry is the time after which a table is checked although it has not changed, so that a
// failed or canceled compaction is repeated.
const compactionRetry = 10 * time.Minute

// Due returns the tables that need a compaction. An error of one table does not hide the others.
func (c *Compactor) Due(ctx context.Context, v *materializer.View, s *Schedule) (due []*catalog.Table, err error) {
	numbers, err := manifest.ServedVersions(v)
	before := s.checks
	s.checks = make(map[log.TableID]compactionCheck, len(numbers))
	duties := c.node.Duties()
	for id, number := range numbers {
		t, check := v.Catalog().TableByID(id), before[id]
		if t == nil || !duties.Has(id) {
			continue
		}
		yes, failed := c.isDue(ctx, v, t, number, &check)
		s.checks[id], err = check, errors.Join(err, failed)
		if yes {
			due = append(due, t)
		}
	}
	return due, err
}

func (c *Compactor) isDue(ctx context.Context, v *materializer.View, t *catalog.Table, number int64, last *compactionCheck) (bool, error) {
	now := c.node.Clock.Now()
	trim := history.Age(t) != limit.Unlimited && clock.Elapsed(last.trimmed, now, time.Duration(history.Age(t)/10))
	if !trim && last.table == t && last.manifest == number && !clock.Elapsed(last.checked, now, compactionRetry) {
		return false, nil
	}
	last.table, last.manifest, last.checked = t, number, now
	if trim {
		last.trimmed = now
	}
	files, err := readTrimmable(v, t)
	if err != nil {
		return false, err
	}
	return trim && !c.node.Held(t.Created) && mayTrim(files) || len(c.compactionSteps(ctx, files, files.Runs(), false)) > 0, nil
}

// StartForReader starts a full compaction for an Iceberg reader, which has no privilege to do so. It
// returns the active full compaction if there is one, and "" if all files have the current form. It
// does not repeat a job that was killed or has failed recently.
func (c *Compactor) StartForReader(ctx context.Context, t *catalog.Table) (id string, err error) {
	err = c.requested.With(ctx, t.ID, func() (err error) {
		// The actor is asked first, because a job records its end before it becomes inactive.
		id, err = c.options.Jobs.Active(ctx, job.Task{Kind: job.Compact, Table: t.ID, Full: true})
		if err != nil || id != "" {
			return err
		}
		files, err := host.ReadTable(c.node, t.ID, func(v *materializer.View, t *catalog.Table) (*history.Table, error) {
			if err := checkEarlierCompactions(v, t, c.node.Clock.Now()); err != nil {
				return nil, err
			}
			return history.Read(v, t)
		})
		if err == nil && slices.ContainsFunc(files.Runs(), func(run manifest.Run) bool {
			return run.Files[0].Schema != files.Definition.Schema().Version || c.lacksElementIDs(ctx, files.Definition, &run)
		}) {
			id, err = c.options.Jobs.Start(ctx, job.Request{Kind: job.Compact, Full: true, Table: files.Definition})
		}
		return err
	})
	return id, err
}

// checkEarlierCompactions fails if, since t was last altered, one of its compactions was killed or has
// failed within compactionRetry.
func checkEarlierCompactions(v *materializer.View, t *catalog.Table, now time.Time) error {
	definition, err := host.SystemRow(v, catalog.SystemTables, t.Namespace, t.Name)
	if err != nil {
		return err
	}
	for r, err := range v.Scan(v.Catalog().TableByID(catalog.SystemJobs), 0, storage.Range{}) {
		if err != nil {
			return err
		}
		s := job.Decode(r.Row)
		if s.Kind != job.Compact || s.Namespace != t.Namespace || s.Table != t.Name || r.Timestamp < definition.Timestamp {
			continue
		}
		if s.Error == job.ErrKilled.Error() || s.State == job.Failed && !clock.Elapsed(time.UnixMicro(s.Finished), now, compactionRetry) {
			return problem.New(problem.NotReady, "the data files of %s must be rewritten, but job %s has ended as %s", t.QualifiedName(), s.ID, s.State).
				WithHint("ask a user with the FLUSH privilege to run COMPACT TABLE")
		}
	}
	return nil
}

// lacksElementIDs reports whether a run has lists in the form of earlier releases, which Iceberg
// readers cannot read. It is false if the run cannot be read.
func (c *Compactor) lacksElementIDs(ctx context.Context, t *catalog.Table, run *manifest.Run) bool {
	schema := t.SchemaAt(run.Files[0].Schema)
	if schema == nil || !slices.ContainsFunc(schema.Columns, func(column row.Column) bool { return column.Type.Kind == datum.List }) {
		return false
	}
	layout, err := datafile.NewLayout(schema)
	if err != nil {
		return false
	}
	object, err := c.node.Files(ctx).Open(run.Files[0].Path)
	if err != nil {
		return false
	}
	defer object.Close()
	r, err := datafile.NewReader(layout, object, object.Size())
	return err == nil && !r.HasElementIDs()
}
