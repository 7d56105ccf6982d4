package pgvalue

import (
	"bytes"
	"errors"
	"math"
	"math/big"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// maxDigits is the precision of the widest decimal.
const maxDigits = 38

// isOID reports whether t is an unsigned number of 32 bits, such as oid or regclass.
func isOID(t *Type) bool { return t.Held.Kind == datum.BigInt && size(t) == 4 }

// size returns the number of bytes of an integer or float in binary format.
func size(t *Type) int {
	switch t.OID {
	case Int2:
		return 2
	case Int8, Float8, XID8:
		return 8
	}
	return 4
}

func parseInteger(text string, t *Type) (datum.Value, error) {
	n, err := strconv.ParseInt(trim(text), 10, 64)
	if err != nil && !errors.Is(err, strconv.ErrRange) {
		return datum.Value{}, syntaxError(t.String(), text)
	}
	if isOID(t) && n >= math.MinInt32 && n <= math.MaxUint32 {
		return datum.IntOf(datum.BigInt, int64(uint32(n))), nil
	}
	if unused := 64 - 8*size(t); err != nil || n<<unused>>unused != n {
		return datum.Value{}, outOfRange("22003", "value %s is out of range for type %s", quoted(text), t.String())
	}
	return datum.IntOf(t.Held.Kind, n), nil
}

func parseFloat(text string, t *Type) (datum.Value, error) {
	if f, err := strconv.ParseFloat(text, 8*size(t)); err == nil && f != 0 && strings.IndexByte(text, '_') < 0 {
		return datum.FloatOf(t.Held.Kind, f), nil
	}
	s := strings.ToLower(trim(text))
	if s == "-nan" || s == "+nan" {
		s = s[1:]
	}
	f, err := strconv.ParseFloat(s, 8*size(t))
	if errors.Is(err, strconv.ErrSyntax) || strings.Contains(s, "_") {
		return datum.Value{}, syntaxError(t.String(), text)
	}
	if mantissa, _, _ := strings.Cut(s, "e"); err != nil || f == 0 && strings.ContainsAny(mantissa, digits[1:]) {
		return datum.Value{}, outOfRange("22003", "%s is out of range for type %s", quoted(text), t.String())
	}
	return datum.FloatOf(t.Held.Kind, f), nil
}

func appendFloat(dst []byte, f float64, width int) []byte {
	low, high, exact := 1e-4, 1e15, float64(1<<53)
	if width == 32 {
		low, high, exact = float64(float32(1e-4)), 1e6, 1<<24
	}
	abs, precision := math.Abs(f), -1
	switch {
	case math.IsInf(f, 1):
		return append(dst, "Infinity"...)
	case math.IsInf(f, -1):
		return append(dst, "-Infinity"...)
	case width == 32 && abs == 0x1p-12: // strconv rounds this tie up instead of to an even digit
		return strconv.AppendFloat(dst, f, 'f', 11, width)
	case f == 0 || abs >= low && abs < high:
		return numeric.AppendPlainFloat(dst, f, width)
	case abs >= exact:
		for !isNearest(strconv.FormatFloat(abs, 'e', precision, width), abs, width) {
			precision++
		}
	}
	return strconv.AppendFloat(dst, f, 'e', precision, width)
}

// isNearest reports whether text is nearer to f than to any other float. Go also prints a number that is
// halfway between two floats, such as 1e+23, and PostgreSQL does not.
func isNearest(text string, f float64, width int) bool {
	mantissa := uint(53)
	if width == 32 {
		mantissa = 24
	}
	read, _ := strconv.ParseFloat(text, width) // an overflow is not equal to f
	exact, _, err := big.ParseFloat(text, 10, 1100, big.ToZero)
	return err == nil && read == f && exact.MinPrec() != mantissa+1
}

func cutSign(s string) (rest string, negative bool) {
	if s != "" && (s[0] == '-' || s[0] == '+') {
		return s[1:], s[0] == '-'
	}
	return s, false
}

func cutDigits(s string) (number, rest string) {
	i := 0
	for i < len(s) && s[i]-'0' <= 9 {
		i++
	}
	return s[:i], s[i:]
}

func parseNumeric(text string) (datum.Value, error) {
	s, negative := cutSign(trim(text))
	whole, rest := cutDigits(s)
	fraction, rest := cutDigits(strings.TrimPrefix(rest, "."))
	scale := len(fraction)
	if rest != "" && rest[0]|' ' == 'e' {
		if exponent, err := strconv.ParseInt(rest[1:], 10, 32); !errors.Is(err, strconv.ErrSyntax) {
			scale, rest = scale-int(exponent), ""
		}
	}
	switch {
	case rest == "" && len(whole)+len(fraction) > 0:
		return decimalOf(whole+fraction, scale, negative)
	case slices.Contains([]string{"nan", "inf", "infinity"}, strings.ToLower(s)):
		return datum.Value{}, errNotFinite
	}
	return datum.Value{}, syntaxError("numeric", text)
}

var errNotFinite = unsupported("a numeric cannot be NaN or infinite")

// decimalOf returns number / 10^scale. It is long if it has too many decimal places, and records a scale that
// could be taken for padding.
func decimalOf(number string, scale int, negative bool) (datum.Value, error) {
	const usualScale = 10
	v, err := shortDecimalOf(number, scale, negative)
	if err == nil && (scale < usualScale || !strings.HasSuffix(number, "0")) {
		return v, nil
	}
	whole := max(0, len(strings.TrimLeft(number, "0"))-scale)
	if err == nil {
		return v.WithOwnDigits(uint16(min(scale, datum.MaxPlaces)+1), ""), nil
	}
	if whole > maxDigits-usualScale || scale > MaxLongDigits {
		return v, err
	}
	if negative {
		number = "-" + number
	}
	return datum.ParseOwn(number+"e"+strconv.Itoa(-scale), datum.DecimalType(maxDigits, usualScale))
}

// shortDecimalOf is decimalOf for up to 38 digits. It drops trailing zeros only if they do not fit.
func shortDecimalOf(number string, scale int, negative bool) (datum.Value, error) {
	if number = strings.TrimLeft(number, "0"); number == "" {
		scale = max(0, min(scale, maxDigits))
	}
	for scale > 0 && max(len(number), scale) > maxDigits && strings.HasSuffix(number, "0") {
		number, scale = number[:len(number)-1], scale-1
	}
	count := len(number) + max(0, -scale)
	if max(count, scale) > maxDigits {
		return datum.Value{}, outOfRange("22003", "value overflows numeric format, which has at most %d digits", maxDigits)
	}
	var hi, lo uint64
	for i := range count {
		var digit, carry uint64
		if i < len(number) {
			digit = uint64(number[i] - '0')
		}
		upper, lower := bits.Mul64(lo, 10)
		lo, carry = bits.Add64(lower, digit, 0)
		hi = hi*10 + upper + carry
	}
	if negative {
		hi, lo = negate(hi, lo)
	}
	return datum.DecimalOf(hi, lo, uint8(max(0, scale))), nil
}

func negate(hi, lo uint64) (uint64, uint64) {
	lo, borrow := bits.Sub64(0, lo, 0)
	return -hi - borrow, lo
}

func appendNumeric(dst []byte, v datum.Value, trimZeros bool) []byte {
	if v.IsLong() {
		return append(dst, v.String()...)
	}
	hi, lo, scale := v.DecimalParts()
	if int64(hi) < 0 {
		dst = append(dst, '-')
		hi, lo = negate(hi, lo)
	}
	if hi == 0 {
		dst = appendPadded(dst, lo, int(scale)+1)
	} else {
		upper, lower := bits.Div64(hi, lo, 1e19)
		dst = appendPadded(appendPadded(dst, upper, int(scale)+1-19), lower, 19)
	}
	if scale == 0 {
		return dst
	}
	if dst = slices.Insert(dst, len(dst)-int(scale), '.'); trimZeros {
		return bytes.TrimSuffix(bytes.TrimRight(dst, "0"), []byte("."))
	}
	return dst
}

// appendPadded appends n with at least width digits.
func appendPadded(dst []byte, n uint64, width int) []byte {
	if width == 2 && n < 100 {
		return append(dst, digits[n/10], digits[n%10])
	}
	var buffer [20]byte
	number := strconv.AppendUint(buffer[:0], n, 10)
	for range width - len(number) {
		dst = append(dst, '0')
	}
	return append(dst, number...)
}

// A binary numeric is a sequence of 16-bit words: the number of digits, the exponent of the first digit,
// the sign, the scale, and the digits, which have the base 10,000.
const (
	numericHeader   = 8
	numericNegative = 0x4000
	numericSpecial  = 0xC000
)

func appendBinaryNumeric(dst []byte, v datum.Value, t *Type) []byte {
	var buffer [maxDigits + 4]byte
	return appendBinaryDigits(dst, appendShown(buffer[:0], v, t), t.MissingZeros())
}

// appendShown appends a numeric of type t, without its MissingZeros.
func appendShown(dst []byte, v datum.Value, t *Type) []byte {
	if t.Held.Width >= ownScale && v.HasOwnDigits() {
		return append(dst, v.OwnText()...)
	}
	return appendNumeric(dst, v, t.hidesZeros())
}

// hidesZeros reports whether the trailing zeros of a numeric are mere padding.
func (t *Type) hidesZeros() bool {
	return (t.Held.Width == 1 || t.Held.Width == storedScale) && t.Held.Alias == nil
}

// appendBinaryDigits converts a number without an exponent, and overwrites its text.
func appendBinaryDigits(dst, text []byte, missingZeros int) []byte {
	all, sign := make([]uint16, 0, maxDigits/4+3), 0
	all = append(all, make([]uint16, len(text)/4+2)...)
	if text[0] == '-' {
		text, sign = text[1:], numericNegative
	}
	whole, fraction, _ := bytes.Cut(text, []byte("."))
	for i, c := range append(whole, fraction...) {
		i += -len(whole) & 3
		all[i/4] += uint16(c-'0') * [...]uint16{1000, 100, 10, 1}[i%4]
	}
	groups, weight := all, (len(whole)-1)/4
	for len(groups) > 0 && groups[len(groups)-1] == 0 {
		groups = groups[:len(groups)-1]
	}
	for len(groups) > 0 && groups[0] == 0 {
		groups, weight = groups[1:], weight-1
	}
	for _, word := range [...]int{len(groups), weight, sign, len(fraction) + missingZeros} {
		dst = network.AppendUint16(dst, uint16(word))
	}
	for _, group := range groups {
		dst = network.AppendUint16(dst, group)
	}
	return dst
}

func parseBinaryNumeric(src []byte) (datum.Value, error) {
	if len(src) < numericHeader || len(src) != numericHeader+2*int(network.Uint16(src)) {
		return datum.Value{}, errBinary
	}
	weight, sign, scale := int(signed(src[2:4])), network.Uint16(src[4:]), int(network.Uint16(src[6:]))
	if sign >= numericSpecial {
		return datum.Value{}, errNotFinite
	} else if sign&^numericNegative != 0 {
		return datum.Value{}, errBinary
	}
	number := make([]byte, 0, 2*maxDigits)
	for group := range slices.Chunk(src[numericHeader:], 2) {
		if network.Uint16(group) > 9999 {
			return datum.Value{}, errBinary
		}
		number = appendPadded(number, uint64(network.Uint16(group)), 4)
	}
	length := max(0, min(4*(weight+1)+scale, len(number)+maxDigits))
	for len(number) < length {
		number = append(number, '0')
	}
	return decimalOf(string(number[:length]), min(scale, length-4*(weight+1)), sign != 0)
}

// These Widths tell how a numeric without a declared scale is shown. With Width 1, it has no trailing zeros.
const (
	ownScale    = 2 // with the Scale of each value
	storedScale = 3 // with the scale that a plain numeric column has recorded
)

// WithStoredScale returns the type with which a plain numeric column, or an array of it, is shown.
func (t Type) WithStoredScale() Type {
	t.Held = t.Held.Map(func(part datum.Type) datum.Type {
		if part.Kind == datum.Decimal {
			part.Width = storedScale
		}
		return part
	})
	return t
}

// WithOwnScale returns the numeric t for values that keep their scales, and so need not fit t.Held.
func (t Type) WithOwnScale() Type {
	t.Held.Width = ownScale
	return t
}

// HasOwnScale reports whether t is a result of WithOwnScale.
func (t Type) HasOwnScale() bool { return t.OID == Numeric && t.Held.Width == ownScale }

// Hold converts a value of another kind to that of t, or an array of long numbers to one of numerics.
func (t Type) Hold(v datum.Value) (datum.Value, error) {
	if t.OID == Numeric && v.Kind() == datum.JSONB {
		return t.holdLong(v)
	}
	if t.IsLongArray(v) {
		return t.holdLongArray(v)
	}
	if t.HasOwnScale() {
		return parseNumeric(v.String())
	}
	return datum.CastValue(v, t.Held.Plain())
}

// AsShown gives a numeric of type t the scale of its text format. It returns other values unchanged.
func (t Type) AsShown(v datum.Value) datum.Value {
	if v.Kind() == datum.Decimal && (t.Held.Width == 1 || t.Held.Width == storedScale) && v.Scale() > 0 {
		t.Held.Alias = nil
		v, _ = parseNumeric(string(appendShown(nil, v, &t))) // it has no more digits
	}
	return v
}
