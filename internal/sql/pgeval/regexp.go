package pgeval

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// The first three arguments of these functions are the text, the pattern and the flags.
func regexpFunctions() []builtin.Extension {
	return []builtin.Extension{
		withRegexp("pg_regexp_like(TEXT, TEXT, TEXT) BOOLEAN", false, (*matcher).like),
		withRegexp("pg_regexp_substring(TEXT, TEXT, TEXT) TEXT", false, (*matcher).substring),
		withRegexp("pg_regexp_match(TEXT, TEXT, TEXT) JSON", false, (*matcher).match),
		withRegexp("pg_regexp_matches(TEXT, TEXT, TEXT) JSON", true, (*matcher).matches),
		withRegexp("pg_regexp_replace(TEXT, TEXT, TEXT, TEXT) TEXT", true, (*matcher).replace),
		withRegexp("pg_regexp_split(TEXT, TEXT, TEXT) JSON", false, (*matcher).split),
		withRegexp("pg_regexp_count(TEXT, TEXT, TEXT) INTEGER", false, (*matcher).count),
		withRegexp("pg_regexp_substr(TEXT, TEXT, TEXT) TEXT", false, (*matcher).substr),
		define("pg_similar_substring(TEXT, TEXT, TEXT) TEXT", similarSubstring),
	}
}

func withRegexp(declaration string, mayBeGlobal bool, eval func(*matcher, *meter.Budget, []datum.Value) (datum.Value, error)) builtin.Extension {
	compile := func(b *meter.Budget, v []datum.Value) builtin.Evaluator {
		if v[1].IsNull() || v[2].IsNull() {
			return nil
		}
		m, err := newMatcher(b, v[1].Str(), v[2].Str())
		if err == nil && m.global && !mayBeGlobal {
			err = invalid("22023", `this function does not support the "global" option`)
		}
		return func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
			if err != nil {
				return datum.Value{}, err
			}
			return eval(m, b, v)
		}
	}
	f := define(declaration, func(b *meter.Budget, v []datum.Value) (datum.Value, error) { return compile(b, v)(b, v) })
	f.Prepare = compile
	return f
}

// matcher finds the matches that PostgreSQL finds, or fails.
type matcher struct {
	regexpSource
	re meter.Regexp
	// mirrored tries alternatives in the opposite order. If it captures other groups than re, the
	// result depends on POSIX's rules, which RE2 lacks.
	mirrored meter.Regexp
	// adjacent matches after the first character. It finds the empty matches that package regexp skips.
	adjacent meter.Regexp
}

func newMatcher(b *meter.Budget, pattern, flags string) (*matcher, error) {
	if err := reserve(b, 256*len(pattern)); err != nil {
		return nil, err
	}
	m := new(matcher)
	source, err := m.translate(pattern, flags)
	compile := func(source string) (re meter.Regexp) {
		if err != nil {
			return re
		}
		if re, err = meter.CompileRegexp(b, source, !m.lazyFirst); err != nil && !b.Exceeded() {
			err = invalid("2201B", "invalid regular expression: %.100v", err)
		}
		return re
	}
	if m.re = compile(source); m.nullable {
		m.adjacent = compile("^(?s:.)(?:" + source + ")")
	}
	if m.alternations > 0 && m.groups > 0 {
		source, _ = (&regexpSource{mirror: true}).translate(pattern, flags) // err is the same
		m.mirrored = compile(source)
	}
	return m, err
}

// admit charges b for searching s.
func (m *matcher) admit(b *meter.Budget, s string, all bool) error {
	if m.boundaries && strings.ContainsFunc(s, func(r rune) bool { return r >= utf8.RuneSelf && isAlphanumeric(r) }) {
		return unsupported("matching word boundaries in a text with non-ASCII letters")
	}
	return m.re.Charge(b, s, all)
}

// find returns the offsets of the first match or of all, with those of their groups. These are
// reliable only if groups is true.
func (m *matcher) find(b *meter.Budget, s string, all, groups bool) ([][]int, error) {
	if m.lazyFirst && m.greedy+m.alternations > 0 {
		return nil, unsupported("a non-greedy regular expression with greedy parts")
	}
	if err := m.admit(b, s, all); err != nil {
		return nil, err
	}
	found := m.re.FindAllStringSubmatchIndex(s, choose(all, -1, 1))
	if groups && found != nil && (m.repeatedGroups || m.ambiguous(s, found)) {
		return nil, unsupported("capturing a group that can match in several ways")
	}
	if !all || !m.nullable {
		return found, nil
	}
	var complete [][]int
	for i, at := range found {
		if complete = append(complete, at); at[0] < at[1] && (i+1 == len(found) || found[i+1][0] > at[1]) {
			complete = m.appendEmpty(complete, s, at[1])
		}
	}
	return complete, nil
}

