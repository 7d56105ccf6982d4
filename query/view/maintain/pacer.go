package maintain

import (
	"time"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/matview"
)

// pacer sizes the tasks of one generation by their duration, because other writers wait while a task
// is applied. If there are any, tasks are short, and each one that has met a write is followed by an
// equally long pause. Busy writers thus keep half of the time, and occasional ones cost little.
type pacer struct {
	last      log.Index     // the entry of the last task
	contended time.Time     // when another write last came between two tasks
	commit    time.Duration // the typical duration of a task without work
	tasks     int           // since the last rest
	rate      float64       // units per second
	limit     int64         // of the next budget
	pause     time.Duration // the longest after the next task
}

// The durations of a task, for the default budget. A shared task also lasts at least two commits.
const (
	sharedTask = 6 * time.Millisecond
	soleTask   = 40 * time.Millisecond
)

const (
	contentionMemory = 200 * time.Millisecond
	maxTaskUnits     = 100_000

	// One of this many tasks is tiny, to measure a commit.
	probeInterval = 8

	// A slow task may only have waited, so it lowers the rate at most to this fraction.
	slowdown = 0.75

	// A task has one unit for this much backlog, so that writers cannot outrun the view.
	backlogPerUnit = 200
)

// budget returns the units of work for the next task of a generation whose own budget is base.
func (p *pacer) budget(now time.Time, base, backlog int64) int64 {
	target, least := soleTask, 10*base
	if p.tasks <= 1 || now.Sub(p.contended) < contentionMemory {
		target, least = min(max(sharedTask, 2*p.commit), soleTask), (base+1)/2
	}
	target = target * time.Duration(base) / matview.DefaultBudget
	p.pause = target
	urgent := min(backlog/backlogPerUnit, 10*base)
	if urgent > base/2 {
		p.pause = 0
	}
	if p.probes() {
		return max(1, base/20)
	}
	return max(least, urgent, min(int64(p.rate*target.Seconds()), p.limit))
}

func (p *pacer) probes() bool { return p.tasks%probeInterval == 0 }

// record notes an applied task, and returns the pause that should follow it.
func (p *pacer) record(budget int64, at log.Index, began, ended time.Time) time.Duration {
	took := ended.Sub(began)
	if p.probes() {
		p.commit = (p.commit + min(took, 3*max(p.commit, sharedTask))) / 2
	} else {
		p.rate = max(slowdown*p.rate, float64(budget)/max(took-p.commit, took/2, time.Millisecond).Seconds())
		p.limit = min(2*budget, maxTaskUnits) // the task may have run out of work
	}
	p.tasks++
	alone := at == p.last+1 || p.last == 0
	p.last = at
	if alone {
		return 0
	}
	p.contended = ended
	return min(max(0, took-p.commit), p.pause)
}

// rest notes that there is no work, so the last task says nothing about the next one.
func (p *pacer) rest() { p.limit, p.tasks = 0, 0 }
