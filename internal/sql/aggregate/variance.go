package aggregate

import (
	"math"
	"math/big"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// AddSquare adds the square of a float to the sum if n is 1, and removes it if n is -1. It includes
// the rounding error of the product.
func (s *RunningSum) AddSquare(x float64, n int) {
	square := float64(x * x)
	s.Add(datum.FloatOf(datum.Double, square), n)
	s.Add(datum.FloatOf(datum.Double, math.FMA(x, x, -square)), n)
}

// IsVariance reports whether a function is a variance or a standard deviation.
func IsVariance(function string) bool {
	return slices.Contains([]string{"variance", "var_samp", "var_pop", "stddev", "stddev_samp", "stddev_pop"}, function)
}

// Variance computes such a function for the floats in s, given the sum of their squares. The result
// is NULL if there are too few, and NaN if a square is not finite.
func (s *RunningSum) Variance(function string, squares *RunningSum) datum.Value {
	degrees := s.count
	if !strings.HasSuffix(function, "_pop") {
		degrees--
	}
	if degrees <= 0 {
		return datum.Value{}
	}
	if squares.floats.nans+squares.floats.infinite > 0 {
		return datum.FloatOf(datum.Double, math.NaN())
	}
	exact := func() *big.Float { return new(big.Float).SetPrec(2 * exactBits) }
	count := exact().SetInt64(s.count)
	spread := exact().Mul(count, &squares.floats.finite)
	spread.Sub(spread, exact().Mul(&s.floats.finite, &s.floats.finite))
	result, _ := new(big.Float).SetPrec(extended).Quo(spread, count.Mul(count, exact().SetInt64(degrees))).Float64()
	result = max(0, result) // tiny squares are not exact
	if strings.HasPrefix(function, "stddev") {
		result = math.Sqrt(result)
	}
	return datum.FloatOf(datum.Double, result)
}
