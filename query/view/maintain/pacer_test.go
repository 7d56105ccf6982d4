package maintain

import (
	"testing"
	"time"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/matview"
)

// simulate runs tasks beside a writer for ten seconds. A commit takes 500 µs, and a unit 1 µs. It
// returns the share of time spent on units, and the duration of the longest task since the first write.
func simulate(betweenWrites time.Duration, backlog int64) (share float64, longest time.Duration) {
	const commit, total = 500 * time.Microsecond, 10 * time.Second
	start, index := time.Unix(0, 0), log.Index(1)
	var p pacer
	for now, written := start, start; now.Sub(start) < total; {
		budget := p.budget(now, matview.DefaultBudget, backlog)
		took := commit + time.Duration(budget)*time.Microsecond
		if written.After(start) || betweenWrites > total {
			longest = max(longest, took)
		}
		if index++; now.Sub(written) >= betweenWrites {
			index, written = index+1, now
		}
		share += float64(took-commit) / float64(total)
		now = now.Add(took + p.record(budget, index, now, now.Add(took)))
	}
	return share, longest
}

func TestPacer(t *testing.T) {
	for _, c := range []struct {
		name                   string
		betweenWrites, longest time.Duration
		backlog                int64
		least, most            float64
	}{
		{"no writer", time.Hour, 41 * time.Millisecond, 0, 0.97, 1},
		{"light writer", 70 * time.Millisecond, 7 * time.Millisecond, 0, 0.75, 0.9},
		{"busy writer", 0, 7 * time.Millisecond, 0, 0.4, 0.5},
		{"large backlog", 0, 21 * time.Millisecond, 1e7, 0.95, 1},
	} {
		if share, took := simulate(c.betweenWrites, c.backlog); share < c.least || share > c.most || took > c.longest {
			t.Errorf("%s: the view has %.2f of the time, in tasks of %s", c.name, share, took)
		}
	}
}

// Between two tasks, writers add twenty times the work of a paced task.
func TestBuildGainsOnWriters(t *testing.T) {
	const base, paced, written, unitsPerChange = 100, 50, 100, 10
	var p pursuit
	var s matview.Status
	for range 1000 {
		s.Received++
		s.Backlog += written
		p.observe(&s, base)
		budget := max(paced, p.budget)
		rows := max(0, budget-s.Backlog) / 4
		s.Scanned += rows
		s.Backlog = max(0, s.Backlog+rows-budget/unitsPerChange)
	}
	if s.Scanned < 20_000 || s.Backlog > maxPursuit {
		t.Errorf("%d rows were read, and %d changes are pending", s.Scanned, s.Backlog)
	}
}
