package portable

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
)

// Views store these results, so the digest must be the same in every release and on every processor.
func TestResults(t *testing.T) {
	digest := sha256.New()
	check := func(call string, got, near float64) {
		fmt.Fprintln(digest, got)
		if got != near && math.IsNaN(got) != math.IsNaN(near) || math.Abs(got/near-1) > 1e-12 {
			t.Errorf("%s = %v, want about %v", call, got, near)
		}
	}
	var all []float64
	for _, x := range []float64{0, 1e-300, 1e-9, 0.1, 0.5, 0.99, 1, 1.5, 2, 3, 10, 700, 1e22, 1e300, math.Inf(1), math.NaN()} {
		all = append(all, x, -x)
	}
	for _, x := range all {
		for _, name := range slices.Sorted(maps.Keys(functions)) {
			check(fmt.Sprint(name, " ", x), Unary(name)(x), functions[name].special(x))
		}
		for _, y := range all {
			check(fmt.Sprint("pow ", x, y), Pow(x, y), math.Pow(x, y))
			check(fmt.Sprint("atan2 ", x, y), Atan2(x, y), math.Copysign(math.Atan2(x, y), x))
		}
	}
	if got := fmt.Sprintf("%.8x", digest.Sum(nil)); got != "1feb6decac6458b5" {
		t.Errorf("the digest is %s", got)
	}
}

func TestExactResults(t *testing.T) {
	got := []float64{Pow(10, 23), Pow(-3, 5), Pow(2, -1074), Unary("cbrt")(-27), Unary("log10")(1000), Unary("exp")(1), Unary("sin")(math.Pi)}
	if want := []float64{1e23, -243, 5e-324, -3, 3, math.E, 1.2246467991473532e-16}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
