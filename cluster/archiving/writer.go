package archiving

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

const (
	// readAttempts is the number of consecutive failures with errUnreadable that causes a gap.
	readAttempts = 3
	// maxTaskPause bounds the pause after a failed base backup, which doubles each time.
	maxTaskPause   = 10 * time.Minute
	expiryInterval = time.Hour
)

// writer is the work of the leader: it ships the log, and runs one background task at a time, which is
// a base backup or an expiry. It is not safe for concurrent use.
type writer struct {
	*Options
	failed func(error) // reports the error of a task

	shipper    *shipper // nil without a run
	broken     bool     // the next run must have no parent
	unreadable int      // consecutive failures with errUnreadable

	task       *task
	based      *point // a finished base backup that the run does not name yet
	pause      time.Duration
	lastBase   time.Time // when the last attempt ended
	lastExpiry time.Time
}

type task struct {
	isBase bool
	cancel context.CancelFunc
	done   chan struct{}
	based  *point
	err    error
}

// step extends the archive to the present. For idle, see shipper.ship.
func (w *writer) step(ctx context.Context, idle time.Duration) (err error) {
	if w.shipper == nil {
		start := w.resume
		if w.broken {
			start = w.startAnew
		}
		if w.shipper, err = start(ctx); err != nil {
			return err
		}
		w.Logger.Info("archiving", "position", w.shipper.run.From.position().String(), "continued", w.shipper.run.Parent != "")
	}
	w.collect()
	switch err = w.shipper.ship(ctx, w.based, idle); {
	case err == nil:
		w.based, w.unreadable = nil, 0
	case errors.Is(err, errUnreadable) && w.unreadable+1 < readAttempts:
		w.unreadable++
	case errors.Is(err, errUnreadable), errors.Is(err, errBroken):
		w.Logger.Warn("the archive has a gap, and continues with a new base backup", "reason", err)
		w.reset()
		w.broken = true
	}
	return err
}

// reset ends the run.
func (w *writer) reset() {
	if w.task != nil {
		w.task.cancel()
		<-w.task.done
	}
	*w = writer{Options: w.Options, failed: w.failed}
}

// schedule starts a task if one is due. It follows a successful step.
func (w *writer) schedule(ctx context.Context) error {
	now, r := w.Clock.Now(), w.shipper.run
	switch {
	case w.task != nil:
	case clock.Elapsed(w.lastExpiry, now, expiryInterval) && r.BaseTime != 0 && !w.Held(0):
		w.lastExpiry = now
		w.start(ctx, false, func(ctx context.Context) (*point, error) { return nil, w.Archive.expire(ctx, r, w.Retention) })
	case w.isBaseDue(now):
		if w.pause == 0 && r.BaseTime != 0 { // the earlier entries can then expire as a whole run
			next, err := w.startAfter(ctx, r)
			if err != nil {
				w.reset() // the new run may exist
				return err
			}
			w.shipper, r = next, next.run
		}
		w.start(ctx, true, func(ctx context.Context) (*point, error) { return w.takeBase(ctx, r) })
	}
	return nil
}

func (w *writer) isBaseDue(now time.Time) bool {
	last := w.shipper.run.BaseTime
	return (last == 0 || now.Sub(time.UnixMicro(last)) >= w.BackupInterval) && clock.Elapsed(w.lastBase, now, w.pause) && !w.Log.DiskFull()
}

func (w *writer) start(ctx context.Context, isBase bool, do func(context.Context) (*point, error)) {
	ctx, cancel := context.WithCancel(ctx)
	t := &task{isBase: isBase, cancel: cancel, done: make(chan struct{})}
	w.task = t
	go func() {
		defer close(t.done)
		defer cancel()
		t.based, t.err = do(ctx)
	}()
}

// collect takes the result of a task that has ended.
func (w *writer) collect() {
	t := w.task
	if t == nil {
		return
	}
	select {
	case <-t.done:
		w.task = nil
	default:
		return
	}
	switch {
	case t.isBase && t.err == nil:
		w.based, w.pause, w.lastExpiry = t.based, 0, time.Time{}
	case t.isBase:
		w.lastBase, w.pause = w.Clock.Now(), min(max(2*w.pause, w.Interval), maxTaskPause)
		w.failed(fmt.Errorf("take a base backup: %w", t.err))
	case t.err != nil:
		w.failed(fmt.Errorf("delete expired objects: %w", t.err))
	}
}
