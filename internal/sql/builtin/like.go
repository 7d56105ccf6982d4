package builtin

import (
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/typing"
)

// textArgument casts x to TEXT if there is an implicit cast: for literals and JSON.
func textArgument(c *operand.Builder, x operand.Operand, what string) (operand.Operand, error) {
	if typing.ImplicitCost(x.Static(), datum.Text) < 0 {
		return operand.Operand{}, problem.New(problem.TypeMismatch, "%s needs TEXT, not %s", what, x.Type).
			WithHint("cast it to TEXT")
	}
	return c.CastTo(x, datum.TypeOfKind(datum.Text))
}

func buildLike(c *operand.Builder, op string, a, b operand.Operand) (operand.Operand, error) {
	a, err := textArgument(c, a, "LIKE")
	if err != nil {
		return operand.Operand{}, err
	}
	if b, err = textArgument(c, b, "LIKE"); err != nil {
		return operand.Operand{}, err
	}
	fold := strings.Contains(op, "ILIKE") || strings.HasSuffix(op, "*")
	negated := strings.HasPrefix(op, "NOT") || strings.HasPrefix(op, "!")
	if b.Constant && b.Value.Kind() == datum.Text {
		match := likeMatcher(b.Value.RawString(), fold)
		if fold || strings.ContainsAny(strings.Trim(b.Value.RawString(), "%"), "%_") {
			a = c.Charged(a, datum.PerByte(likeSteps(b.Value.RawString()), 0))
		}
		r := operand.Strict1(a, datum.TypeOfKind(datum.Bool), func(v datum.Value) (datum.Value, error) { return datum.BoolOf(match(v.RawString()) != negated), nil })
		if !fold && !negated {
			r.Limit = likeLimit(a, b.Value.RawString())
		}
		return r, nil
	}
	return c.PayingStrict(datum.TypeOfKind(datum.Bool), costing(likePrice, func(v operand.Arguments) (datum.Value, error) {
		s, pattern := v[0].RawString(), v[1].RawString()
		if fold {
			s, pattern = lowerText(s), lowerText(pattern)
		}
		ok, _ := likeMatch(s, pattern, -1)
		return datum.BoolOf(ok != negated), nil
	}), a, b), nil
}

// likeMatcher returns a function that matches a constant pattern. For the most frequent forms of
// patterns it is faster than likeMatch.
func likeMatcher(pattern string, fold bool) func(string) bool {
	if fold {
		pattern = lowerText(pattern)
		return func(s string) bool { ok, _ := likeMatch(lowerText(s), pattern, -1); return ok }
	}
	body := strings.Trim(pattern, "%")
	front, back := strings.HasPrefix(pattern, "%"), strings.HasSuffix(pattern, "%")
	switch {
	case strings.ContainsAny(body, "%_"):
		return func(s string) bool { ok, _ := likeMatch(s, pattern, -1); return ok }
	case body == "" && pattern != "":
		return func(string) bool { return true }
	case front && back:
		return func(s string) bool { return strings.Contains(s, body) }
	case front:
		return func(s string) bool { return strings.HasSuffix(s, body) }
	case back:
		return func(s string) bool { return strings.HasPrefix(s, body) }
	}
	return func(s string) bool { return s == body }
}

// likeMatch matches s with a LIKE pattern, in which % stands for any text and _ for one character.
// The byte after escape, if that is not -1, stands for itself. dangling reports that matching
// reached an escape at the end of the pattern, where it has no meaning.
//
// On a mismatch it returns to the last % only, so the time is at most proportional to
// len(s)*len(pattern).
func likeMatch(s, pattern string, escape int) (matched, dangling bool) {
	i, p := 0, 0
	starAt, starFrom := -1, 0
	for i < len(s) || p < len(pattern) {
		if p < len(pattern) {
			switch c := pattern[p]; {
			case escape >= 0 && int(c) == escape:
				if p+1 == len(pattern) {
					return false, true
				}
				if i < len(s) && s[i] == pattern[p+1] {
					i, p = i+1, p+2
					continue
				}
			case c == '%':
				p++
				starAt, starFrom = p, i
				continue
			case c == '_' && i < len(s):
				_, n := utf8.DecodeRuneInString(s[i:])
				i, p = i+n, p+1
				continue
			case i < len(s) && s[i] == c:
				i, p = i+1, p+1
				continue
			}
		}
		if starAt < 0 || starFrom >= len(s) {
			return false, false
		}
		_, n := utf8.DecodeRuneInString(s[starFrom:])
		starFrom += n
		i, p = starFrom, starAt
	}
	return true, false
}
