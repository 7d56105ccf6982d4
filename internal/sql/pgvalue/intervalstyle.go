package pgvalue

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// intervalFields has the years, months, days, hours, minutes and microseconds of an interval.
type intervalFields [6]int64

const firstTimeField, secondsField = 3, 5

func (n Notation) appendInterval(dst []byte, v datum.Value) []byte {
	months, days, us := v.IntervalParts()
	f := intervalFields{int64(months / 12), int64(months % 12), int64(days), us / hour, us / minute % 60, us % minute}
	switch n.intervals {
	case intervalsVerbose:
		return f.appendVerbose(dst)
	case intervalsSQL:
		return f.appendSQL(dst)
	case intervalsISO:
		return f.appendISO(dst)
	}
	return appendInterval(dst, v)
}

func (f *intervalFields) appendField(dst []byte, i int) []byte {
	n := f[i]
	if i != secondsField {
		return numeric.AppendInt(dst, n)
	}
	if n < 0 {
		dst, n = append(dst, '-'), -n
	}
	if dst = numeric.AppendInt(dst, n/second); n%second == 0 {
		return dst
	}
	return bytes.TrimRight(appendPadded(append(dst, '.'), uint64(n%second), 6), "0")
}

func (f *intervalFields) appendISO(dst []byte) []byte {
	if dst = append(dst, 'P'); cmp.Or(f[:]...) == 0 {
		return append(dst, "T0S"...)
	}
	for i, n := range f {
		if i == firstTimeField && cmp.Or(f[i:]...) != 0 {
			dst = append(dst, 'T')
		}
		if n != 0 {
			dst = append(f.appendField(dst, i), "YMDHMS"[i])
		}
	}
	return dst
}

func (f *intervalFields) appendVerbose(dst []byte) []byte {
	sign := cmp.Compare(cmp.Or(f[:]...), 0)
	dst = append(dst, '@')
	for i, unit := range [...]string{" year", " mon", " day", " hour", " min", " sec"} {
		if f[i] *= int64(sign); f[i] == 0 {
			continue
		}
		dst = append(f.appendField(append(dst, ' '), i), unit...)
		if i < secondsField && f[i] != 1 || i == secondsField && max(f[i], -f[i]) != second {
			dst = append(dst, 's')
		}
	}
	return append(dst, [...]string{" ago", " 0", ""}[sign+1]...)
}

// appendSQL writes all three parts with their signs if the standard cannot express the interval.
func (f *intervalFields) appendSQL(dst []byte) []byte {
	months, days, clock := cmp.Or(f[0], f[1]), f[2], cmp.Or(f[firstTimeField:]...)
	negative, positive := slices.Min(f[:]) < 0, slices.Max(f[:]) > 0
	mixed := negative && positive || months != 0 && cmp.Or(days, clock) != 0
	sign := func(n int64) byte { return "-++"[cmp.Compare(n, 0)+1] }
	for i, n := range f {
		f[i] = max(n, -n)
	}
	if negative && !mixed {
		dst = append(dst, '-')
	}
	switch {
	case mixed:
		dst = fmt.Appendf(dst, "%c%d-%d %c%d %c", sign(months), f[0], f[1], sign(days), f[2], sign(clock))
	case months != 0:
		return fmt.Appendf(dst, "%d-%d", f[0], f[1])
	case days != 0:
		dst = append(f.appendField(dst, 2), ' ')
	case clock == 0:
		return append(dst, '0')
	}
	if dst = fmt.Appendf(dst, "%d:%02d:", f[3], f[4]); f[secondsField] < 10*second {
		dst = append(dst, '0')
	}
	return f.appendField(dst, secondsField)
}

// spreadSign applies the standard's rule that a leading minus, if it is the only sign, negates all fields.
func (n Notation) spreadSign(tokens []string) []string {
	hasSign := func(token string) bool { return token[0] == '-' || token[0] == '+' }
	if n.intervals != intervalsSQL || len(tokens) == 0 || tokens[0][0] != '-' || slices.ContainsFunc(tokens[1:], hasSign) {
		return tokens
	}
	for i, token := range tokens {
		if i > 0 && token[0] <= '9' {
			tokens[i] = "-" + token
		}
	}
	return tokens
}
