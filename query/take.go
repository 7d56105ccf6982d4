package query

import (
	"context"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

const (
	maxTakeWait = time.Minute
	// leasePoll is how often a waiting TAKE looks for jobs that have become due without a write.
	leasePoll = 100 * time.Millisecond
)

// take runs TAKE.
func (e *Engine) take(ctx context.Context, st call.Statement, terms write.Terms, x parse.Take, out Sink) error {
	wait, err := takeWait(st, x)
	if err != nil {
		return err
	}
	if deadline, ok := ctx.Deadline(); ok { // an empty result is better than a timeout
		wait = min(wait, time.Until(deadline)*9/10)
	}
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return e.writes.Take(ctx, st, terms, x, func(t *catalog.Table) (bool, error) {
		if due, err := e.awaitJob(waiting, t); !due || err != nil {
			return false, err
		}
		if st.Actor != nil {
			if err := e.CheckCaller(st.Actor); err != nil {
				return false, err
			}
		}
		return true, e.policies.RefreshCatalog(ctx, &st.Caller)
	}, out)
}

func takeWait(st call.Statement, x parse.Take) (time.Duration, error) {
	if x.Wait == nil {
		return 0, nil
	}
	v, err := st.Constant(x.Wait)
	if err != nil {
		return 0, err
	}
	d, err := option.Duration(parse.Option{Value: v.String()})
	if err != nil || d < 0 || time.Duration(d) > maxTakeWait {
		return 0, problem.New(problem.InvalidValue, "WAIT needs a duration of at most one minute").WithHint("write '10 seconds' or '500ms'")
	}
	return time.Duration(d), nil
}

// awaitJob waits until ctx ends, and returns true earlier if a job may be due or the queue is gone.
func (e *Engine) awaitJob(ctx context.Context, t *catalog.Table) (bool, error) {
	if s, err := e.Materializer.Readiness().ViewStatus(t, t.Derived.Generations()[0]); err != nil {
		return false, err
	} else if s.Stopped {
		return false, problem.New(problem.InvalidDefinition, "queue %s no longer receives jobs", t.QualifiedName()).
			WithHint("system.materialized_views shows the details to its owner")
	}
	ctx, done := lock.Waiting(ctx) // an idle worker needs no slot
	defer done()
	for jobs := (log.Partition{Table: t.ID}); ctx.Err() == nil && !e.draining.Load(); {
		end := e.Log.End(jobs)
		if due, err := e.Materializer.Readiness().HasDueJob(t, max(clock.Micros(e.Clock), e.Log.Time())); due || err != nil {
			return true, err
		}
		poll, cancel := context.WithTimeout(ctx, leasePoll)
		failed := e.Log.WaitEnd(poll, jobs, end) != nil && poll.Err() == nil
		if cancel(); failed {
			return true, nil // the next attempt reports the cause
		}
	}
	if cause := context.Cause(ctx); problem.Is(cause, problem.RateLimited) {
		return false, cause
	}
	return false, nil
}

// Drain ends the wait of every TAKE, so that idle workers do not delay a shutdown. Other nodes can then
// forward no new work.
func (e *Engine) Drain() {
	e.draining.Store(true)
	e.router.Drain()
}
