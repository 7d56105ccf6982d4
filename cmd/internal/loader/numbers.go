package loader

import (
	"bytes"
	"cmp"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/sql/datum"
)

const (
	floatDigits   = 15 // that every DOUBLE keeps
	realDigits    = 7  // that a REAL usually keeps
	realScale     = 44 // a REAL has no digits further after the point
	decimalDigits = 38 // that a DECIMAL keeps
)

// numbers is what the numbers of a column have in common.
type numbers struct {
	count        int // values that are numbers with one of the decimal separators
	specials     int // NaN and infinities
	point, comma reading

	dots, commas bool   // a value has this sign
	example      string // the first value with a comma, or else with a point or a space
	zeros        bool   // a value has leading zeros, as codes have
	plus, minus  bool
	coded        bool // a value such as 32E0134 may be a code
	ordinals     bool // a value ends with a point
	versions     versions

	accounting int    // values such as (7.25)
	negative   string // the first of them
}

// maxVersions is how many different values of a column are compared for trailing zeros.
const maxVersions = 1000

// versions finds values such as 1.1 and 1.10, which differ as versions but not as numbers.
type versions struct {
	excluded bool           // a value does not have the form of a version
	padded   bool           // a value such as 1.10 would lose a zero
	merged   bool           // two values differ only in such zeros
	uneven   bool           // the values differ in the number of digits after the point
	last     int            // that number in the last value
	digits   map[string]int // after the point, by the value without trailing zeros
}

func (v *versions) add(text []byte, n *tabular.Number) {
	if v.excluded || len(n.Fraction) == 0 {
		return
	}
	significant := len(bytes.TrimRight(n.Fraction, "0"))
	if v.excluded = n.Sign != 0 || n.Group != 0 || len(n.Exponent) > 0 || len(n.Fraction) > 3 || n.Fraction[0] == '0' && significant > 0; v.excluded {
		return
	}
	v.padded = v.padded || significant > 0 && significant < len(n.Fraction)
	v.uneven, v.last = v.uneven || v.last != 0 && v.last != len(n.Fraction), len(n.Fraction)
	value := bytes.TrimRight(text, "0")
	if digits, ok := v.digits[string(value)]; ok {
		v.merged = v.merged || digits != len(n.Fraction)
	} else if len(v.digits) < maxVersions {
		if v.digits == nil {
			v.digits = make(map[string]int)
		}
		v.digits[string(value)] = len(n.Fraction)
	}
}

// reading is what the numbers of a column are with one decimal separator.
type reading struct {
	count     int
	fractions bool // a value has a fraction or an exponent
	exponents bool
	groups    byte // the thousands separator, or 0
	complete  bool // a value has both a thousands separator and a fraction
	addresses int  // values that have the form of an IPv4 address

	whole, written int // most digits before and after the decimal separator
	scale          int // most digits after it that matter
	significant    int
	large          bool // an integer does not fit a BIGINT
	inexact        bool // a value does not fit a DOUBLE
	notReal        bool // a value does not fit a REAL
}

func special(text []byte) bool {
	switch string(text) {
	case "NaN", "nan", "Infinity", "-Infinity", "Inf", "-Inf", "inf", "-inf":
		return true
	}
	return false
}

// scanNumber is Scan that also accepts digits that end with the decimal point, such as 5.
func scanNumber(d tabular.Decimal, text []byte) (tabular.Number, bool) {
	whole, cut := bytes.CutSuffix(text, []byte("."))
	if !cut || d != tabular.Point {
		return d.Scan(text)
	}
	n, ok := d.Scan(whole)
	return n, ok && n.Group == 0 && len(n.Fraction)+len(n.Exponent) == 0
}

