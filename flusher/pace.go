package flusher

import (
	"context"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// A flush that nobody asked for leaves the processors to those who wait for an answer: it rests as
// long as it works. One that does not keep up with the writers does not.
const (
	// hurryAt is how many times Options.Rows a flush has when it is behind.
	hurryAt = 4
	// longestRest bounds a rest, however long the work before it took.
	longestRest = 100 * time.Millisecond
)

// pace spreads the work of a job over time.
type pace struct {
	job   *job
	clock clock.Clock
	rest  bool
	from  time.Time // when work began after the last rest
}

func (r *runner) pace(p *plan) pace {
	c := r.flusher.options.Clock
	return pace{job: r.job, clock: c, rest: p.total/hurryAt < int64(r.flusher.options.Rows), from: c.Now()}
}

// pause rests after a piece of work, unless somebody waits for the job.
func (p *pace) pause(ctx context.Context) {
	if !p.rest || !p.job.aside.Load() {
		return
	}
	timer := time.NewTimer(min(p.clock.Now().Sub(p.from), longestRest))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	p.from = p.clock.Now()
}
