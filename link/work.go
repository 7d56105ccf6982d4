package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"kalamlog.dev/kalam/api/wire"
)

// Effect is the SQL that commits together with the acknowledgement of a job. It may be empty.
type Effect struct {
	SQL    string // statements separated by semicolons, without BEGIN or COMMIT
	Params []any  // shared by the statements
}

// Worker processes the jobs of a queue, which it decodes into T as Rows does. It renews the
// lease of a job while Handle runs.
type Worker[T any] struct {
	Queue  string // a name as in Client.Table
	Handle func(ctx context.Context, job T) (Effect, error)
	// RetryDelay is the delay after the first failed attempt of a job, one second by default. It
	// doubles with each attempt, up to a factor of 1,024.
	RetryDelay time.Duration
	OnError    func(error) // receives the errors that do not end Run; nil: they are logged
}

// Run processes one job at a time until ctx ends, the user changes or the server rejects the worker
// permanently, and returns the cause. It completes the current job even if ctx has ended, so the
// context of Handle does not end with it. It does not recover from panics. Several goroutines may
// call it concurrently.
func (w Worker[T]) Run(ctx context.Context, c *Client) error {
	if w.OnError == nil {
		w.OnError = func(err error) { slog.Warn("kalam: worker error", "queue", w.Queue, "error", err) }
	}
	user := c.session.Load()
	// A canceled TAKE could still use up an attempt of a job, so it waits only briefly instead.
	working, finish := user.bind(context.WithoutCancel(ctx))
	defer finish()
	ctx, release := user.bind(ctx)
	defer release()
	for failures := 0; ctx.Err() == nil; {
		batches, err := Collect(c.Query(working, "TAKE 1 FROM "+quoteTable(w.Queue)+" WAIT '2 seconds'"))
		for _, batch := range batches {
			err = cmp.Or(w.process(working, c, user, batch), err)
		}
		refusal, refused := errors.AsType[*Error](err)
		switch {
		case err == nil || working.Err() != nil:
			failures = 0
		case mayPass(err) || refused && refusal.Status >= http.StatusInternalServerError:
			w.OnError(err)
			_ = wait(ctx, c.defaults.backoff.after(err, failures)) // the loop checks ctx
			failures++
		default:
			return err
		}
	}
	return context.Cause(ctx)
}

// process handles the job in batch, if there is one, and acknowledges or postpones it.
func (w Worker[T]) process(ctx context.Context, c *Client, user *session, batch arrow.RecordBatch) error {
	leases, err := Rows[lease](batch)
	if len(leases) == 0 {
		return err
	}
	l := &leases[0]
	l.queue = quoteTable(w.Queue)
	l.exec = func(sql string, options ...Option) ([]wire.Result, error) {
		asUser := option("user", forStatement, user.signIn)
		return c.Exec(context.WithoutCancel(ctx), sql, append(options, Unordered(), asUser)...)
	}
	var effect Effect
	jobs, err := Rows[T](batch)
	if err == nil {
		if failed := l.during(ctx, func() { effect, err = w.Handle(ctx, jobs[0]) }); failed != nil {
			w.OnError(fmt.Errorf("link: renew the lease of job %d of %s: %w", l.Job, w.Queue, failed))
		}
	}
	if err == nil {
		err = l.acknowledge(effect)
		if refusal, ok := errors.AsType[*Error](err); err == nil || ok && refusal.Code == "forbidden" && refusal.Statement == 2 {
			return err // acknowledged, or the user cannot acknowledge any job
		}
	}
	w.OnError(fmt.Errorf("link: job %d of %s: %w", l.Job, w.Queue, err))
	return l.postpone(cmp.Or(w.RetryDelay, time.Second)<<min(max(l.Attempts-1, 0), 10), err)
}
