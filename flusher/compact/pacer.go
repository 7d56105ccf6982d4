package compact

import (
	"context"
	"time"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/manifest"
)

const (
	// throttleRows is the number of rows that a compaction reads between two pauses.
	throttleRows = 1024
	// readsPerRow bounds how often compactions read a flushed row: once to trim the history, and twice
	// to rewrite it, because a run is rewritten when half of it is removed.
	readsPerRow = 3
)

// pacer keeps a job within the bandwidth, as long as the flushes of its table do not outrun it.
type pacer struct {
	*Compactor
	run  *job.Run
	pace job.Pace

	paidUntil time.Time // when the bandwidth covers the work so far
	rows      int64     // that the job has read

	flushedBefore int64 // changes of the table, when the job began
	behind        bool
	checked       time.Time // when behind was computed
}

func (c *Compactor) newPacer(r *job.Run) *pacer {
	p := &pacer{Compactor: c, run: r, pace: r.Pace()}
	p.flushedBefore = p.flushed()
	return p
}

// flushed returns the number of the table's flushed changes. The job itself reports an error.
func (p *pacer) flushed() (changes int64) {
	ends, _ := host.ReadTable(p.node, p.run.Table, manifest.Ends)
	for _, end := range ends {
		changes += int64(end)
	}
	return changes
}

// isBehind reports whether flushes have caused more work since the start of the job than it has done.
func (p *pacer) isBehind() bool {
	p.behind, p.checked = p.rows < readsPerRow*(p.flushed()-p.flushedBefore), clock.System{}.Now()
	return p.behind
}

// pause accounts for work, and waits until the bandwidth allows it. While a flush waits for the table,
// the wait is postponed, and while the job is behind, it is omitted. It fails if ctx has ended.
func (p *pacer) pause(ctx context.Context, rows, bytes int64) error {
	now := clock.System{}.Now
	if idle := now().Add(-job.LongestRest); p.paidUntil.Before(idle) {
		p.paidUntil = idle
	}
	p.paidUntil = p.paidUntil.Add(time.Duration(float64(bytes) / float64(p.options.Bandwidth) * float64(time.Second)))
	p.rows += rows
	if !p.behind {
		p.pace.Pause(ctx)
	}
	for ctx.Err() == nil {
		if clock.Elapsed(p.checked, now(), job.LongestRest) {
			p.isBehind()
		}
		if p.behind {
			p.paidUntil, p.pace = now(), p.run.Pace()
		}
		if p.behind || !p.paidUntil.After(now()) || p.options.Locks.Contended(p.run.Table) {
			break
		}
		clock.Sleep(ctx, min(p.paidUntil.Sub(now()), job.LongestRest))
		p.pace = p.run.Pace()
	}
	return context.Cause(ctx)
}