// add counts text and reports true if it is a number.
func (s *numbers) add(text []byte) bool {
	if special(text) {
		s.specials++
		return true
	}
	if text[0] > '9' && text[0] < utf8.RuneSelf {
		return false
	}
	dots, commas := bytes.IndexByte(text, '.') >= 0, bytes.IndexByte(text, ',') >= 0
	n, point := scanNumber(tabular.Point, text)
	other, comma := n, point
	if dots || commas {
		other, comma = tabular.Comma.Scan(text)
	}
	if point {
		s.point.add(&n)
		s.versions.add(text, &n)
	}
	if comma {
		s.comma.add(&other)
		n = other
	}
	if !point && !comma {
		return false
	}
	if commas && !s.commas || dots && !s.dots && !s.commas || s.example == "" && n.Group != 0 {
		s.example = shortened(string(text))
	}
	if n.Accounting {
		s.accounting++
		s.negative = cmp.Or(s.negative, shortened(string(text)))
	}
	s.count++
	s.ordinals = s.ordinals || text[len(text)-1] == '.'
	s.dots, s.commas = s.dots || dots, s.commas || commas
	s.zeros = s.zeros || n.Digits > 1 && n.Whole[0] == '0'
	s.plus, s.minus = s.plus || n.Sign == '+', s.minus || n.Sign == '-'
	s.coded = s.coded || len(n.Exponent) > 0 && len(n.Fraction) == 0 && n.Exponent[0] >= '0'
	return true
}

// addLiteral counts a number of JSON or of a sheet, which has one meaning.
func (s *numbers) addLiteral(text []byte) {
	if n, ok := tabular.Point.Scan(text); ok {
		s.count++
		s.point.add(&n)
		s.comma.add(&n)
	}
}

func (r *reading) add(n *tabular.Number) {
	r.count++
	r.whole = max(r.whole, n.Digits)
	if n.Group != 0 {
		r.groups, r.complete = n.Group, r.complete || len(n.Fraction) > 0
		if n.Group == '.' && len(n.Whole) == n.Digits+3 && len(n.Fraction) == 0 {
			r.addresses++
		}
	}
	fraction, exponent := len(bytes.TrimRight(n.Fraction, "0")), 0
	if len(n.Exponent) > 0 {
		exponent, _ = strconv.Atoi(string(n.Exponent))
		r.exponents, exponent = true, max(min(exponent, 9999), -9999)
	}
	r.fractions = r.fractions || len(n.Fraction) > 0 || r.exponents
	r.written, r.significant = max(r.written, len(n.Fraction)), max(r.significant, n.Digits+fraction)
	if n.Digits != 1 || n.Whole[0] != '0' || fraction > 0 {
		r.scale = max(r.scale, fraction-exponent)
	}
	var space [64]byte
	if n.Digits+fraction > realDigits && !r.notReal {
		r.notReal = !isFloat(n.Append(space[:0]), 32, false)
	}
	if n.Digits+fraction <= floatDigits && exponent > -290 && exponent < 290 {
		return
	}
	plain := n.Append(space[:0])
	if n.Digits > 18 && !r.large {
		_, err := strconv.ParseInt(string(plain), 10, 64)
		r.large = err != nil
	}
	r.inexact = r.inexact || !isFloat(plain, 64, len(n.Fraction) >= 10 || len(n.Exponent) > 0)
}

// eachElement calls visit for each number in a JSON array, at any depth and also in quotes.
func eachElement(list []byte, visit func(text []byte, n tabular.Number)) {
	for text := range bytes.FieldsFuncSeq(list, func(r rune) bool { return r <= ' ' || strings.ContainsRune(`[],"`, r) }) {
		if n, ok := tabular.Point.Scan(text); ok {
			visit(text, n)
		}
	}
}

// isFloat reports whether a float of a size keeps all digits of a number. If printed is set, it also
// accepts a float that was printed with more digits than it needs, such as 0.10000000000000001.
func isFloat(plain []byte, bits int, printed bool) bool {
	f, err := strconv.ParseFloat(string(plain), bits)
	if err != nil || math.IsInf(f, 0) {
		return false
	}
	var a, b [64]byte
	digits := significand(a[:0], plain)
	if bytes.Equal(digits, significand(b[:0], strconv.AppendFloat(b[:0], f, 'e', -1, bits))) {
		return true
	}
	return printed && len(digits) > 0 && bytes.Equal(digits, significand(b[:0], strconv.AppendFloat(b[:0], f, 'e', len(digits)-1, bits)))
}

// significand appends the digits of a number without leading and trailing zeros. dst may be number[:0].
func significand(dst, number []byte) []byte {
	for _, c := range number {
		if c == 'e' {
			break
		}
		if c >= '0' && c <= '9' {
			dst = append(dst, c)
		}
	}
	return bytes.Trim(dst, "0")
}

