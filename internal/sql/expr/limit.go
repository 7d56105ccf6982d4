package expr

import (
	"math"
	"strings"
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
	Values       []Value
	Prefix       string
	Low, High    Value
	Above, Below bool // Low is exclusive, High is exclusive
}

// Limit returns the limit that a condition sets to one column. It returns nil if the condition is
// not that simple. The limit must not be changed.
func (p *Program) Limit() *Limit { return p.limit }

// widens reports whether a cast keeps every value: it cannot fail, and keeps the order of values
// and the differences between them.
func widens(from, to Type) bool {
	if from.Kind == SmallInt || from.Kind == Integer {
		return from.Kind < to.Kind && to.Kind <= BigInt
	}
	if from.Kind == Decimal {
		return to.Kind == Decimal && to.Scale == from.Scale && to.Precision >= from.Precision
	}
	return from.Kind == Real && to.Kind == Double || from.Kind == Timestamp && to.Kind == TimestampTZ
}

// hasFractions reports whether a cast of integers to another type cannot fail, keeps their order,
// and gives a type that has numbers between them.
func hasFractions(from, to Type) bool {
	digits, _, _ := decimalProperties(from)
	return isFloat(to.Kind) || to.Kind == Decimal && to.Precision-to.Scale >= digits
}

// floor returns the greatest integer that is not above a number, and whether it equals the number.
// ok is false if a column of integers that is cast to the number's type may have several values
// that become the same there, or if the integer is beyond BIGINT.
func floor(v Value) (whole int64, exact, ok bool) {
	if isFloat(v.kind) {
		most := float64(1 << 53)
		if v.kind == Real {
			most = 1 << 24
		}
		f := math.Floor(v.float())
		return int64(f), f == v.float(), math.Abs(v.float()) < most // not so for NaN
	}
	quo, rem := v.int128().quoRem(pow10(int(v.scale)))
	whole, ok = quo.int64()
	if rem.negative() {
		whole, ok = whole-1, ok && whole > math.MinInt64
	}
	return whole, rem.isZero(), ok
}

// overIntegers returns what l, whose bounds or only value are fractions, says of a column of
// integers. It returns nil if that is nothing.
func (l *Limit) overIntegers() *Limit {
	if l.None {
		return l
	}
	if len(l.Values) > 0 {
		return l.wholeValues()
	}
	out := *l
	if l.Low.kind != Null {
		whole, exact, ok := floor(l.Low)
		if !ok {
			return nil
		}
		out.Low, out.Above = IntOf(BigInt, whole), l.Above || !exact
	}
	if l.High.kind != Null {
		whole, exact, ok := floor(l.High)
		if !ok {
			return nil
		}
		out.High, out.Below = IntOf(BigInt, whole), l.Below && exact
	}
	return &out
}

// wholeValues is overIntegers for a limit with Values: no integer equals 5.5.
func (l *Limit) wholeValues() *Limit {
	out := &Limit{Column: l.Column}
	for _, v := range l.Values {
		whole, exact, ok := floor(v)
		if !ok {
			return nil
		}
		if exact {
			out.Values = append(out.Values, IntOf(BigInt, whole))
		}
	}
	out.None = len(out.Values) == 0
	return out
}

// comparedLimit returns the limit that the comparison of a with b sets, or nil if b is not constant
// or a is no column.
func comparedLimit(m comparison, a, b operand) *Limit {
	if a.source == 0 || a.typ.Kind == List || a.typ.Kind == JSONB && m != 2 || !b.constant {
		return nil
	}
	l := &Limit{Column: a.source - 1, None: b.val.kind == Null}
	switch m {
	case 2:
		if !l.None {
			l.Values = []Value{b.val}
		}
	case 1, 3:
		l.High, l.Below = b.val, m == 1
	case 4, 6:
		l.Low, l.Above = b.val, m == 4
	default:
		return nil
	}
	if a.whole {
		return l.overIntegers()
	}
	return l
}

// listedLimit returns the limit that x IN (constants) sets. constants must not contain NULL.
func listedLimit(x operand, constants []Value) *Limit {
	if x.source == 0 || x.typ.Kind == List {
		return nil
	}
	l := &Limit{Column: x.source - 1, None: len(constants) == 0, Values: constants}
	if x.whole {
		return l.overIntegers()
	}
	return l
}

func likeLimit(x operand, pattern string) *Limit {
	end := strings.IndexAny(pattern, "%_")
	if end < 0 {
		return listedLimit(x, []Value{TextOf(pattern)})
	}
	return prefixLimit(x, pattern[:end])
}

func prefixLimit(x operand, prefix string) *Limit {
	if x.source == 0 || prefix == "" {
		return nil
	}
	return &Limit{Column: x.source - 1, Prefix: prefix}
}
