package aggregate

import (
	"math"
	"math/big"
	"math/bits"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// SumType returns the type of sum() for arguments of a type: HUGEINT for integers and BOOLEAN,
// DECIMAL(38,s) for decimals, DOUBLE for floats. Only Compile knows HUGEINT; no column can have it.
// The error is a *problem.Error TypeMismatch.
func SumType(of datum.Type) (datum.Type, error) {
	switch {
	case of.Kind.IsInteger(), of.Kind == datum.Bool:
		return datum.TypeOfKind(datum.HugeInt), nil
	case of.Kind == datum.Decimal:
		return datum.DecimalType(numeric.MaxPrecision, of.Scale), nil
	case of.Kind.IsFloat():
		return datum.TypeOfKind(datum.Double), nil
	}
	return datum.Type{}, problem.New(problem.TypeMismatch, "there is no sum of %s", of).WithHint("cast the argument to a number")
}

// AverageType returns the type of avg() for arguments of a type, which is DOUBLE. The error is a
// *problem.Error TypeMismatch.
func AverageType(of datum.Type) (datum.Type, error) {
	if !of.Kind.IsNumeric() {
		return datum.Type{}, problem.New(problem.TypeMismatch, "there is no average of %s", of).WithHint("cast the argument to a number")
	}
	return datum.TypeOfKind(datum.Double), nil
}

// RunningSum is a sum of numbers of one type, from which numbers can be removed again. It is exact: the
// total depends neither on the order of the numbers nor on those that were removed. The zero RunningSum is
// empty.
type RunningSum struct {
	count  int64        // number of values
	whole  int192       // sum of integers, or of the unscaled values of decimals
	excess *datum.Exact // sum of what whole lacks of long decimals; nil if that is 0
	floats *floatSum    // sum of floats; nil if there are none
}

// Add adds v to the sum if n is 1, and removes it if n is -1. v must not be NULL.
func (s *RunningSum) Add(v datum.Value, n int) {
	if s.count += int64(n); s.count == 0 {
		*s = RunningSum{}
		return
	}
	switch {
	case v.Kind().IsFloat():
		if s.floats == nil {
			s.floats = newFloatSum()
		}
		s.floats.add(v.RawFloat(), n)
	case v.Kind() == datum.Decimal || v.Kind() == datum.HugeInt:
		s.whole.add(v.Unscaled(), n)
		if v.IsLong() {
			s.addExcess(v, n)
		}
	default:
		s.whole.add(numeric.Int128Of(v.RawInt()), n)
	}
}

func (s *RunningSum) addExcess(v datum.Value, n int) {
	if n < 0 {
		v = v.Negated()
	}
	sum := v.Excess()
	if s.excess != nil {
		sum = sum.Plus(*s.excess)
	}
	if s.excess = &sum; sum.IsZero() {
		s.excess = nil
	}
}

// exact returns a sum of decimals that has an excess.
func (s *RunningSum) exact(scale uint8) datum.Exact {
	return s.excess.Plus(datum.Exact{Digits: s.whole.big(), Scale: int(scale)})
}

// Total returns the sum of the numbers, whose type is t, as a value of SumType(t). It is NULL if
// there are no numbers. The error is a *problem.Error OutOfRange.
func (s *RunningSum) Total(t datum.Type) (datum.Value, error) {
	if s.count == 0 {
		return datum.Value{}, nil
	}
	if t.Kind.IsFloat() {
		return datum.FloatOf(datum.Double, s.floats.total()), nil
	}
	if s.excess != nil {
		return s.exact(t.Scale).In(datum.DecimalType(numeric.MaxPrecision, t.Scale))
	}
	u, ok := s.whole.int128()
	switch {
	case !ok || t.Kind == datum.Decimal && !numeric.FitsPrecision(u, numeric.MaxPrecision):
		return datum.Value{}, problem.New(problem.OutOfRange, "a sum of %s has more than %d digits", t, numeric.MaxPrecision).WithHint("cast the argument to DOUBLE")
	case t.Kind == datum.Decimal:
		return datum.ScaledOf(u, t.Scale), nil
	}
	return datum.HugeOf(u), nil
}

// Average returns the average of the numbers, whose type is t, as a DOUBLE. It is NULL if there are
// no numbers.
func (s *RunningSum) Average(t datum.Type) datum.Value {
	switch {
	case s.count == 0:
		return datum.Value{}
	case t.Kind.IsFloat():
		return datum.FloatOf(datum.Double, s.floats.total()/float64(s.count))
	case s.excess != nil:
		total, _ := strconv.ParseFloat(s.exact(t.Scale).String(), 64) // it is a finite number
		return datum.FloatOf(datum.Double, total/float64(s.count))
	}
	return datum.FloatOf(datum.Double, s.whole.dividedBy(s.count, t.Scale))
}

// Memory returns the approximate number of bytes that the sum takes beyond its own size.
func (s *RunningSum) Memory() int {
	if s.floats == nil {
		return 0
	}
	return floatSumSize
}

// int192 is a two's complement 192-bit integer. It holds the sum of as many 128-bit integers as
// there can be.
type int192 struct {
	hi  int64
	mid uint64
	lo  uint64
}

func (a *int192) add(b numeric.Int128, n int) {
	extension := uint64(b.Hi >> 63)
	var carry uint64
	if n > 0 {
		a.lo, carry = bits.Add64(a.lo, b.Lo, 0)
		a.mid, carry = bits.Add64(a.mid, uint64(b.Hi), carry)
		a.hi += int64(extension + carry)
		return
	}
	a.lo, carry = bits.Sub64(a.lo, b.Lo, 0)
	a.mid, carry = bits.Sub64(a.mid, uint64(b.Hi), carry)
	a.hi -= int64(extension + carry)
}

// int128 returns a as 128 bits and reports whether it fits.
func (a int192) int128() (numeric.Int128, bool) {
	return numeric.Int128{Hi: int64(a.mid), Lo: a.lo}, a.hi == int64(a.mid)>>63
}

// extended is the precision in bits of the processor's 80-bit floats, with which DuckDB divides
// sums.
const extended = 64

// dividedBy returns a / (count * 10^scale). Like DuckDB it rounds to an 80-bit float, then to a
// double.
func (a int192) dividedBy(count int64, scale uint8) float64 {
	// Such a quotient is too far from the middle of two doubles for the first rounding to matter.
	if scale == 0 && count > 0 && count < 1<<10 && a.hi == 0 && a.mid == 0 && a.lo < 1<<53 {
		return float64(a.lo) / float64(count)
	}
	total := new(big.Float).SetPrec(extended).SetInt(a.big())
	divisor := new(big.Float).SetPrec(extended).SetInt64(count)
	divisor.Mul(divisor, new(big.Float).SetPrec(extended).SetFloat64(numeric.Pow10Float(int(scale))))
	f, _ := total.Quo(total, divisor).Float64()
	return f
}

func (a int192) big() *big.Int {
	u := big.NewInt(a.hi)
	for _, word := range [...]uint64{a.mid, a.lo} {
		u.Or(u.Lsh(u, 64), new(big.Int).SetUint64(word))
	}
	return u
}

// floatSum is a sum of floats with so many bits that no addition rounds.
type floatSum struct {
	finite             big.Float
	term               big.Float // reused by each addition
	nans               int64
	infinite, negative int64 // how many values are +inf and -inf
}

const (
	// exactBits is enough for every bit from the least denormal to 2^64 times the greatest double.
	exactBits = 1074 + 1024 + 64
	// floatSumSize is the approximate number of bytes that a floatSum takes at most.
	floatSumSize = 2*exactBits/8 + 128
)

func newFloatSum() *floatSum {
	s := new(floatSum)
	s.finite.SetPrec(exactBits)
	return s
}

func (s *floatSum) add(f float64, n int) {
	switch {
	case f != f:
		s.nans += int64(n)
	case math.IsInf(f, 1):
		s.infinite += int64(n)
	case math.IsInf(f, -1):
		s.negative += int64(n)
	case n > 0:
		s.finite.Add(&s.finite, s.term.SetFloat64(f))
	default:
		s.finite.Sub(&s.finite, s.term.SetFloat64(f))
	}
}

// total returns the double that is nearest to the exact sum.
func (s *floatSum) total() float64 {
	switch {
	case s.nans > 0, s.infinite > 0 && s.negative > 0:
		return math.NaN()
	case s.infinite > 0:
		return math.Inf(1)
	case s.negative > 0:
		return math.Inf(-1)
	}
	f, _ := s.finite.Float64()
	return f + 0 // no -0
}