// with returns the reading for a decimal separator.
func (s *numbers) with(d tabular.Decimal) *reading {
	if d == tabular.Comma {
		return &s.comma
	}
	return &s.point
}

// codes reports whether the values may be codes or phone numbers, which a number would change.
func (s *numbers) codes() bool {
	return s.zeros || s.plus && !s.minus || s.coded && s.point.written == 0 && s.comma.written == 0
}

// typeWith returns the narrowest type that keeps every digit, and TEXT if there is none.
func (s *numbers) typeWith(d tabular.Decimal) datum.Type {
	switch r := s.with(d); {
	case r.count < s.count:
	case !r.fractions && !r.large && s.specials == 0:
		return datum.Type{Kind: datum.BigInt}
	case !r.inexact && (r.fractions || s.specials > 0):
		return datum.Type{Kind: datum.Double}
	case !r.exponents && s.specials == 0 && r.whole+r.written <= decimalDigits:
		return datum.Type{Kind: datum.Decimal, Precision: decimalDigits, Scale: uint8(r.written)}
	}
	return datum.Type{Kind: datum.Text}
}

// proven returns the decimal separator that the values allow alone, and "" if they allow both or
// neither.
func (s *numbers) proven() tabular.Decimal {
	switch point, comma := s.point.count == s.count, s.comma.count == s.count; {
	case point && !comma:
		return tabular.Point
	case comma && !point:
		return tabular.Comma
	}
	return ""
}

// numberHabits is what the numeric columns of a file prove about how it writes numbers.
type numberHabits struct {
	separator                  byte // between cells
	point, comma               bool // a column has fractions after this sign
	pointGrouped, commaGrouped bool // and thousands separators in the same value
	maybeComma                 bool // a column, even one with some texts, has numbers such as 1,50
}

// suspect notes what a column suggests but does not prove.
func (h *numberHabits) suspect(s *numbers) {
	h.maybeComma = h.maybeComma || s.proven() == tabular.Comma && s.comma.written > 0
}

func (h *numberHabits) add(s *numbers) {
	if d := s.proven(); d == tabular.Point && s.point.written > 0 {
		h.point, h.pointGrouped = true, h.pointGrouped || s.point.complete
	} else if d == tabular.Comma && s.comma.written > 0 && (h.separator != ',' || s.comma.complete) {
		h.comma, h.commaGrouped = true, h.commaGrouped || s.comma.complete
	}
}

// decimal returns the decimal separator of a column, and "" if its numbers are ambiguous. target
// is the type of the column in the table, Null if that is still to be chosen. Other columns turn a
// sign into a thousands separator only if they all agree, and one of them uses it so or the target
// is an integer.
func (h *numberHabits) decimal(s *numbers, target datum.Kind) tabular.Decimal {
	typed := target != datum.Null
	pointFile, commaFile := h.point && !h.comma, h.comma && !h.point
	integer := isInteger(target)
	switch proven := s.proven(); {
	case !s.dots && !s.commas:
		return choice(s.point.groups != ' ' || typed || commaFile, tabular.Point) // 415 555 123
	case proven == tabular.Point:
		return proven
	case proven == tabular.Comma && s.comma.written > 0: // "38,40" in a CSV is as likely a list
		return choice(typed || h.separator != ',' || s.comma.complete, proven)
	case proven == tabular.Comma:
		return choice(typed || commaFile && s.comma.addresses < s.count, proven) // 1.200.400
	case s.point.count < s.count || s.dots && s.commas:
		return ""
	case s.dots && h.maybeComma && !h.comma && !h.point:
		return ""
	case s.dots && !h.comma: // 25.000 is an unlikely way to write the integer 25
		return choice(!integer && (typed || h.separator != ';') || h.point || h.separator == ',', tabular.Point)
	case s.dots:
		return choice(commaFile && (h.commaGrouped || integer), tabular.Comma)
	case commaFile:
		return tabular.Comma
	}
	return choice(pointFile && h.pointGrouped || integer && h.separator == ',', tabular.Point)
}

// choice returns chosen if it is justified, and the zero value otherwise.
func choice[T any](justified bool, chosen T) (result T) {
	if justified {
		return chosen
	}
	return result
}
