package flusher

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// conflictAttempts limits the attempts of a job. A former leader can commit until it learns that it
// has been replaced, which invalidates a step of the new leader.
const conflictAttempts = 10

// retryConflicts calls run again if a concurrent change has invalidated its plan.
func (r *runner) retryConflicts(ctx context.Context, run func(context.Context) error) error {
	o := &r.flusher.options
	for attempt := 1; ; attempt++ {
		err := run(ctx)
		switch {
		case !problem.Is(err, problem.VersionConflict) && !problem.Is(err, problem.DuplicateKey), attempt == conflictAttempts, !o.Leads():
			return err
		case ctx.Err() != nil:
			return context.Cause(ctx)
		}
		o.Logger.Info("job repeated after a conflict", "job", r.status.ID, "error", err)
		r.retryID = newJobID(r.job.kind, o.Clock)
		r.status.Rows, r.status.Progress = 0, 0
	}
}

// attemptID names the folders of the current attempt. A path is never reused, because other nodes may
// have a copy of the discarded file.
func (r *runner) attemptID() string { return cmp.Or(r.retryID, r.status.ID) }

// asConflict turns the error of a step into a VersionConflict if a commit has taken the number of p.
// Its files are orphans from then on, and their removal can cause any error.
func (f *Flusher) asConflict(ctx context.Context, p *plan, err error) error {
	if err == nil || ctx.Err() != nil {
		return err
	}
	number, viewErr := viewTable(f, p.table.ID, func(v *materializer.View, t *catalog.Table) (int64, error) {
		return manifest.Version(v, t.ID)
	})
	if viewErr != nil || number < p.number {
		return err
	}
	return errNumberTaken(p).Because(err)
}

func errNumberTaken(p *plan) *problem.Error {
	return problem.New(problem.VersionConflict, "another job has changed the files of %s", p.table.QualifiedName())
}
