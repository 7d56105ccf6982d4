package simulation

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

var (
	duration = flag.Duration("duration", 110*time.Second, "how long TestSearch begins new rounds")
	repeat   = flag.Bool("repeat", false, "give every round the same seed")
	batch    = flag.String("batch", "", "set by TestSearch for its child processes: the file with the tally")
)

// briefRounds is the number of rounds in make test and make race.
const briefRounds = 3

// batchRounds is the number of rounds in one process. The memory of a round, about 100 MB, stays
// reachable after its end.
const batchRounds = 10

// tally is what the rounds so far have done.
type tally struct {
	Rounds int
	Counts map[string]int
}

// TestRounds runs the first rounds of the seed.
func TestRounds(t *testing.T) {
	if !testing.Short() {
		t.Skip("TestSearch begins with the same rounds")
	}
	count, total := seed.Count(t, briefRounds), &tally{Counts: map[string]int{}}
	simulate(t, total, func() bool { return total.Rounds < count })
}

// TestSearch runs rounds until one fails or the time is over.
func TestSearch(t *testing.T) {
	suite.Long(t)
	if *batch != "" {
		runBatch(t, *batch)
		return
	}
	first, began, file := seed.Of(t), time.Now(), filepath.Join(t.TempDir(), "tally.json")
	total := &tally{Counts: map[string]int{}}
	total.save(t, file)
	for left := *duration; left > 0 && !t.Failed(); left = *duration - time.Since(began) {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestSearch$",
			"-batch="+file, fmt.Sprint("-duration=", left), fmt.Sprint("-repeat=", *repeat))
		child.Env, child.Stdout, child.Stderr = append(os.Environ(), fmt.Sprint("KALAM_SEED=", first)), os.Stdout, os.Stderr
		if err := child.Run(); err != nil {
			t.Errorf("the last round has failed: %v", err)
		}
	}
	total = loadTally(t, file)
	var counts []string
	for _, name := range slices.Sorted(maps.Keys(total.Counts)) {
		counts = append(counts, fmt.Sprintf("%8d %s", total.Counts[name], name))
	}
	t.Logf("%d rounds in %s\n%s", total.Rounds, time.Since(began).Round(time.Second), strings.Join(counts, "\n"))
}

// runBatch continues the search whose tally is in a file.
func runBatch(t *testing.T, file string) {
	var over atomic.Bool
	defer time.AfterFunc(*duration, func() { over.Store(true) }).Stop()
	total := loadTally(t, file)
	defer total.save(t, file)
	end := total.Rounds + batchRounds
	simulate(t, total, func() bool { return total.Rounds < briefRounds || total.Rounds < end && !over.Load() })
}

func loadTally(t *testing.T, file string) *tally {
	total := new(tally)
	data, err := os.ReadFile(file)
	if err := cmp.Or(err, json.Unmarshal(data, total)); err != nil {
		t.Fatal(err)
	}
	return total
}

func (total *tally) save(t *testing.T, file string) {
	data, err := json.Marshal(total)
	if err := cmp.Or(err, os.WriteFile(file, data, 0o600)); err != nil {
		t.Fatal(err)
	}
}

// simulate adds rounds with consecutive seeds to total.
func simulate(t *testing.T, total *tally, more func() bool) {
	first := seed.Of(t)
	inBubble(t, func(t *testing.T, ticks *atomic.Int64) {
		for ; more() && !t.Failed(); total.Rounds++ {
			own := first
			if !*repeat {
				own += uint64(total.Rounds)
			}
			r := newRound(t, own, drawLayout(rand.New(rand.NewPCG(own, 0))), ticks)
			// This bypasses t, whose output is lost in a panic.
			fmt.Fprintf(os.Stdout, "round %d, SEED=%d: %s\n", total.Rounds+1, r.seed, r.layout)
			if err := r.run(r.search); err != nil {
				t.Errorf("%v\n\nTo repeat this round: make simulate SEED=%d REPEAT=1\nIts log is in %s",
					err, r.seed, r.saveLog(t))
			}
			for name, n := range r.counts {
				total.Counts[name] += n
			}
		}
	})
}

// play runs one round with a fixed scenario.
func play(t *testing.T, l layout, scenario func(*round)) {
	inBubble(t, func(t *testing.T, ticks *atomic.Int64) {
		r := newRound(t, 1, l, ticks)
		if err := r.run(func() { scenario(r) }); err != nil {
			t.Errorf("%v\nThe log is in %s", err, r.saveLog(t))
		}
	})
}

// inBubble calls f in virtual time. f must increment ticks as that time passes.
func inBubble(t *testing.T, f func(t *testing.T, ticks *atomic.Int64)) {
	// Libraries keep channels in pools, and those of an earlier bubble cannot be used in this one.
	// Two collections empty a sync.Pool.
	runtime.GC()
	runtime.GC()
	var ticks atomic.Int64
	defer watchForStall(&ticks)()
	synctest.Test(t, func(t *testing.T) { f(t, &ticks) })
}

// stallLimit is the real time for which virtual time may stand still. It allows for the race
// detector on a busy machine.
const stallLimit = 4 * time.Minute

// watchForStall ends the process with all stacks if ticks stops changing. It must be called outside
// the bubble.
func watchForStall(ticks *atomic.Int64) (stop func()) {
	stopped := make(chan struct{})
	go func() {
		for last := int64(-1); last != ticks.Load(); {
			last = ticks.Load()
			select {
			case <-stopped:
				return
			case <-time.After(stallLimit):
			}
		}
		debug.SetTraceback("all")
		panic("virtual time stands still: a goroutine spins, or waits for a mutex whose holder waits for time")
	}()
	return func() { close(stopped) }
}
