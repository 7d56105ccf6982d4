package result

import (
	"errors"
	"slices"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
)

// TestMinMax adds and removes random values. The min and max accumulators must return the correct
// value or ErrRebuild.
func TestMinMax(t *testing.T) {
	t.Parallel()
	rnd := seed.Rand(t)
	answers, forgotten := 0, 0
	for range 300 {
		spare := rnd.IntN(6)
		least, greatest := newMinMax(datum.Type{}, false, spare), newMinMax(datum.Type{}, true, spare)
		var all []int64
		bytes := 0
		for range 300 {
			n, v := 1, rnd.Int64N(50)
			if len(all) > 0 && rnd.IntN(5) < 2 {
				i := rnd.IntN(len(all))
				n, v = -1, all[i]
				all = slices.Delete(all, i, i+1)
			} else {
				all = append(all, v)
			}
			value := datum.IntOf(datum.BigInt, v)
			bytes += least.add(value, n) + greatest.add(value, n)
			low, lowErr := least.value()
			high, highErr := greatest.value()
			if lowErr != nil || highErr != nil {
				if !errors.Is(errors.Join(lowErr, highErr), ErrRebuild) {
					t.Fatal(lowErr, highErr)
				}
				forgotten++
				break
			}
			answers++
			if len(all) == 0 {
				if !low.IsNull() || !high.IsNull() || bytes != 0 {
					t.Fatalf("of nothing: %v, %v, %d bytes", low, high, bytes)
				}
				continue
			}
			if low.Int() != slices.Min(all) || high.Int() != slices.Max(all) {
				t.Fatalf("got %v and %v of %v", low, high, all)
			}
		}
	}
	if answers == 0 || forgotten == 0 {
		t.Errorf("%d answers, forgotten %d times", answers, forgotten)
	}
}

// TestMinMaxReserve repeatedly removes the least value, as the consumer of a queue does.
func TestMinMaxReserve(t *testing.T) {
	t.Parallel()
	const spare = 10
	e := newMinMax(datum.Type{}, false, spare)
	for i := range 1000 {
		e.add(datum.IntOf(datum.BigInt, int64(i)), 1)
	}
	for i := range spare {
		e.add(datum.IntOf(datum.BigInt, int64(i)), -1)
		if v, err := e.value(); err != nil || v.Int() != int64(i+1) {
			t.Fatalf("after %d: %v, %v", i, v, err)
		}
	}
}
