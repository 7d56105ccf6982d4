package numeric

import (
	"math"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/format/ascii"
)

// ParseFloat reads a text as CAST(s AS DOUBLE) does, or as a cast to REAL if single is set. A number
// beyond the range becomes an infinity.
func ParseFloat(s string, single bool) (float64, bool) {
	s = strings.TrimFunc(s, func(r rune) bool { return r < 128 && ascii.IsSpace(byte(r)) })
	if s == "" {
		return 0, false
	}
	body := s
	if body[0] == '+' {
		body, s = body[1:], s[1:]
	}
	negative := strings.HasPrefix(body, "-")
	if negative {
		body = body[1:]
	}
	if f, ok := specialFloat(body, negative); ok {
		return f, true
	}
	if !IsPlainFloat(body) {
		return 0, false
	}
	width := 64
	if single {
		width = 32
	}
	if strings.IndexByte(s, '_') >= 0 {
		s = strings.ReplaceAll(s, "_", "")
	}
	f, err := strconv.ParseFloat(s, width)
	return f, err == nil || math.IsInf(f, 0)
}

func specialFloat(body string, negative bool) (float64, bool) {
	switch {
	case ascii.EqualFold(body, "inf"), ascii.EqualFold(body, "infinity"):
		if negative {
			return math.Inf(-1), true
		}
		return math.Inf(1), true
	case ascii.EqualFold(body, "nan"):
		return math.NaN(), true
	}
	return 0, false
}

// IsPlainFloat reports whether s is digits[.digits][e[+-]digits], with single underscores between
// digits.
func IsPlainFloat(s string) bool {
	digits := func() (n int) {
		for len(s) > 0 && (ascii.IsDigit(s[0]) || s[0] == '_' && n > 0 && len(s) > 1 && ascii.IsDigit(s[1])) {
			s, n = s[1:], n+1
		}
		return n
	}
	n := digits()
	if len(s) > 0 && s[0] == '.' {
		s = s[1:]
		n += digits()
	}
	if n == 0 {
		return false
	}
	if len(s) > 0 && ascii.Lower(s[0]) == 'e' {
		s = s[1:]
		if len(s) > 0 && (s[0] == '+' || s[0] == '-') {
			s = s[1:]
		}
		if digits() == 0 {
			return false
		}
	}
	return s == ""
}
