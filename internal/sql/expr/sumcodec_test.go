package expr

import (
	"bytes"
	"math"
	"testing"
)

func TestStoredSumsStayExact(t *testing.T) {
	double := func(f float64) Value { return FloatOf(Double, f) }
	for _, values := range [][]Value{
		{double(0), double(-0.1), double(math.MaxFloat64), double(5e-324), double(math.Inf(-1)), double(math.NaN())},
		{IntOf(BigInt, -1), IntOf(BigInt, math.MinInt64), IntOf(BigInt, math.MinInt64), IntOf(BigInt, 7)},
	} {
		var stored, kept Sum
		for _, n := range []int{1, -1} {
			for _, v := range values {
				kept.Add(v, n)
				stored.Add(v, n)
				var err error
				if stored, err = DecodeSum(stored.Append(nil)); err != nil || !bytes.Equal(stored.Append(nil), kept.Append(nil)) {
					t.Fatalf("after %d times %s: %x, want %x, %v", n, v, stored.Append(nil), kept.Append(nil), err)
				}
				if got, want := stored.Average(TypeOf(v)), kept.Average(TypeOf(v)); Compare(got, want) != 0 {
					t.Errorf("after %d times %s the average is %s, want %s", n, v, got, want)
				}
			}
		}
	}
}
