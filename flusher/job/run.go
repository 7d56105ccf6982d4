package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
)

// progressInterval is how often a job writes its progress to system.jobs.
const progressInterval = time.Second

// recordTimeout bounds how long the last status of a job may take to be written.
const recordTimeout = 10 * time.Second

// Run is a job as its work sees it. It belongs to the job's goroutine.
type Run struct {
	Task
	Slice  Slice  // nil: all unflushed changes
	Status Status // the work may change it

	node     *host.Node
	actor    *Actor
	job      *Job
	reported time.Time     // when progress was last written
	reports  chan struct{} // closed when that write has ended; nil before the first
	retryID  string        // replaces the job's ID in the folders of a repeated attempt
	batches  int           // written so far; numbers their idempotency keys
}

// PurgeRun returns a Run for a step of a purge, which is not listed in system.jobs. Its ID is part of
// the idempotency keys, so each attempt needs its own.
func (a *Actor) PurgeRun(table log.TableID) *Run {
	return &Run{Task: Task{Kind: Purge, Table: table}, Status: Status{ID: NewID(Purge, a.node.Clock)}, node: a.node, actor: a, job: &Job{}}
}

func (r *Run) run() {
	ctx := r.job.context
	err := r.record(ctx)
	close(r.job.recorded)
	if err == nil {
		r.actor.watchers.Go(func() { r.watch(ctx) })
		err = r.actor.options.Work(ctx, r)
	}
	if err != nil {
		r.cancelIfObsolete()
		if cause := context.Cause(ctx); errors.Is(cause, errDeposed) || errors.Is(cause, host.ErrDropped) {
			err = cause
		}
	}
	r.finish(ctx, err)
}

// watch cancels the job when it cannot succeed. ctx ends with the job.
func (r *Run) watch(ctx context.Context) {
	for clock.Sleep(ctx, host.LeadInterval/4) {
		r.cancelIfObsolete()
	}
}

// cancelIfObsolete cancels the job if its table was dropped, or another node now maintains it.
func (r *Run) cancelIfObsolete() {
	if r.node.State.Catalog().TableByID(r.Table) == nil {
		r.job.cancel(host.ErrDropped)
	} else if !r.node.Duties().Has(r.Table) {
		r.job.cancel(errDeposed)
	}
}

// InSlot waits for one of the slots, and calls run as a running job.
func (r *Run) InSlot(ctx context.Context, of *Slots, run func(context.Context, *Run) error) error {
	slots := r.slotsOf(of)
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	r.Status.State, r.Status.Started = Running, r.node.Now()
	if err := r.record(ctx); err != nil {
		return err
	}
	r.reported = r.node.Clock.Now()
	return r.retryConflicts(ctx, run)
}

// record writes the status to system.jobs and tells it to the actor.
func (r *Run) record(ctx context.Context) error {
	r.awaitReport()
	r.tell()
	if err := Record(ctx, r.node, &r.Status); err != nil {
		return fmt.Errorf("record job %s as %s: %w", r.Status.ID, r.Status.State, err)
	}
	return nil
}

func (r *Run) tell() {
	s := r.Status
	r.actor.mailbox <- func() { r.actor.update(r.job, s) }
}

// Progress updates the status, and writes it to system.jobs at most every progressInterval. It does not
// wait for the write, which is slow exactly when the job must be fast. A failed write is only logged.
func (r *Run) Progress(ctx context.Context, rows int64, part float64) {
	r.Status.Rows, r.Status.Progress = rows, part
	now := r.node.Clock.Now()
	if now.Sub(r.reported) < progressInterval || r.isReporting() {
		return
	}
	r.tell()
	status, done := r.Status, make(chan struct{})
	r.reported, r.reports = now, done
	go func() {
		defer close(done)
		if err := Record(ctx, r.node, &status); err != nil && ctx.Err() == nil {
			r.node.Logger.Warn("flush progress not recorded", "job", status.ID, "error", err)
		}
	}()
}

func (r *Run) isReporting() bool {
	select {
	case <-r.reports:
		return false
	default:
		return r.reports != nil
	}
}

// awaitReport precedes every other write of the status, which the progress must not overwrite.
func (r *Run) awaitReport() {
	if r.reports != nil {
		<-r.reports
	}
}

// finish records how the job ended. A flush that was committed is recorded by its own batch.
func (r *Run) finish(ctx context.Context, err error) {
	r.awaitReport()
	logger := r.node.Logger
	switch {
	case err == nil && r.Status.State == Completed:
		r.actor.options.Ended(Completed, err)
		logger.Info("flush completed", "job", r.Status.ID, "table", r.Status.Namespace+"."+r.Status.Table, "rows", r.Status.Rows)
		r.tell()
		return
	case err == nil:
		r.Status.State, r.Status.Progress = Completed, 1
		if r.Kind == Flush { // it has written no files
			r.Status.Location = ""
		}
	case errors.Is(err, errDeposed): // it stays active in system.jobs, so that the leader repeats it
		r.Status.State, r.Status.Error, r.Status.Finished = Failed, err.Error(), r.node.Now()
		r.Status.deposed = true
		r.tell()
		return
	case errors.Is(err, host.ErrDropped):
		r.Status.State, r.Status.Error = Failed, err.Error()
	case errors.Is(err, ErrKilled) || errors.Is(err, errStopped):
		r.Status.State, r.Status.Error = Cancelled, context.Cause(ctx).Error()
	default:
		r.Status.State, r.Status.Error = Failed, err.Error()
		logger.Error("job failed", "job", r.Status.ID, "table", r.Status.Namespace+"."+r.Status.Table, "error", err)
	}
	r.actor.options.Ended(r.Status.State, err)
	r.Status.Finished = r.node.Now()
	r.RecordEnd(ctx)
	r.tell()
}

