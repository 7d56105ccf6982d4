package rowjson

import (
	"math"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// exactDigits is the number of decimal digits that a float64 always represents exactly.
const exactDigits = 15

// powers holds the powers of ten that scale a number of up to exactDigits digits. Both operands are
// exact in a float64, so the quotient is correctly rounded.
var powers = [exactDigits + 1]float64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15}

// number is the fast path for the number at text[at]: an integer, or a DOUBLE with few digits and
// an optional decimal point. It stores the number in v and returns the index after the digits,
// where the caller must check that the number ends. It returns 0 for other forms and other kinds.
func number(v *datum.Value, text []byte, at int, kind datum.Kind) (end int) {
	if kind != datum.BigInt && kind != datum.Integer && kind != datum.Double || at == len(text) {
		return 0
	}
	negative := text[at] == '-'
	if negative {
		at++
	}
	n, end := digits(text, at, 0)
	count := end - at
	if count == 0 || count > 1 && text[at] == '0' {
		return 0
	}
	if kind == datum.Double {
		return double(v, text, end, count, n, negative)
	}
	const most = 19 // digits that a uint64 always holds
	if count > most || n > math.MaxInt64 || kind == datum.Integer && n > math.MaxInt32 {
		return 0
	}
	i := int64(n)
	if negative {
		i = -i
	}
	*v = datum.IntOf(kind, i)
	return end
}

// double continues number for a DOUBLE. The count digits before at have the value n.
func double(v *datum.Value, text []byte, at, count int, n uint64, negative bool) (end int) {
	end, fraction := at, 0
	if end < len(text) && text[end] == '.' {
		n, end = digits(text, at+1, n)
		if fraction = end - at - 1; fraction == 0 {
			return 0
		}
	}
	if count+fraction > exactDigits || negative && n == 0 { // -0 is not 0
		return 0
	}
	f := float64(n) / powers[fraction]
	if negative {
		f = -f
	}
	*v = datum.FloatOf(datum.Double, f)
	return end
}

// digits accumulates decimal digits in n. It does not detect overflow.
func digits(text []byte, at int, n uint64) (uint64, int) {
	for ; at < len(text); at++ {
		c := text[at] - '0'
		if c > 9 {
			break
		}
		n = n*10 + uint64(c)
	}
	return n, at
}
