package read

import (
	"context"
	"errors"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/duck"
)

// A query that runs out of memory while others run begins again in a DuckDB of its own. Its tables
// may need some of the shared memory before that. If there is not enough, the query tries again
// every memoryTick, for up to memoryWait.
const (
	memoryTick = 100 * time.Millisecond
	memoryWait = time.Minute
)

// retrying runs a query by calling run with a sink for the rows and a quota. If the query runs out
// of memory while no other query runs, it needs too much, and retrying returns the error. If other
// queries run, they may have left it too little. Then it runs again with a quota of its own, unless
// out has received rows already. So a query that needs too much memory fails, and does not affect
// the others. If its own threads have left each other too little, it runs once more with one thread.
func (e *Engine) retrying(ctx context.Context, p *Plan, out result.Sink, run func(out result.Sink, own duck.Quota) error) error {
	watched := &watched{Sink: out}
	err := e.sharing(ctx, p, watched, run)
	if short := outOfMemory(err); short != nil && !watched.begun {
		if quota, ok := p.reader.db.SerialQuota(short); ok {
			e.Statements.WithLabelValues("again").Inc()
			if again := run(watched, quota); outOfMemory(again) == nil || watched.begun {
				return again
			}
		}
	}
	return err
}

// sharing runs a query, and again if other queries have left it too little memory.
func (e *Engine) sharing(ctx context.Context, p *Plan, watched *watched, run func(out result.Sink, own duck.Quota) error) error {
	beside, before := p.reader.db.Readers()
	err := run(watched, duck.Quota{})
	if problem.Is(err, problem.Trimmed) && !watched.begun {
		// Retention has removed changes from the log that the query had to read. They are in data
		// files, which a new snapshot shows.
		err = run(watched, duck.Quota{})
	}
	_, ever := p.reader.db.Readers()
	alone := beside == 0 && ever == before+1
	if !isShortage(err) || watched.begun || alone {
		return err
	}
	e.Statements.WithLabelValues("again").Inc()
	tick, enough := time.NewTicker(memoryTick), time.NewTimer(memoryWait)
	defer tick.Stop()
	defer enough.Stop()
	for {
		again := run(watched, p.reader.db.RetryQuota())
		if outOfMemory(again) == nil || watched.begun {
			return again
		}
		if !isShortage(again) {
			return err // err does not mention a quota, which the user has not set
		}
		select {
		case <-tick.C:
		case <-enough.C:
			return problem.New(problem.Overloaded, "other queries hold the memory that this one needs").WithHint("try again").Because(again)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// isShortage reports whether DuckDB has run out of the memory that queries share, while it ran the
// query or before that.
func isShortage(err error) bool {
	e := outOfMemory(err)
	return e != nil && e.Quota == (duck.Quota{})
}

// outOfMemory returns DuckDB's error if it has run out of memory, otherwise nil.
func outOfMemory(err error) *duck.Error {
	if e, ok := errors.AsType[*duck.Error](err); ok && e.Type == "Out of Memory" {
		return e
	}
	return nil
}

// watched is a Sink that records whether a result has begun.
type watched struct {
	result.Sink
	begun bool
}

// Begin implements result.Sink.
func (w *watched) Begin(columns []result.Column) error {
	w.begun = true
	return w.Sink.Begin(columns)
}
