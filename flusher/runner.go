package flusher

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// progressInterval is how often a job writes its progress to system.jobs.
const progressInterval = time.Second

// recordTimeout bounds how long the last status of a job may take to be written.
const recordTimeout = 10 * time.Second

// runner is the goroutine of one job.
type runner struct {
	flusher  *Flusher
	job      *job
	status   Status
	reported time.Time // when progress was last written
	retryID  string    // replaces the job's ID in the folders of a repeated attempt
	batches  int       // written so far; numbers their idempotency keys
}

func (r *runner) run() {
	ctx := r.job.context
	err := r.record(ctx)
	close(r.job.recorded)
	if err == nil {
		r.flusher.owned.Go(func() { r.watch(ctx) })
		err = r.work(ctx)
	}
	if err != nil {
		r.cancelIfObsolete()
		if cause := context.Cause(ctx); errors.Is(cause, errDeposed) || errors.Is(cause, errDropped) {
			err = cause
		}
	}
	r.finish(ctx, err)
}

// watch cancels the job when it cannot succeed. ctx ends with the job.
func (r *runner) watch(ctx context.Context) {
	for clock.Sleep(ctx, leadInterval/4) {
		r.cancelIfObsolete()
	}
}

// cancelIfObsolete cancels the job if this node has stopped leading, or the table was dropped.
func (r *runner) cancelIfObsolete() {
	if o := &r.flusher.options; !o.Leads() {
		r.job.cancel(errDeposed)
	} else if o.State.Catalog().TableByID(r.job.table) == nil {
		r.job.cancel(errDropped)
	}
}

// work waits for its turn, then does the job.
func (r *runner) work(ctx context.Context) error {
	select {
	case <-r.flusher.recovered:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if r.job.kind == kindCompact {
		return r.inSlot(ctx, r.flusher.compacting, r.compact)
	}
	if r.job.kind == kindRepair {
		return r.inSlot(ctx, r.flusher.compacting, r.repair)
	}
	return r.flusher.locks.with(ctx, r.job.table, func() error { return r.inSlot(ctx, r.flusher.slots, r.flush) })
}

// inSlot waits for one of the slots, and calls run as a running job.
func (r *runner) inSlot(ctx context.Context, of *slots, run func(context.Context) error) error {
	slots := r.slotsOf(of)
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	r.status.State, r.status.Started = Running, r.now()
	if err := r.record(ctx); err != nil {
		return err
	}
	r.reported = r.flusher.options.Clock.Now()
	return r.retryConflicts(ctx, run)
}

func (r *runner) now() int64 { return clock.Micros(r.flusher.options.Clock) }

// record writes the status to system.jobs and tells it to the actor.
func (r *runner) record(ctx context.Context) error {
	r.tell()
	if err := r.flusher.record(ctx, &r.status); err != nil {
		return fmt.Errorf("record job %s as %s: %w", r.status.ID, r.status.State, err)
	}
	return nil
}

func (r *runner) tell() { r.flusher.actor.mailbox <- jobStatus{job: r.job, status: r.status} }

// record writes s to system.jobs, unless the job has ended there. A former leader must not revive it.
func (f *Flusher) record(ctx context.Context, s *Status) error {
	m, err := f.statusMutation(s)
	if err == nil {
		m.Where, m.Miss = expr.Binary{Op: "OR", L: inState(Created), R: inState(Running)}, mutation.Skip
		_, err = f.options.Writer.Write(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: []mutation.Mutation{m}})
	}
	return err
}

func inState(s JobState) expr.Node {
	return expr.Binary{Op: "=", L: expr.Column{Name: "state"}, R: expr.Literal{Value: datum.TextOf(string(s))}}
}

// statusMutation puts s into system.jobs.
func (f *Flusher) statusMutation(s *Status) (m mutation.Mutation, err error) {
	v, err := f.options.State.View()
	if err != nil {
		return m, fmt.Errorf("open view: %w", err)
	}
	defer closeView(v, &err)
	return s.mutation(v.Catalog().TableByID(catalog.SystemJobs))
}

// progress notes how far the job is. It writes to system.jobs at most every progressInterval; that
// it cannot is no reason to fail.
func (r *runner) progress(ctx context.Context, rows int64, part float64) {
	r.status.Rows, r.status.Progress = rows, part
	now := r.flusher.options.Clock.Now()
	if now.Sub(r.reported) < progressInterval {
		return
	}
	r.reported = now
	if err := r.record(ctx); err != nil && ctx.Err() == nil {
		r.flusher.options.Logger.Warn("flush progress not recorded", "job", r.status.ID, "error", err)
	}
}

// finish records how the job ended. A flush that was committed is recorded by its own batch.
func (r *runner) finish(ctx context.Context, err error) {
	log, f := r.flusher.options.Logger, r.flusher
	switch {
	case err == nil && r.status.State == Completed:
		f.metrics.jobs.WithLabelValues(string(Completed)).Inc()
		log.Info("flush completed", "job", r.status.ID, "table", r.status.Namespace+"."+r.status.Table, "rows", r.status.Rows)
		r.tell()
		return
	case err == nil:
		r.status.State, r.status.Progress = Completed, 1
		if r.job.kind == kindFlush { // it has written no files
			r.status.Location = ""
		}
	case errors.Is(err, errDeposed): // it stays active in system.jobs, so that the leader repeats it
		r.status.State, r.status.Error, r.status.Finished = Failed, err.Error(), r.now()
		r.status.deposed = true
		r.tell()
		return
	case errors.Is(err, errDropped):
		r.status.State, r.status.Error = Failed, err.Error()
	case errors.Is(err, errKilled) || errors.Is(err, errStopped):
		r.status.State, r.status.Error = Cancelled, context.Cause(ctx).Error()
	default:
		r.status.State, r.status.Error = Failed, err.Error()
		if problem.Is(err, problem.DiskFull) {
			f.starved.Store(true)
		}
		log.Error("job failed", "job", r.status.ID, "table", r.status.Namespace+"."+r.status.Table, "error", err)
	}
	f.metrics.jobs.WithLabelValues(string(r.status.State)).Inc()
	r.status.Finished = r.now()
	r.recordEnd(ctx)
	r.tell()
}

// recordEnd writes the final status even if the job was cancelled.
func (r *runner) recordEnd(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	f := r.flusher
	if err := f.record(ctx, &r.status); err != nil {
		f.options.Logger.Error("end of flush job not recorded yet", "job", r.status.ID, "state", r.status.State, "error", err)
		f.lateEnds.add(r.status)
	}
}

// lateEnds are final statuses that could not be written.
type lateEnds struct {
	mu       sync.Mutex
	statuses []Status
}

func (l *lateEnds) add(s ...Status) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.statuses = append(l.statuses, s...)
}

// recordLateEnds tries again to write them, so that no job stays running in system.jobs.
func (f *Flusher) recordLateEnds(ctx context.Context) {
	f.lateEnds.mu.Lock()
	late := f.lateEnds.statuses
	f.lateEnds.statuses = nil
	f.lateEnds.mu.Unlock()
	for len(late) > 0 && f.record(ctx, &late[0]) == nil {
		late = late[1:]
	}
	f.lateEnds.add(late...)
}

// closeView closes v and joins its error to *err.
func closeView(v *materializer.View, err *error) {
	if e := v.Close(); e != nil {
		*err = errors.Join(*err, fmt.Errorf("close view: %w", e))
	}
}
