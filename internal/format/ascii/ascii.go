// Package ascii classifies ASCII characters, independently of Unicode tables.
package ascii

// DigitValue returns the value of a digit in a base up to 16, and whether c is such a digit.
func DigitValue(c byte, base int64) (int64, bool) {
	c = Lower(c)
	var d int64
	switch {
	case IsDigit(c):
		d = int64(c - '0')
	case c >= 'a' && c <= 'f':
		d = int64(c-'a') + 10
	default:
		return 0, false
	}
	return d, d < base
}

// HexDigits are the hexadecimal digits in upper case.
const HexDigits = "0123456789ABCDEF"

// EqualFold reports whether s equals lower if the case of ASCII letters is ignored. lower must be
// in lower case.
func EqualFold[T ~string | ~[]byte](s T, lower string) bool {
	if len(s) != len(lower) {
		return false
	}
	for i := range len(s) {
		if Lower(s[i]) != lower[i] {
			return false
		}
	}
	return true
}

// Lower converts a letter to lower case.
func Lower(c byte) byte {
	if c >= 'A' && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}

// IsSpace reports whether c is white space in the C locale.
func IsSpace(c byte) bool { return c == ' ' || c >= '\t' && c <= '\r' }

// IsDigit reports whether c is a decimal digit.
func IsDigit(c byte) bool { return c >= '0' && c <= '9' }
