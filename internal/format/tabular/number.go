package tabular

import "bytes"

// Decimal is the decimal separator of a number. The other sign may separate thousands.
type Decimal string

// The decimal separators.
const (
	Point Decimal = "point" // 1,234.5
	Comma Decimal = "comma" // 1.234,5
)

// Number is a number as a file writes it. Its slices point into the scanned text.
type Number struct {
	Sign     byte   // '+', '-' or 0
	Whole    []byte // before the decimal separator, including thousands separators
	Digits   int    // in Whole
	Group    byte   // first byte of the thousands separator; 0 if there is none
	Fraction []byte // after the decimal separator
	Exponent []byte // after the e, including its sign

	Accounting bool // it is negative, and written as (7.25) or 7.25-
}

// Scan splits text into the parts of a number. Thousands separators are accepted only where they
// can be meant as such: 1,234 is a number with the separator Point, and 0,125 and 1,23 are not.
func (d Decimal) Scan(text []byte) (n Number, ok bool) {
	point, group := byte('.'), byte(',')
	if d == Comma {
		point, group = group, point
	}
	text = n.cutSign(text)
	at := leadingDigits(text)
	n.Digits = at
	if size := groupSign(text[at:], group); size > 0 && at > 0 && at <= 3 && text[0] != '0' {
		sign := text[at : at+size]
		for bytes.HasPrefix(text[at:], sign) && leadingDigits(text[at+size:]) == 3 {
			n.Group, n.Digits, at = sign[0], n.Digits+3, at+size+3
		}
	}
	n.Whole, text = text[:at], text[at:]
	if len(text) > 1 && text[0] == point && isDigit(text[1]) {
		at = 1 + leadingDigits(text[1:])
		n.Fraction, text = text[1:at], text[at:]
	}
	if len(text) > 1 && text[0]|0x20 == 'e' {
		if at = 1; text[1] == '-' || text[1] == '+' {
			at++
		}
		if digits := leadingDigits(text[at:]); digits > 0 {
			n.Exponent, text = text[1:at+digits], text[at+digits:]
		}
	}
	return n, len(text) == 0 && n.Digits+len(n.Fraction) > 0
}

// cutSign sets the sign and returns the rest of text. Without a point or a comma, (7) and 7- are
// more likely to be codes than amounts.
func (n *Number) cutSign(text []byte) []byte {
	const minus = "\u2212"
	switch last := len(text) - 1; {
	case last < 0:
	case text[0] == '-' || text[0] == '+':
		n.Sign = text[0]
		return text[1:]
	case text[0] == minus[0] && bytes.HasPrefix(text, []byte(minus)):
		n.Sign = '-'
		return text[len(minus):]
	case (text[0] == '(' && text[last] == ')' || isDigit(text[0]) && text[last] == '-') && bytes.ContainsAny(text, ".,"):
		n.Sign, n.Accounting = '-', true
		return bytes.TrimPrefix(text[:last], []byte("("))
	}
	return text
}

// Append appends the number with a decimal point and without thousands separators.
func (n *Number) Append(dst []byte) []byte {
	if n.Sign != 0 {
		dst = append(dst, n.Sign)
	}
	for _, c := range n.Whole {
		if isDigit(c) {
			dst = append(dst, c)
		}
	}
	if n.Digits == 0 {
		dst = append(dst, '0')
	}
	if len(n.Fraction) > 0 {
		dst = append(append(dst, '.'), n.Fraction...)
	}
	if len(n.Exponent) > 0 {
		dst = append(append(dst, 'e'), n.Exponent...)
	}
	return dst
}

// groupSign returns the length of the thousands separator that text begins with, or 0.
func groupSign(text []byte, group byte) int {
	if len(text) < 4 {
		return 0
	}
	if text[0] == group || text[0] == '\'' || text[0] == ' ' {
		return 1
	}
	for _, sign := range []string{"\u00a0", "\u202f", "\u2009", "\u2019"} {
		if string(text[:len(sign)]) == sign {
			return len(sign)
		}
	}
	return 0
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func leadingDigits[T string | []byte](text T) int {
	n := 0
	for n < len(text) && isDigit(text[n]) {
		n++
	}
	return n
}
