// Package autorepair starts the repair of a table when a reader finds one of its data files missing
// or damaged.
package autorepair

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
)

// A repair reads all files of its table. Reports of the table are then ignored for pauseFactor times
// its duration, and at least for failurePause if it has failed.
const (
	pauseFactor  = 10
	failurePause = 30 * time.Second
)

// Options configures a Trigger. All fields are required.
type Options struct {
	// TableOf returns the table whose manifest lists a file, or nil.
	TableOf func(path string) *catalog.Table
	// Repair repairs a table without losing data.
	Repair func(context.Context, *catalog.Table) error
	Clock  clock.Clock
	Logger *slog.Logger
}

// Trigger runs at most one repair per table at a time. It defers reports until Start, and ignores
// them after Close. It is safe for concurrent use.
type Trigger struct {
	mu      sync.Mutex
	o       Options
	life    context.Context
	stop    context.CancelFunc
	repairs map[string]*repair // the latest of each table, by name
	early   []string           // paths reported before Start
	running sync.WaitGroup
}

type repair struct {
	done chan struct{}

	// set under Trigger.mu before done is closed
	ended   time.Time
	pause   time.Duration
	outcome string
}

// Start enables the Trigger.
func (t *Trigger) Start(o Options) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.o, t.repairs = o, map[string]*repair{}
	t.life, t.stop = context.WithCancel(context.Background())
	for _, path := range t.early {
		t.reportLocked(path)
	}
	t.early = nil
}

// Close stops waiting for repairs. It must follow Start.
func (t *Trigger) Close() error {
	t.mu.Lock()
	t.stop()
	t.mu.Unlock()
	t.running.Wait()
	return nil
}

// Report starts a repair for a missing or damaged file, and does not wait for it.
func (t *Trigger) Report(path string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.life == nil {
		t.early = append(t.early, path)
	} else if t.life.Err() == nil {
		t.reportLocked(path)
	}
}

func (t *Trigger) reportLocked(path string) {
	now := t.o.Clock.Now()
	table := t.o.TableOf(path)
	if table == nil {
		return
	}
	if last := t.repairs[table.QualifiedName()]; last != nil && (last.outcome == "" || !clock.Elapsed(last.ended, now, last.pause)) {
		return
	}
	t.o.Logger.Warn("a data file is missing or damaged, starting a repair", "file", path)
	r := &repair{done: make(chan struct{})}
	t.repairs[table.QualifiedName()] = r
	t.running.Go(func() { t.run(r, table, now) })
}

func (t *Trigger) run(r *repair, table *catalog.Table, started time.Time) {
	defer close(r.done)
	err := t.o.Repair(t.life, table)
	t.mu.Lock()
	defer t.mu.Unlock()
	r.ended = t.o.Clock.Now()
	r.pause, r.outcome = pauseFactor*r.ended.Sub(started), table.QualifiedName()+" has now been repaired"
	if err != nil {
		r.pause, r.outcome = max(r.pause, failurePause), err.Error()
		t.o.Logger.Warn("a table could not be repaired", "table", table.QualifiedName(), "error", err)
	}
}

// During ends all pauses and calls check. It then waits for the repairs that have run meanwhile, and
// describes their outcomes.
func (t *Trigger) During(ctx context.Context, check func()) (outcomes []string) {
	t.mu.Lock()
	maps.DeleteFunc(t.repairs, func(_ string, r *repair) bool { return r.outcome != "" })
	t.mu.Unlock()
	check()
	t.mu.Lock()
	repairs := slices.Collect(maps.Values(t.repairs))
	t.mu.Unlock()
	for _, r := range repairs {
		select {
		case <-r.done:
			outcomes = append(outcomes, r.outcome)
		case <-ctx.Done():
		}
	}
	slices.Sort(outcomes)
	return outcomes
}
