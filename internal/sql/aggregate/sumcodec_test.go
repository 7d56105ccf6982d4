package aggregate

import (
	"bytes"
	"math"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
)

func TestStoredSumsStayExact(t *testing.T) {
	double := func(f float64) datum.Value { return datum.FloatOf(datum.Double, f) }
	long := func(text string) datum.Value {
		v, _ := datum.ParseOwn(text, datum.TypeOfKind(datum.Decimal).AsColumn())
		return v
	}
	for _, values := range [][]datum.Value{
		{long("0.99999999999999"), long("-0.00000000000000000001"), long("2.5"), long("0.00000000000001")},
		{double(0), double(-0.1), double(math.MaxFloat64), double(5e-324), double(math.Inf(-1)), double(math.NaN())},
		{datum.IntOf(datum.BigInt, -1), datum.IntOf(datum.BigInt, math.MinInt64), datum.IntOf(datum.BigInt, math.MinInt64), datum.IntOf(datum.BigInt, 7)},
	} {
		var stored, kept RunningSum
		for _, n := range []int{1, -1} {
			for _, v := range values {
				kept.Add(v, n)
				stored.Add(v, n)
				var err error
				if stored, err = DecodeSum(stored.Append(nil)); err != nil || !bytes.Equal(stored.Append(nil), kept.Append(nil)) {
					t.Fatalf("after %d times %s: %x, want %x, %v", n, v, stored.Append(nil), kept.Append(nil), err)
				}
				if got, want := stored.Average(datum.TypeOf(v)), kept.Average(datum.TypeOf(v)); datum.Compare(got, want) != 0 {
					t.Errorf("after %d times %s the average is %s, want %s", n, v, got, want)
				}
			}
		}
	}
}
