package pgeval

import (
	"math/big"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// maxInexactScale limits the scale of quotients, roots and powers, as in PostgreSQL.
const maxInexactScale = 1000

// longDecimal is the number digits / 10^scale. It has PostgreSQL's arithmetic, and is immutable.
type longDecimal struct {
	digits *big.Int
	scale  int
}

var smallPowersOfTen = func() (all [64]*big.Int) {
	for n := range all {
		all[n] = new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil)
	}
	return all
}()

// tenTo returns a power of ten, which must not be modified.
func tenTo(n int) *big.Int {
	if n < len(smallPowersOfTen) {
		return smallPowersOfTen[n]
	}
	return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil)
}

// longDecimalOf gives a number at least some scale. Only a JSONB keeps further trailing zeros, because
// those of a DECIMAL may be padding.
func longDecimalOf(v datum.Value, least int) (longDecimal, error) {
	text, err := pgvalue.LongNumeric(v)
	if err != nil {
		return longDecimal{}, err
	}
	whole, fraction, _ := strings.Cut(text, ".")
	if v.Kind() != datum.JSONB {
		fraction = strings.TrimRight(fraction, "0")
	}
	x := longDecimal{new(big.Int), len(fraction)}
	if small, err := strconv.ParseInt(whole+fraction, 10, 64); err == nil {
		x.digits.SetInt64(small)
	} else {
		x.digits.SetString(whole+fraction, 10)
	}
	return x.padded(min(least, maxInexactScale)), nil
}

// String returns all digits of the scale, without an exponent.
func (x longDecimal) String() string {
	text, negative := strings.CutPrefix(x.digits.String(), "-")
	if x.scale > 0 {
		text = strings.Repeat("0", max(0, x.scale+1-len(text))) + text
		text = text[:len(text)-x.scale] + "." + text[len(text)-x.scale:]
	}
	if negative {
		return "-" + text
	}
	return text
}

// value returns x as a JSONB.
func (x longDecimal) value() (datum.Value, error) {
	const surelyNormal = 40 // JSONB writes longer runs of zeros with an exponent
	text := x.String()
	if len(text) <= surelyNormal {
		return datum.StringOf(datum.JSONB, text), nil
	}
	if len(text) > pgvalue.MaxLongDigits {
		return datum.Value{}, valueOverflows("numeric")
	}
	return datum.ParseJSONB(text)
}

func (x longDecimal) length() int { return len(strings.TrimPrefix(x.digits.String(), "-")) }

func (x longDecimal) rational() *big.Rat { return new(big.Rat).SetFrac(x.digits, tenTo(x.scale)) }

func (x longDecimal) padded(least int) longDecimal {
	if least <= x.scale {
		return x
	}
	return longDecimal{new(big.Int).Mul(x.digits, tenTo(least-x.scale)), least}
}

// divided returns the fraction a / b with a scale, which may be negative, and whether that is exact. The
// mode round rounds ties away from zero, and odd chooses the neighbor with an odd last digit. Any mode
// other than these, floor and ceil truncates.
func divided(a, b *big.Int, scale int, mode string) (_ longDecimal, exact bool) {
	if scale > 0 {
		a = new(big.Int).Mul(a, tenTo(scale))
	} else {
		b = new(big.Int).Mul(b, tenTo(-scale))
	}
	q, rest := new(big.Int).QuoRem(a, b, new(big.Int))
	sign := rest.Sign() * b.Sign()
	if mode == "floor" && sign < 0 || mode == "ceil" && sign > 0 || mode == "odd" && q.Bit(0) == 0 ||
		mode == "round" && rest.Lsh(rest, 1).CmpAbs(b) >= 0 {
		q.Add(q, big.NewInt(int64(sign)))
	}
	return longDecimal{q, scale}.padded(0), sign == 0
}

func (x longDecimal) rounded(scale int, mode string) (_ longDecimal, exact bool) {
	if scale >= x.scale {
		return x.padded(scale), true
	}
	return divided(x.digits, tenTo(x.scale), scale, mode)
}

func aligned(x, y longDecimal) (a, b *big.Int, scale int) {
	scale = max(x.scale, y.scale)
	return x.padded(scale).digits, y.padded(scale).digits, scale
}

func (x longDecimal) plus(y longDecimal) longDecimal {
	a, b, scale := aligned(x, y)
	return longDecimal{new(big.Int).Add(a, b), scale}
}

func (x longDecimal) negated() longDecimal { return longDecimal{new(big.Int).Neg(x.digits), x.scale} }

func (x longDecimal) times(y longDecimal) longDecimal {
	return longDecimal{new(big.Int).Mul(x.digits, y.digits), x.scale + y.scale}
}

// leadingGroup returns the exponent and the value of the first digit of x in base 10000.
func (x longDecimal) leadingGroup() (weight, digit int) {
	if x.digits.Sign() == 0 {
		return 0, 0
	}
	text := strings.TrimPrefix(x.digits.String(), "-")
	point := len(text) - x.scale
	weight = int(numeric.FloorDiv(int64(point-1), 4))
	digit, _ = strconv.Atoi((text + "000")[:point-4*weight])
	return weight, digit
}

// inexactScale returns the scale of a result that needs some places for its significant digits.
func inexactScale(needed int, operands ...longDecimal) int {
	for _, x := range operands {
		needed = max(needed, x.scale)
	}
	return min(needed, maxInexactScale)
}

func (x longDecimal) over(y longDecimal) (longDecimal, error) {
	if y.digits.Sign() == 0 {
		return x, zeroDivisor()
	}
	weight, first := x.leadingGroup()
	divisorWeight, divisorFirst := y.leadingGroup()
	if first <= divisorFirst {
		weight--
	}
	a, b, _ := aligned(x, y)
	q, _ := divided(a, b, inexactScale(significantDigits-4*(weight-divisorWeight), x, y), "round")
	return q, nil
}

// root returns the square root of x, which must not be negative.
func (x longDecimal) root(scale int) longDecimal {
	square, _ := x.rounded(2*(scale+1), "trunc")
	r, _ := longDecimal{new(big.Int).Sqrt(square.digits), scale + 1}.rounded(scale, "round")
	return r
}
