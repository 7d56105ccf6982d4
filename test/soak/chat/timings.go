package chat

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"
)

type phase string

const (
	steady     phase = "steady"
	migrating  phase = "migration"
	restarting phase = "rolling restart"
)

// timings collects latencies by the phase in which they end. It is safe for concurrent use.
type timings struct {
	mu    sync.Mutex
	phase phase
	all   map[string][]time.Duration
}

func newTimings() *timings { return &timings{phase: steady, all: map[string][]time.Duration{}} }

func (t *timings) enter(p phase) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.phase = p
}

func (t *timings) add(what string, began time.Time) {
	took := time.Since(began)
	t.mu.Lock()
	defer t.mu.Unlock()
	name := string(t.phase) + ": " + what
	t.all[name] = append(t.all[name], took)
}

func (t *timings) print(out io.Writer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	fmt.Fprintf(out, "%-42s %8s %9s %9s %9s %9s %8s\n", "latency, ms", "count", "p50", "p99", "p99.9", "max", "p99/p50")
	for _, name := range slices.Sorted(maps.Keys(t.all)) {
		all := slices.Sorted(slices.Values(t.all[name]))
		at := func(q float64) float64 { return all[min(int(q*float64(len(all))), len(all)-1)].Seconds() * 1000 }
		fmt.Fprintf(out, "%-42s %8d %9.1f %9.1f %9.1f %9.1f %8.1f\n", name, len(all), at(.5), at(.99), at(.999), at(1), at(.99)/at(.5))
	}
}
