// Package seed provides the seed for randomized tests. The seed is fixed by default, so that a
// failure can be attributed to the change under test. KALAM_SEED=random selects a new seed, and a
// numeric value reproduces a run. KALAM_COUNT sets the number of iterations.
package seed

import (
	"flag"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
)

// usual is the default seed.
const usual = 20261123

// drawn returns one seed for the whole process, so that a package can be run again with the seed
// that it has printed.
var drawn = sync.OnceValues(func() (uint64, error) {
	switch text := os.Getenv("KALAM_SEED"); text {
	case "":
		return usual, nil
	case "random":
		return rand.Uint64N(1<<63-1) + 1, nil
	default:
		return strconv.ParseUint(text, 10, 64)
	}
})

// Of returns the seed of this run and prints it in the output of the test.
func Of(t testing.TB) uint64 {
	t.Helper()
	seed, err := drawn()
	if err != nil {
		t.Fatalf("KALAM_SEED is a number or the word random: %v", err)
	}
	t.Logf("KALAM_SEED=%d repeats this run", seed)
	return seed
}

// Rand returns a random generator with the seed of this run.
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	return rand.New(rand.NewPCG(Of(t), 1))
}

// Count returns how often a test should draw: KALAM_COUNT times, by default n times.
func Count(t testing.TB, n int) int {
	t.Helper()
	text := os.Getenv("KALAM_COUNT")
	if text == "" {
		return n
	}
	count, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("KALAM_COUNT is a number: %v", err)
	}
	return count
}

var rapidOnce sync.Once

// Rapid makes rapid.Check of pgregory.net/rapid use the seed of this run. Call it before
// rapid.Check.
func Rapid(t testing.TB) {
	t.Helper()
	seed := strconv.FormatUint(Of(t), 10)
	rapidOnce.Do(func() {
		for name, value := range map[string]string{"rapid.seed": seed, "rapid.nofailfile": "true"} {
			if err := flag.Set(name, value); err != nil {
				t.Fatal(err)
			}
		}
	})
}
