package builtin

import (
	"math"
	"testing"
)

// TestRoundFloat compares with results of DuckDB, which rounds the exact value of a DOUBLE, not the
// number as it was written.
func TestRoundFloat(t *testing.T) {
	t.Parallel()
	for f, want := range map[float64]float64{
		112.445: 112.44, 110.035: 110.03, 0.125: 0.13, 0.375: 0.38, 1.005: 1, 2.675: 2.67, 0.285: 0.28, 1.15: 1.15, 8.345: 8.35, 5.015: 5.01, 19.99: 19.99,
		0.29: 0.29, 1234567.885: 1234567.89, 0.045: 0.04,
	} {
		if got := roundFloat(f, 2, true); got != want {
			t.Errorf("round(%v, 2) = %v, want %v", f, got, want)
		}
		if got := roundFloat(-f, 2, true); got != -want {
			t.Errorf("round(%v, 2) = %v, want %v", -f, got, -want)
		}
	}
	inf := math.Inf(-1)
	if roundFloat(inf, -1, true) != inf || roundFloat(inf, 2, true) != inf || roundFloat(1e308, -400, true) != 0 {
		t.Error("an infinity is not rounded, other numbers are however many digits that takes")
	}
}
