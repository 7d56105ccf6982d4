package aggregate

import (
	"math/rand/v2"
	"testing"
)

// Scaling the divisor by a power of two avoids the fast path, and changes no digit.
func TestSmallAveragesRoundLikeLargeOnes(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 100_000 {
		sum, count := int192{lo: rng.Uint64N(1 << 54)}, 1+rng.Int64N(1<<13)
		if got, want := sum.dividedBy(count, 0), sum.dividedBy(count<<20, 0)*(1<<20); got != want {
			t.Fatalf("%d / %d = %v, want %v", sum.lo, count, got, want)
		}
	}
}
