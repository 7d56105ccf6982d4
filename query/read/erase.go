package read

import (
	"context"
	"errors"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

// Erase removes old rows of the selected tables from DuckDB, and waits for the running queries. If
// temporary files remain, it replaces DuckDB, because nothing else deletes them.
func (e *Engine) Erase(ctx context.Context, selects func(log.TableID) bool) error {
	r, err := e.reader()
	if err != nil {
		return err
	}
	ended, err := r.mirrors.Forget(ctx, selects)
	if err != nil {
		return err
	}
	select {
	case <-ended:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if !r.db.HasSpilled() {
		return nil
	}
	closed := make(chan error, 1)
	if err := e.retire(ctx, r, closed); err != nil {
		return err
	}
	select {
	case err := <-closed:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// retire replaces r, and sends the result of closing it.
func (e *Engine) retire(ctx context.Context, r *reader, closed chan<- error) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed || e.current.Load() != r {
		return errors.New("DuckDB was closed meanwhile")
	}
	next, err := e.newReader()
	if err != nil {
		return err
	}
	e.current.Store(next)
	e.Plans.plans.Purge()
	e.replaced.Go(func() {
		clock.Sleep(ctx, time.Second) // for queries that have chosen r and have no connection yet
		closed <- r.close()
	})
	return nil
}
