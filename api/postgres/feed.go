package postgres

import (
	"context"
	"iter"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/result"
)

// feed runs a subscription as a coroutine, which is suspended between fetches.
type feed struct {
	description
	yield  func([]datum.Value) bool // nil stands for the end of a batch
	next   func() ([]datum.Value, bool)
	stop   func()
	cancel context.CancelFunc
	list   func() (done func()) // shows it as a running statement
	err    error

	deadline time.Time // of the current FETCH; zero: none
}

// startFeed returns when the subscription has begun. The feed must be closed even after an error.
func startFeed(ctx context.Context, c *conn, r query.Request) (*feed, error) {
	life, cancel := context.WithCancel(c.life)
	f := &feed{cancel: cancel, list: func() func() { return c.session.ListSubscription(r.SQL) }}
	f.next, f.stop = iter.Pull(func(yield func([]datum.Value) bool) {
		f.yield = yield
		f.err = c.subscribe(life, r, f)
	})
	defer context.AfterFunc(ctx, cancel)()
	defer f.list()()
	f.next()
	return f, f.err
}

func (f *feed) Begin(columns []query.Column) error {
	f.columns = columns
	return f.Flush()
}

func (f *feed) Row(values []datum.Value) error {
	if !f.yield(values) {
		return context.Canceled
	}
	return nil
}

func (f *feed) Flush() error { return f.Row(nil) }

// fetch waits for a row, and emits up to limit rows of its batch.
func (f *feed) fetch(ctx context.Context, limit int64, emit result.Rows) (n int64, err error) {
	defer context.AfterFunc(ctx, f.cancel)()
	defer f.list()()
	for n < limit && err == nil {
		switch values, ok := f.next(); {
		case values != nil:
			n, err = n+1, emit(values)
		case !ok || n > 0 || !f.deadline.IsZero() && time.Until(f.deadline) <= 0:
			return n, f.err
		}
	}
	return n, err
}

func (f *feed) close() {
	f.cancel()
	f.stop()
}
