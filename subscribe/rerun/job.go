package rerun

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/read"
)

// job meets a demand on its own goroutine. Heartbeats and sets interrupt a Reader frequently, and must not
// restart the execution.
type job struct {
	demand
	pinned  bool
	reports bool // its position is sent even if no row has changed
	cancel  context.CancelFunc
	yield   context.CancelCauseFunc // ends demand.wanted
	done    chan struct{}

	answer answer
	err    error
}

var errYielded = errors.New("rerun: a set needs another position")

// start takes over the reference to p, which may be nil.
func (q *query) start(d demand, p *pin) *job {
	ctx, cancel := context.WithCancel(context.Background())
	j := &job{demand: d, pinned: p != nil, cancel: cancel, done: make(chan struct{})}
	d.wanted, j.yield = context.WithCancelCause(ctx)
	q.node.hold(q)
	q.node.jobs.Go(func() {
		defer func() {
			if v := recover(); v != nil {
				j.err = fmt.Errorf("panic: %v\n%s", v, debug.Stack())
			}
			cancel()
			q.node.snapshots.release(p)
			q.node.release(q)
			close(j.done)
		}()
		j.answer, j.err = q.retry(ctx, d, true)
	})
	return j
}

// retry is obtain, repeated after errors that pass. Unless patient, it gives up soon.
func (q *query) retry(ctx context.Context, d demand, patient bool) (answer, error) {
	const attempts = 20
	for n := 0; ; n++ {
		a, err := q.obtain(ctx, &d)
		if err == nil {
			return a, q.reserveMemory(ctx, d.caller)
		}
		conflict := (problem.Is(err, problem.Serialization) || problem.Is(err, problem.Trimmed)) && (patient || n < attempts)
		_, elsewhere := log.GroupsElsewhere(err) // the subscription must move
		if !conflict && (!patient || elsewhere || !problem.Is(err, problem.Overloaded)) {
			return a, err
		}
		if err := sleep(ctx, min(time.Duration(n*n)*time.Millisecond, time.Second)); err != nil {
			return a, err
		}
		d.moment = read.Moment{} // the policies may have changed since the snapshot
	}
}
