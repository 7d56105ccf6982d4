package dataflow

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// awkwardKey returns keys that repeat, are prefixes of each other, or differ only in trailing zeros.
func awkwardKey(rng *rand.Rand) []byte {
	key := make([]byte, rng.IntN(20))
	for i := max(0, len(key)-5); i < len(key); i++ {
		key[i] = []byte{0, 8, 255}[rng.IntN(3)]
	}
	return key
}

// TestSorter has many more runs than one merge reads.
func TestSorter(t *testing.T) {
	rng, sums := seed.Rand(t), map[string]int64{}
	var progress Progress
	var store apply.Ordered
	use := func(f func(*Run, *sorter)) {
		r := (&Program{Version: flowplan.Version}).Begin(&progress, &store, nil)
		s, _ := r.sortersOf(0)
		r.budget = 1 + rng.Int64N(200)
		f(r, s)
		r.saveSorters()
	}
	for range 10 * minMerged {
		use(func(_ *Run, s *sorter) {
			for range rng.IntN(300) {
				key, value, weight := awkwardKey(rng), rng.Int64N(2), 2*rng.Int64N(2)-1
				s.add(delta.Sorted{Key: key, Values: []datum.Value{datum.IntOf(datum.BigInt, value)}, Weight: weight})
				sums[fmt.Sprintf("%x %d", key, value)] += weight
			}
		})
	}
	maps.DeleteFunc(sums, func(_ string, sum int64) bool { return sum == 0 })
	want := slices.Sorted(maps.Keys(sums))
	for progress.Staged > 0 {
		use(func(r *Run, s *sorter) {
			for rows := range s.take(r) {
				for _, row := range rows {
					if got := fmt.Sprintf("%x %d", row.Key, r.deltaOf(&row).Values[0].Int()); got != want[0] || row.Weight != sums[got] {
						t.Fatalf("got %s with weight %d, want %s with %d", got, row.Weight, want[0], sums[want[0]])
					}
					want, r.budget = want[1:], r.budget-1
				}
			}
		})
	}
	if left := store.Scan(nil, nil, 1); len(want)+len(left) > 0 {
		t.Errorf("%d rows are missing, and the store keeps %q", len(want), left)
	}
}

func TestSmallBudgetRewritesOneChunk(t *testing.T) {
	const rows = 3000
	var progress Progress
	var store apply.Ordered
	for run := 0; run == 0 || progress.Staged > 0; run++ {
		r := (&Program{Version: flowplan.Version}).Begin(&progress, &store, nil)
		s, _ := r.sortersOf(0)
		for i := 0; run == 0 && i < rows; i++ {
			s.add(delta.Sorted{Key: fmt.Appendf(nil, "%20d", i), Weight: 1})
		}
		r.budget = 1
		for range s.take(r) {
			r.budget--
		}
		r.saveSorters()
	}
	if progress.chunks > rows {
		t.Errorf("%d chunks were written for %d rows", progress.chunks, rows)
	}
}
