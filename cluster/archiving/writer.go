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

	// The objects since the last base backup are checked every checkHeartbeats, plus checkPerObject
	// for each one listed, which bounds the rate of requests. The older ones are checked less
	// often.
	checkHeartbeats    = 4
	checkPerObject     = 10 * time.Millisecond
	wholeCheckInterval = time.Hour
)

// writer is the work of the leader: it ships the log, and runs one background task at a time, which is
// a base backup, an expiry or a check for holes. It is not safe for concurrent use.
type writer struct {
	*Options
	failed    func(error) // reports the error of a task
	foundHole func(error)

	shipper    *shipper // nil without a run
	broken     bool     // the next run must have no parent
	unreadable int      // consecutive failures with errUnreadable

	task       *task
	based      *point // a finished base backup that the run does not name yet
	pause      time.Duration
	lastBase   time.Time // when the last attempt ended
	lastExpiry time.Time

	lastCheck, lastWholeCheck time.Time
	listedObjects             int // by the last check
}

type task struct {
	cancel context.CancelFunc
	done   chan struct{}
	finish completion // set when done is closed
}

// completion takes the result of a task, on the goroutine of the writer. An error ends the run.
type completion func() error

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
	if err = w.collect(); err == nil {
		err = w.shipper.ship(ctx, w.based, idle)
	}
	if isDamaged(err) {
		w.foundHole(err)
	}
	switch {
	case err == nil:
		w.based, w.unreadable = nil, 0
	case errors.Is(err, errUnreadable) && w.unreadable+1 < readAttempts:
		w.unreadable++
	case errors.Is(err, errUnreadable), errors.Is(err, errBroken), isDamaged(err):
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
	*w = writer{Options: w.Options, failed: w.failed, foundHole: w.foundHole}
}

// schedule starts a task if one is due. It follows a successful step.
func (w *writer) schedule(ctx context.Context) error {
	now, r := w.Clock.Now(), w.shipper.run
	switch {
	case w.task != nil:
	case clock.Elapsed(w.lastExpiry, now, expiryInterval) && r.BaseTime != 0 && !w.Held(0):
		w.lastExpiry = now
		w.start(ctx, r, w.runExpiry)
	case w.isBaseDue(now):
		if w.pause == 0 && r.BaseTime != 0 { // the earlier entries can then expire as a whole run
			next, err := w.startAfter(ctx, r)
			if err != nil {
				w.reset() // the new run may exist
				return err
			}
			w.shipper, r = next, next.run
		}
		w.start(ctx, r, w.runBase)
	case r.BaseTime != 0 && w.isCheckDue(now):
		whole := clock.Elapsed(w.lastWholeCheck, now, wholeCheckInterval)
		if whole {
			w.lastWholeCheck = now
		}
		w.start(ctx, r, func(ctx context.Context, r run) completion { return w.runCheck(ctx, r, whole) })
	}
	return nil
}

func (w *writer) isBaseDue(now time.Time) bool {
	last := w.shipper.run.BaseTime
	return (last == 0 || now.Sub(time.UnixMicro(last)) >= w.BackupInterval) && clock.Elapsed(w.lastBase, now, w.pause) && !w.Log.DiskFull()
}

func (w *writer) isCheckDue(now time.Time) bool {
	pause := checkHeartbeats*w.heartbeat() + time.Duration(w.listedObjects)*checkPerObject
	return clock.Elapsed(w.lastCheck, now, min(pause, maxTaskPause))
}

// start runs a task for r. Only the completion that it returns may access the state of w.
func (w *writer) start(ctx context.Context, r run, do func(context.Context, run) completion) {
	ctx, cancel := context.WithCancel(ctx)
	t := &task{cancel: cancel, done: make(chan struct{})}
	w.task = t
	go func() {
		defer close(t.done)
		defer cancel()
		t.finish = do(ctx, r)
	}()
}

// collect takes the result of a task that has ended.
func (w *writer) collect() error {
	t := w.task
	if t == nil {
		return nil
	}
	select {
	case <-t.done:
		w.task = nil
		return t.finish()
	default:
		return nil
	}
}

func (w *writer) runBase(ctx context.Context, r run) completion {
	based, err := w.takeBase(ctx, r)
	return func() error {
		if err == nil {
			w.based, w.pause, w.lastExpiry = based, 0, time.Time{}
		} else {
			w.lastBase, w.pause = w.Clock.Now(), min(max(2*w.pause, w.Interval), maxTaskPause)
			w.failed(fmt.Errorf("take a base backup: %w", err))
		}
		return nil
	}
}

func (w *writer) runExpiry(ctx context.Context, r run) completion {
	err := w.Archive.expire(ctx, r, w.Retention)
	return func() error {
		if err != nil {
			w.failed(fmt.Errorf("delete expired objects: %w", err))
		}
		return nil
	}
}

// runCheck ends the run if the present cannot be restored. A new base backup would not help with an
// earlier hole.
func (w *writer) runCheck(ctx context.Context, r run, whole bool) completion {
	found, err := w.Archive.checkHistory(ctx, r, whole)
	return func() error {
		w.lastCheck, w.listedObjects = w.Clock.Now(), found.listed
		for _, hole := range found.earlier {
			w.foundHole(hole)
		}
		if err != nil {
			w.failed(fmt.Errorf("check the archive for holes: %w", err))
		}
		return found.latest
	}
}
