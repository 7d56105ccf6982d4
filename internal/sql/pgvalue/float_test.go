package pgvalue

import (
	"math"
	"strconv"
	"testing"
)

func TestFloatsWithFewDigits(t *testing.T) {
	for n := 10; n < 1e17; n += n/500 + 1 {
		x := float64(n) / 1e4
		for _, f := range []float64{x, -x, math.Nextafter(x, 0), math.Trunc(x), x * 10} {
			if got, want := string(appendFloat(nil, f, 64)), strconv.FormatFloat(f, 'f', -1, 64); got != want {
				t.Fatalf("got %s, want %s", got, want)
			}
		}
	}
}
