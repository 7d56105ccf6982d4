package simulation

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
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
	placed   = flag.Bool("placed", false, "skip the seeds whose groups are on all nodes")
)

// briefRounds is the number of rounds in make test and make race.
const briefRounds = 3

// TestRounds runs the first rounds of the seed.
func TestRounds(t *testing.T) {
	if !testing.Short() {
		t.Skip("TestSearch begins with the same rounds")
	}
	count := seed.Count(t, briefRounds)
	simulate(t, func(done int) bool { return done < count })
}

// TestSearch runs rounds until one fails or the time is over.
func TestSearch(t *testing.T) {
	suite.Long(t)
	var over atomic.Bool
	defer time.AfterFunc(*duration, func() { over.Store(true) }).Stop()
	simulate(t, func(done int) bool { return done < briefRounds || !over.Load() })
}

// simulate runs rounds with consecutive seeds.
func simulate(t *testing.T, more func(done int) bool) {
	first, began := seed.Of(t), time.Now()
	total, rounds := map[string]int{}, 0
	inBubble(t, func(t *testing.T, ticks *atomic.Int64) {
		for ; more(rounds) && !t.Failed(); rounds++ {
			for *placed && !layoutOf(first).placed {
				first++
			}
			r := newRound(t, first, layoutOf(first), ticks)
			// This bypasses t, whose output is lost in a panic.
			fmt.Fprintf(os.Stdout, "round %d, SEED=%d: %s\n", rounds+1, r.seed, r.layout)
			if err := r.run(r.search); err != nil {
				t.Errorf("%v\n\nTo repeat this round: make simulate SEED=%d REPEAT=1\nIts log is in %s",
					err, r.seed, r.saveLog(t))
			}
			for name, n := range r.counts {
				total[name] += n
			}
			if !*repeat {
				first++
			}
		}
	})
	var counts []string
	for _, name := range slices.Sorted(maps.Keys(total)) {
		counts = append(counts, fmt.Sprintf("%8d %s", total[name], name))
	}
	t.Logf("%d rounds in %s\n%s", rounds, time.Since(began).Round(time.Second), strings.Join(counts, "\n"))
}

func layoutOf(seed uint64) layout { return drawLayout(rand.New(rand.NewPCG(seed, 0))) }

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
