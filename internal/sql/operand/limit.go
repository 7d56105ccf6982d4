package operand

import (
	"math"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// Limit is what a condition tells about the value of one column. A row outside of the limit does
// not match, a row inside may match. The first of these fields that is set gives the limit:
//
//   - None: no row matches, for example because the column is compared with NULL.
//   - Values: exactly the rows that have one of these values match.
//   - Prefix: the column is a text that begins with it.
//   - Low and High: the column lies between them. NULL stands for no bound.
//
// The values are of the column's type, or of a wider one that holds the same numbers. Evaluating
// such a condition never fails.
type Limit struct {
	Column       int // index of the field
	None         bool
	Values       []datum.Value
	Prefix       string
	Low, High    datum.Value
	Above, Below bool // Low is exclusive, High is exclusive
}

// floor returns the greatest integer that is not above a number, and whether it equals the number.
// ok is false if a column of integers that is cast to the number's type may have several values
// that become the same there, or if the integer is beyond BIGINT.
func floor(v datum.Value) (whole int64, exact, ok bool) {
	if v.Kind().IsFloat() {
		most := float64(1 << 53)
		if v.Kind() == datum.Real {
			most = 1 << 24
		}
		f := math.Floor(v.RawFloat())
		return int64(f), f == v.RawFloat(), math.Abs(v.RawFloat()) < most // not so for NaN
	}
	quo, rem := v.Unscaled().QuoRem(numeric.Pow10(int(v.Scale())))
	whole, ok = quo.Int64()
	if exact = rem.IsZero() && !v.IsLong(); !exact && v.IsNegative() {
		whole, ok = whole-1, ok && whole > math.MinInt64
	}
	return whole, exact, ok
}

// OverIntegers returns what l, whose bounds or only value are fractions, says of a column of
// integers. It returns nil if that is nothing.
func (l *Limit) OverIntegers() *Limit {
	if l.None {
		return l
	}
	if len(l.Values) > 0 {
		return l.wholeValues()
	}
	out := *l
	if l.Low.Kind() != datum.Null {
		whole, exact, ok := floor(l.Low)
		if !ok {
			return nil
		}
		out.Low, out.Above = datum.IntOf(datum.BigInt, whole), l.Above || !exact
	}
	if l.High.Kind() != datum.Null {
		whole, exact, ok := floor(l.High)
		if !ok {
			return nil
		}
		out.High, out.Below = datum.IntOf(datum.BigInt, whole), l.Below && exact
	}
	return &out
}

// wholeValues is OverIntegers for a limit with Values: no integer equals 5.5.
func (l *Limit) wholeValues() *Limit {
	out := &Limit{Column: l.Column}
	for _, v := range l.Values {
		whole, exact, ok := floor(v)
		if !ok {
			return nil
		}
		if exact {
			out.Values = append(out.Values, datum.IntOf(datum.BigInt, whole))
		}
	}
	out.None = len(out.Values) == 0
	return out
}
