package tabular

import (
	"bytes"
	"fmt"
	"math"
	"math/big"
	"slices"
	"time"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
)

// This file writes the values of Parquet and Arrow files as JSON.

// badValue is the panic of a conversion that would change a value. The readers recover it along with
// the panics of their libraries.
type badValue string

func (b badValue) at(row int64) error {
	return problem.New(problem.InvalidValue, "%s", string(b)).WithPrefix(RowPrefix(row))
}

// nanosecondNote is the Column.Note of times that are more precise than the types of tables.
const nanosecondNote = "its type has nanoseconds, and a timestamp or time keeps microseconds; as TEXT it keeps all digits"

// maxPrecision is the largest number of digits of a DECIMAL column.
const maxPrecision = 38

func appendText(dst, text []byte) []byte {
	if !utf8.Valid(text) {
		panic(badValue("a text is not valid UTF-8"))
	}
	return jsontext.AppendString(dst, text)
}

// appendDocument appends the text of a JSON value on one line.
func appendDocument(dst, text []byte) []byte {
	if !utf8.Valid(text) || !jsonscan.Valid(string(text)) {
		panic(badValue("a value of a JSON column is not valid JSON"))
	}
	return append(dst, bytes.ReplaceAll(text, []byte("\n"), []byte(" "))...)
}

// appendFloat16 appends an IEEE 754 binary16 number. Arrow's library converts subnormal ones wrongly.
func appendFloat16(dst []byte, bits uint16) []byte {
	exponent, fraction := int(bits>>10&0x1F), float64(bits&0x3FF)
	f := math.Ldexp(1024+fraction, exponent-25)
	switch {
	case exponent == 0:
		f = math.Ldexp(fraction, -24)
	case exponent == 0x1F && fraction == 0:
		f = math.Inf(1)
	case exponent == 0x1F:
		f = math.NaN()
	}
	if bits>>15 == 1 {
		f = -f
	}
	return datum.AppendJSON(dst, datum.FloatOf(datum.Real, f))
}

// appendTime appends a time or timestamp that is n units after midnight or 1970, with all its digits.
func appendTime(dst []byte, k datum.Kind, n int64, unit time.Duration) []byte {
	if unit >= time.Microsecond {
		factor := int64(unit / time.Microsecond)
		if n > math.MaxInt64/factor || n < math.MinInt64/factor {
			panic(badValue("a timestamp is out of range"))
		}
		return appendMicros(dst, k, n*factor, 0)
	}
	micros, nanos := n/1000, n%1000
	if nanos < 0 {
		micros, nanos = micros-1, nanos+1000
	}
	return appendMicros(dst, k, micros, nanos)
}

// appendMicros appends a time or timestamp with 0 to 999 further nanoseconds.
func appendMicros(dst []byte, k datum.Kind, micros, nanos int64) []byte {
	if k == datum.Time && (micros < 0 || micros > (24*time.Hour).Microseconds()) {
		panic(badValue("a time of day is out of range"))
	}
	if nanos == 0 {
		return datum.AppendJSON(dst, datum.IntOf(k, micros))
	}
	fraction := (micros%1e6 + 1e6) % 1e6
	dst = datum.AppendJSON(dst, datum.IntOf(k, micros-fraction))
	end := len(bytes.TrimRight(dst, `Z"`))
	return slices.Insert(dst, end, fmt.Appendf(nil, ".%06d%03d", fraction, nanos)...)
}

// decimalType returns the type of a column that holds decimals exactly. A negative scale appends
// zeros to the digits.
func decimalType(precision, scale int32) datum.Type {
	digits := max(precision, scale) - min(scale, 0)
	if digits > maxPrecision {
		return datum.Type{Kind: datum.Text}
	}
	return datum.Type{Kind: datum.Decimal, Precision: uint8(digits), Scale: uint8(max(scale, 0))}
}

// appendDecimal appends n / 10^scale as a JSON string.
func appendDecimal(dst []byte, n *big.Int, scale int) []byte {
	if scale < -1000 || scale > 1000 {
		panic(badValue("the scale of a decimal is out of range"))
	}
	dst = append(dst, '"')
	if n.Sign() < 0 {
		dst = append(dst, '-')
		n = new(big.Int).Neg(n)
	}
	start := len(dst)
	dst = n.Append(dst, 10)
	for ; scale < 0 && n.Sign() != 0; scale++ {
		dst = append(dst, '0')
	}
	for len(dst)-start <= scale {
		dst = slices.Insert(dst, start, '0')
	}
	if scale > 0 {
		dst = slices.Insert(dst, len(dst)-scale, '.')
	}
	return append(dst, '"')
}

// appendInterval appends a text that can be cast to INTERVAL. The seconds are n units.
func appendInterval(dst []byte, months, days, n int64, unit time.Duration) []byte {
	dst = append(dst, '"')
	if months != 0 {
		dst = fmt.Appendf(dst, "%d months ", months)
	}
	if days != 0 {
		dst = fmt.Appendf(dst, "%d days ", days)
	}
	nanos := new(big.Int).Mul(big.NewInt(n), big.NewInt(int64(unit)))
	seconds := bytes.Trim(appendDecimal(nil, nanos, 9), `"`)
	dst = append(dst, bytes.TrimSuffix(bytes.TrimRight(seconds, "0"), []byte("."))...)
	return append(dst, ` seconds"`...)
}