// RecordEnd writes the final status even if the job was cancelled.
func (r *Run) RecordEnd(ctx context.Context) {
	r.awaitReport()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	if err := Record(ctx, r.node, &r.Status); err != nil {
		r.node.Logger.Error("end of flush job not recorded yet", "job", r.Status.ID, "state", r.Status.State, "error", err)
		r.actor.lateEnds.add(r.Status)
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

// RecordLateEnds retries the failed writes of final statuses, so that no job stays running in system.jobs.
func (a *Actor) RecordLateEnds(ctx context.Context) {
	a.lateEnds.mu.Lock()
	late := a.lateEnds.statuses
	a.lateEnds.statuses = nil
	a.lateEnds.mu.Unlock()
	for len(late) > 0 && Record(ctx, a.node, &late[0]) == nil {
		late = late[1:]
	}
	a.lateEnds.add(late...)
}

// CauseOf replaces an error with the cause of the end of ctx, if it has ended.
func CauseOf(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// conflictAttempts limits the attempts of a job. A former leader can commit until it learns that it
// has been replaced, which invalidates a step of the new leader.
const conflictAttempts = 10

// retryConflicts calls run again if a concurrent change has invalidated its plan.
func (r *Run) retryConflicts(ctx context.Context, run func(context.Context, *Run) error) error {
	for attempt := 1; ; attempt++ {
		err := run(ctx, r)
		switch {
		case !problem.Is(err, problem.VersionConflict) && !problem.Is(err, problem.DuplicateKey), attempt == conflictAttempts, !r.node.Duties().Has(r.Table):
			return err
		case ctx.Err() != nil:
			return context.Cause(ctx)
		}
		r.node.Logger.Info("job repeated after a conflict", "job", r.Status.ID, "error", err)
		r.retryID = NewID(r.Kind, r.node.Clock)
		r.Status.Rows, r.Status.Progress = 0, 0
	}
}

// AttemptID names the folders of the current attempt. A path is never reused, because other nodes may
// have a copy of the discarded file.
func (r *Run) AttemptID() string { return cmp.Or(r.retryID, r.Status.ID) }

// Commit applies the batches that plan builds from a new view.
func (r *Run) Commit(ctx context.Context, table log.TableID, plan host.Plan) error {
	batches, err := host.ReadTable(r.node, table, plan)
	if err == nil {
		_, err = r.WriteAll(ctx, batches)
	}
	return err
}

// WriteAll applies batches in order. After an error, sure reports that the last one will never be
// applied.
func (r *Run) WriteAll(ctx context.Context, batches []*mutation.Batch) (sure bool, err error) {
	r.awaitReport()
	for i, b := range batches {
		b.IdempotencyKey = fmt.Sprintf("flusher/%s/%d", r.Status.ID, r.batches)
		r.batches++
		if sure, err = r.actor.write(ctx, r.Table, b); err != nil {
			return sure || i < len(batches)-1, err
		}
	}
	return false, nil
}

// attempts is how often write tries before it leaves the outcome open.
const attempts = 10

// write applies b, which has an idempotency key. While the outcome is unknown it asks again: the
// same key gives the answer of the first time. A job that is killed meanwhile does not stop it, but
// the end of the Actor does. sure reports that after an error b is certainly not applied and never
// will be.
func (a *Actor) write(ctx context.Context, table log.TableID, b *mutation.Batch) (sure bool, err error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(a.life, cancel)()
	doubt := false // whether an attempt may have been applied
	for range attempts {
		err = a.node.Attempt(ctx, b)
		if err == nil || refused(err) || !doubt && problem.Is(err, problem.DiskFull) {
			return err != nil, err
		}
		doubt = doubt || !problem.Is(err, problem.DiskFull)
		if !a.node.State.Catalog().Serves(table) { // the job must not keep its slot from the other groups
			break
		}
		a.node.Logger.Warn("commit of a flush has no answer yet", "error", err)
		if ctx.Err() != nil {
			break
		}
	}
	return false, err
}

// refused reports whether err is the answer of apply, which is final.
func refused(err error) bool {
	var p *problem.Error
	if !errors.As(err, &p) {
		return false
	}
	switch p.Code {
	case problem.Timeout, problem.Cancelled, problem.Overloaded, problem.DiskFull, problem.ShuttingDown, problem.Internal:
		return false
	default:
		return true
	}
}
