package sorter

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
	"kalamlog.dev/kalam/materializer/internal/codec"
)

// awkwardKey returns keys that repeat, are prefixes of each other, or differ only in trailing zeros.
func awkwardKey(rng *rand.Rand) []byte {
	key := make([]byte, rng.IntN(20))
	for i := max(0, len(key)-5); i < len(key); i++ {
		key[i] = []byte{0, 8, 255}[rng.IntN(3)]
	}
	return key
}

// state is what outlasts a run.
type state struct {
	store        apply.Ordered
	spill        Spill
	rows, chunks int64
}

// run calls f with a Sorter that has some budget.
func (st *state) run(budget int64, f func(s *Sorter, budget *int64)) {
	s := New(&Host{Store: &st.store, Budget: &budget, Rows: &st.rows, Chunks: &st.chunks}, &st.spill)
	f(&s, &budget)
	s.Close()
}

// TestSorter has many more runs than one merge reads.
func TestSorter(t *testing.T) {
	rng, sums := seed.Rand(t), map[string]int64{}
	var st state
	for range 10 * minMerged {
		st.run(1+rng.Int64N(200), func(s *Sorter, _ *int64) {
			for range rng.IntN(300) {
				key, value, weight := awkwardKey(rng), rng.Int64N(2), 2*rng.Int64N(2)-1
				s.Add(delta.Sorted{Key: key, Values: []datum.Value{datum.IntOf(datum.BigInt, value)}, Weight: weight})
				sums[fmt.Sprintf("%x %d", key, value)] += weight
			}
		})
	}
	maps.DeleteFunc(sums, func(_ string, sum int64) bool { return sum == 0 })
	want := slices.Sorted(maps.Keys(sums))
	for st.rows > 0 {
		st.run(1+rng.Int64N(200), func(s *Sorter, budget *int64) {
			for rows := range s.Take() {
				for _, row := range rows {
					values := delta.ReadValues(&codec.Decoder{Src: row.Raw})
					if got := fmt.Sprintf("%x %d", row.Key, values[0].Int()); got != want[0] || row.Weight != sums[got] {
						t.Fatalf("got %s with weight %d, want %s with %d", got, row.Weight, want[0], sums[want[0]])
					}
					want, *budget = want[1:], *budget-1
				}
			}
		})
	}
	if left := st.store.Scan(nil, nil, 1); len(want)+len(left) > 0 {
		t.Errorf("%d rows are missing, and the store keeps %q", len(want), left)
	}
}

func TestSmallBudgetRewritesOneChunk(t *testing.T) {
	const rows = 3000
	var st state
	for run := 0; run == 0 || st.rows > 0; run++ {
		st.run(1, func(s *Sorter, budget *int64) {
			for i := 0; run == 0 && i < rows; i++ {
				s.Add(delta.Sorted{Key: fmt.Appendf(nil, "%20d", i), Weight: 1})
			}
			for range s.Take() {
				*budget--
			}
		})
	}
	if st.chunks > rows {
		t.Errorf("%d chunks were written for %d rows", st.chunks, rows)
	}
}
