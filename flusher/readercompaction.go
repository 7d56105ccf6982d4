package flusher

import (
	"context"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// CompactForReader is like Compact for an Iceberg reader, which has no privilege to start jobs. It
// returns the active full compaction if there is one, and "" if all files have the current form. It
// does not repeat a job that was killed or has failed recently.
func (f *Flusher) CompactForReader(ctx context.Context, t *catalog.Table) (id string, err error) {
	err = f.requested.with(ctx, t.ID, func() (err error) {
		// The actor is asked first, because a job records its end before it becomes inactive.
		id, err = ask(ctx, f, func(reply chan<- string) message {
			return findActive{task{kind: kindCompact, table: t.ID, full: true}, reply}
		})
		if err != nil || id != "" {
			return err
		}
		files, err := viewTable(f, t.ID, func(v *materializer.View, t *catalog.Table) (*tableFiles, error) {
			if err := checkEarlierCompactions(v, t, f.options.Clock.Now()); err != nil {
				return nil, err
			}
			return readTableFiles(v, t)
		})
		if err == nil && slices.ContainsFunc(files.Runs(), func(run manifest.Run) bool {
			return run.Files[0].Schema != files.table.Schema().Version || f.lacksElementIDs(ctx, files.table, &run)
		}) {
			id, err = f.Compact(ctx, files.table)
		}
		return err
	})
	return id, err
}

// findActive asks for the ID of the active job of a task; the reply is "" if there is none.
type findActive struct {
	task
	reply chan<- string
}

func (m findActive) handle(a *actor) {
	id := ""
	if j := a.active[m.task]; j != nil {
		id = j.id
	}
	m.reply <- id
}

// checkEarlierCompactions fails if, since t was last altered, one of its compactions was killed or has
// failed within compactionRetry.
func checkEarlierCompactions(v *materializer.View, t *catalog.Table, now time.Time) error {
	key, err := row.EncodeKey(nil, []datum.Value{datum.TextOf(t.Namespace), datum.TextOf(t.Name)})
	if err != nil {
		return err
	}
	definition, err := v.Row(v.Catalog().TableByID(catalog.SystemTables), 0, key)
	if err != nil {
		return err
	}
	for r, err := range v.Scan(v.Catalog().TableByID(catalog.SystemJobs), 0, storage.Range{}) {
		if err != nil {
			return err
		}
		s := decodeStatus(r.Row)
		if s.Kind != kindCompact || s.Namespace != t.Namespace || s.Table != t.Name || r.Timestamp < definition.Timestamp {
			continue
		}
		if s.Error == errKilled.Error() || s.State == Failed && !clock.Elapsed(time.UnixMicro(s.Finished), now, compactionRetry) {
			return problem.New(problem.NotReady, "the data files of %s must be rewritten, but job %s has ended as %s", t.QualifiedName(), s.ID, s.State).
				WithHint("ask a user with the FLUSH privilege to run COMPACT TABLE")
		}
	}
	return nil
}