func (m *matcher) appendEmpty(found [][]int, s string, at int) [][]int {
	_, size := utf8.DecodeLastRuneInString(s[:at])
	empty := m.adjacent.FindStringSubmatchIndex(s[at-size:])
	if empty == nil {
		return found
	}
	for i, offset := range empty {
		empty[i] = choose(offset < 0, -1, at)
	}
	return append(found, empty)
}

func (m *matcher) ambiguous(s string, found [][]int) bool {
	if m.alternations == 0 || m.groups == 0 {
		return false
	}
	return !slices.EqualFunc(found, m.mirrored.FindAllStringSubmatchIndex(s, len(found)), func(at, other []int) bool {
		for i, name := range m.mirrored.SubexpNames() {
			if n, _ := strconv.Atoi(name); at[2*n] != other[2*i] || at[2*n+1] != other[2*i+1] {
				return false
			}
		}
		return true
	})
}

func captured(s string, at []int, group int) datum.Value {
	if 2*group >= len(at) || at[2*group] < 0 {
		return datum.Value{}
	}
	return datum.TextOf(s[at[2*group]:at[2*group+1]])
}

func (m *matcher) like(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	err := m.admit(b, v[0].Str(), false)
	return datum.BoolOf(err == nil && m.re.MatchString(v[0].Str())), err
}

func (m *matcher) matches(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	found, err := m.find(b, v[0].Str(), m.global, true)
	rows := make([]datum.Value, len(found))
	for i, at := range found {
		var groups []datum.Value
		for group := min(m.groups, 1); group <= m.groups; group++ {
			groups = append(groups, captured(v[0].Str(), at, group))
		}
		rows[i] = datum.ListOf(groups)
	}
	return datum.ListOf(rows), err
}

func firstElement(list datum.Value, err error) (datum.Value, error) {
	if err != nil || list.IsNull() || len(list.List()) == 0 {
		return datum.Value{}, err
	}
	return list.List()[0], nil
}

func (m *matcher) match(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	return firstElement(m.matches(b, v))
}

func (m *matcher) substring(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	return firstElement(m.match(b, v))
}

func (m *matcher) substr(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	found, err := m.find(b, v[0].Str(), false, false)
	if found == nil {
		return datum.Value{}, err
	}
	return captured(v[0].Str(), found[0], 0), nil
}

func (m *matcher) count(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	found, err := m.find(b, v[0].Str(), true, false)
	return datum.IntOf(datum.Integer, int64(len(found))), err
}

func (m *matcher) split(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	s := v[0].Str()
	found, err := m.find(b, s, true, false)
	var parts []datum.Value
	end := 0
	for _, at := range found {
		if at[0] < len(s) && at[1] > end {
			parts, end = append(parts, datum.TextOf(s[end:at[0]])), at[1]
		}
	}
	return datum.ListOf(append(parts, datum.TextOf(s[end:]))), err
}

func (m *matcher) replace(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	s, with := v[0].Str(), v[3].Str()
	references := strings.Count(with, `\`)
	found, err := m.find(b, s, m.global, references > strings.Count(with, `\&`))
	var out []byte
	end := 0
	for _, at := range found {
		if err := reserve(b, len(with)+references*(at[1]-at[0])); err != nil {
			return datum.Value{}, err
		}
		out, end = appendReplacement(append(out, s[end:at[0]]...), with, s, at), at[1]
	}
	return datum.TextOf(string(out) + s[end:]), err
}

func appendReplacement(out []byte, with, s string, at []int) []byte {
	for i := 0; i < len(with); i++ {
		if with[i] == '\\' && i+1 < len(with) {
			if group := strings.IndexByte("&123456789", with[i+1]); group >= 0 {
				out, i = append(out, textOrEmpty(captured(s, at, group))...), i+1
				continue
			} else if with[i+1] == '\\' {
				i++
			}
		}
		out = append(out, with[i])
	}
	return out
}

// similarSubstring returns the part of a text between the separators of a SIMILAR TO pattern. The part
// before it is as short as possible.
func similarSubstring(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	pattern, err := SimilarToEscape(v[1].Str(), v[2].Str())
	if err != nil {
		return datum.Value{}, err
	}
	head, tail, found := strings.Cut(pattern, "){1,1}?(")
	if !found {
		head, tail = "^(?:", pattern[len("^(?:"):]
	}
	before, headErr := newMatcher(b, head+")$", "")
	after, err := newMatcher(b, "^("+strings.Replace(tail, "){1,1}(?:", ")(?:", 1), "")
	if err = cmp.Or(headErr, err); err != nil {
		return datum.Value{}, err
	}
	s := v[0].Str()
	for at := range s + " " {
		part := datum.Value{}
		fits, err := before.like(b, []datum.Value{datum.TextOf(s[:at])})
		if fits.Bool() {
			part, err = after.substring(b, []datum.Value{datum.TextOf(s[at:])})
		}
		if err != nil || !part.IsNull() {
			return part, err
		}
	}
	return datum.Value{}, nil
}
