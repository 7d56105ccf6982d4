package schedule

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call/errorclass"
)

// maxAttempts bounds the repetitions of a run, which may itself be what stops its node.
const maxAttempts = 5

var (
	errCanceled    = errors.New("job canceled")
	errInterrupted = errors.New("the run was interrupted, and may or may not have committed")
	// errPostponed leaves a run to a later attempt, possibly on another node.
	errPostponed = errors.New("schedule: postponed")
)

// attempt claims a new or unfinished run, and runs its command.
func (s *scheduler) attempt(ctx context.Context, j Job, r *Run) (message string, err error) {
	op := mutation.Insert
	if r.Attempts > 0 {
		op = mutation.Upsert
	}
	if s.Log.CatchUpWith(ctx, log.CatalogGroup) != nil || s.Materializer.Catalog().Objects().ByID(j.ID) != j.Object { // a new leader may lag
		return "", errPostponed
	}
	if r.Attempts > 0 && !s.canRepeat(j, r) {
		return "", errInterrupted
	}
	r.Attempts, r.Node = r.Attempts+1, s.Log.Node()
	if err := s.store(ctx, op, r); err != nil {
		s.Logger.Warn("cannot claim a run of a schedule", "job", j.JobID, "error", err)
		return "", errPostponed
	}
	switch message, err = s.Execute(ctx, j, fmt.Sprintf("schedule/%d/%d", j.ID, r.Start)); {
	case problem.Is(err, problem.AlreadyApplied):
		return "an interrupted attempt had committed", nil
	case err == nil:
	case errors.Is(context.Cause(ctx), errCanceled):
		err = errCanceled
	case ctx.Err() != nil, r.Attempts < maxAttempts && (!s.Log.Leads() || isTransient(err)):
		err = errPostponed
	}
	return message, err
}

func isTransient(err error) bool {
	p := errorclass.Problem(err)
	return p.Reason == problem.OutcomeUnknown || slices.Contains([]problem.Code{problem.Serialization, problem.Overloaded}, p.Code)
}

// canRepeat reports whether the job is unchanged, and a commit of the run would still be remembered.
func (s *scheduler) canRepeat(j Job, r *Run) bool {
	const skew = 5 * time.Second
	forgotten := max(s.Materializer.IdempotencyStats().Dropped, s.Clock.Now().Add(-s.Writer.IdempotencyLimits().Age).UnixMicro())
	return j.Active && j.Revision == r.Revision && r.Attempts < maxAttempts && forgotten+skew.Microseconds() < r.Start
}

// finish records the outcome of a run. If that fails, the run stays unfinished and is repeated.
func (s *scheduler) finish(ctx context.Context, r Run, message string, failure error) {
	r.Status, r.Message, r.End = succeeded, message, clock.Micros(s.Clock)
	if p := problem.As(failure); p != nil {
		r.Status, r.Message = failed, "ERROR: "+p.Message
	} else if failure != nil {
		r.Status, r.Message = failed, failure.Error()
	}
	if err := s.store(ctx, mutation.Upsert, &r); err == nil {
		s.runs.WithLabelValues(r.Status).Inc()
	} else if ctx.Err() == nil {
		s.Logger.Warn("cannot record a run of a schedule", "job", r.JobID, "error", err)
	}
}
