package pgeval

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// regexpOptions are the flags of one of PostgreSQL's regular expressions.
type regexpOptions struct {
	global, ignoreCase, literal, expanded bool
	stopAtNewline, anchorAtNewline        bool
}

func (o *regexpOptions) set(flags string) error {
	for _, f := range flags {
		switch f {
		case 'g':
			o.global = true
		case 'i', 'c':
			o.ignoreCase = f == 'i'
		case 'x', 't':
			o.expanded = f == 'x'
		case 'q':
			o.literal = true
		case 'm', 'n', 'p', 's', 'w':
			o.stopAtNewline, o.anchorAtNewline = f != 's' && f != 'w', f != 's' && f != 'p'
		case 'b', 'e':
			return unsupported("the regular expression option %q", f)
		default:
			return invalid("22023", "invalid regular expression option: %q", f)
		}
	}
	return nil
}

// regexpSource translates one of PostgreSQL's regular expressions to the syntax of RE2.
type regexpSource struct {
	regexpOptions
	mirror bool // reverses the order of alternatives
	rest   string
	err    error

	groups, depth              int
	greedy, lazy, alternations int  // the numbers of such operators
	lazyFirst                  bool // the whole expression prefers the shortest match
	boundaries                 bool // it tests for word boundaries
	repeatedGroups             bool // RE2 may capture another repetition of a group
	nullable                   bool // it may match the empty string
}

const maxRegexpDepth = 100

func (p *regexpSource) fail(err error) string {
	p.err, p.rest = cmp.Or(p.err, err), ""
	return ""
}

func (p *regexpSource) malformed(reason string) string {
	return p.fail(invalid("2201B", "invalid regular expression: %s", reason))
}

func (p *regexpSource) take(prefix string) (found bool) {
	p.rest, found = strings.CutPrefix(p.rest, prefix)
	return found
}

func (p *regexpSource) next() rune {
	r, size := utf8.DecodeRuneInString(p.rest)
	if p.rest = p.rest[size:]; size == 0 {
		p.malformed("it ends in an escape or a bracket expression")
	}
	return r
}

var embeddedOptions = regexp.MustCompile(`^(?:\*\*\*:)?(?:\(\?([bceimnpqstwx]+)\))?`)

func (p *regexpSource) translate(pattern, flags string) (out string, err error) {
	p.rest, p.err = pattern, p.set(flags)
	if p.literal = p.literal || p.take("***="); !p.literal {
		m := embeddedOptions.FindStringSubmatch(pattern)
		p.rest, p.err = pattern[len(m[0]):], cmp.Or(p.err, p.set(m[1]))
	}
	if p.literal {
		out = regexp.QuoteMeta(p.rest)
	} else if out, p.nullable = p.alternatives(); p.rest != "" {
		p.malformed("parentheses () not balanced")
	}
	if p.ignoreCase {
		out = "(?i)" + out
	}
	return out, p.err
}

func (p *regexpSource) alternatives() (out string, nullable bool) {
	var branches []string
	for more := true; more; more = p.take("|") {
		var branch strings.Builder
		empty := true
		for p.skipComments(); p.rest != "" && p.rest[0] != '|' && p.rest[0] != ')'; p.skipComments() {
			s, optional := p.piece()
			branch.WriteString(s)
			empty = empty && optional
		}
		branches, nullable = append(branches, branch.String()), nullable || empty
	}
	if p.alternations += len(branches) - 1; p.mirror {
		slices.Reverse(branches)
	}
	return strings.Join(branches, "|"), nullable
}

func (p *regexpSource) skipComments() {
	for p.expanded {
		if p.rest = strings.TrimLeftFunc(p.rest, unicode.IsSpace); !p.take("#") {
			return
		}
		_, p.rest, _ = strings.Cut(p.rest, "\n")
	}
}

var quantifier = regexp.MustCompile(`^(?:[*+?]|\{(\d+)(,?)(\d*)\})(\??)`)

func (p *regexpSource) operators() int { return p.greedy + p.lazy + p.alternations }

// piece translates a constraint, or an atom with its quantifier.
func (p *regexpSource) piece() (out string, nullable bool) {
	if out = p.constraint(); out != "" {
		return out, true
	}
	groups, before := p.groups, p.operators()
	out, nullable = p.atom()
	p.skipComments()
	m := quantifier.FindStringSubmatch(p.rest)
	if m == nil {
		return out, nullable
	}
	p.take(m[0])
	low, _ := strconv.Atoi(m[1]) // 0 if absent
	high, _ := strconv.Atoi(cmp.Or(m[3], m[1]))
	if high > 255 || low > high || strings.Contains(m[0], ",0") && len(m[3]) > 1 || len(m[1]) > 1 && m[1][0] == '0' {
		p.malformed("invalid repetition count(s)")
	}
	once := m[0][0] == '?' || m[3] == "1"
	p.repeatedGroups = p.repeatedGroups || p.groups > groups && p.operators() > before && (!once || m[4] != "")
	switch {
	case m[1] != "" && m[2] == "": // a fixed count has no preference
	case m[4] == "":
		p.greedy++
	default:
		p.lazy, p.lazyFirst = p.lazy+1, p.lazyFirst || before == 0
	}
	return out + m[0], nullable || low == 0 && m[0][0] != '+'
}

// wordStart matches the beginning of a pattern whose first character must belong to a word.
var wordStart = regexp.MustCompile(`^(?:\w|\\[wd])(?:[^*?{\s]|$)`)

func (p *regexpSource) constraint() string {
	switch before := p.rest; {
	case p.take("^"), p.take("$"):
		return choose(p.anchorAtNewline, "(?m:"+before[:1]+")", before[:1])
	case p.take(`\A`):
		return "^"
	case p.take(`\Z`):
		return "$"
	case p.take(`\y`), p.take(`\Y`), strings.HasPrefix(before, `\m`) && wordStart.MatchString(before[2:]) && p.take(`\m`):
		p.boundaries = true
		return choose(before[1] == 'Y', `\B`, `\b`)
	}
	return ""
}

func choose[T any](condition bool, then, otherwise T) T {
	if condition {
		return then
	}
	return otherwise
}

func (p *regexpSource) atom() (out string, nullable bool) {
	switch r := p.next(); {
	case r == '(':
		return p.group()
	case r == '[':
		return p.bracket(), false
	case r == '.':
		return choose(p.stopAtNewline, ".", "(?s:.)"), false
	case r == '\\':
		class, negated := p.escape()
		return choose(negated, "[^", "[") + class + "]", false
	case r == '*' || r == '+' || r == '?' || r == '{' && strings.TrimLeft(p.rest, decimalDigits) != p.rest:
		return p.malformed("quantifier operand invalid"), false
	case isAlphanumeric(r) && strings.HasPrefix(p.rest, `\M`): // after a letter, every boundary ends a word
		p.rest, p.boundaries = p.rest[2:], true
		return string(r) + `\b`, false
	default:
		return regexp.QuoteMeta(string(r)), false
	}
}

func (p *regexpSource) group() (out string, nullable bool) {
	open := "(?:"
	switch {
	case p.depth == maxRegexpDepth:
		p.malformed("it is too complex")
	case p.take("?="), p.take("?!"), p.take("?<="), p.take("?<!"), p.take("?#"):
		p.fail(unsupported("a lookaround or comment in a regular expression"))
	case !p.take("?:"):
		p.groups++
		open = choose(p.mirror, "(?P<"+strconv.Itoa(p.groups)+">", "(")
	}
	p.depth++
	out, nullable = p.alternatives()
	if p.depth--; !p.take(")") {
		p.malformed("parentheses () not balanced")
	}
	return open + out + ")", nullable
}

const wideSpaces = "\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2008\u2009\u200a\u2028\u2029\u205f\u3000"

var (
	characterClasses = map[string]string{
		"alpha": `\pL`, "alnum": `\pL0-9`, "word": `\pL0-9_`, "upper": `\p{Lu}`, "lower": `\p{Ll}`, "punct": `\pP\pS`,
		"digit": `0-9`, "xdigit": `0-9A-Fa-f`, "ascii": `\x00-\x7f`, "cntrl": `\x00-\x1f\x7f-\x9f`, "blank": `\t `,
		"space": `\t-\r ` + wideSpaces, "print": `\P{Cc}`, "graph": `\pL\pM\pN\pP\pS`,
	}
	classEscapes     = map[rune]string{'d': "digit", 's': "space", 'w': "word"}
	characterEscapes = map[rune]rune{'a': '\a', 'b': '\b', 'B': '\\', 'e': 27, 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v'}
	hexEscape        = regexp.MustCompile(`^(?:x[[:xdigit:]]+|u[[:xdigit:]]{4}|U[[:xdigit:]]{8})`)
)

// classMember avoids the form \x{...}, for which a Budget assumes the widest range.
func classMember(r rune) string {
	if r >= utf8.RuneSelf || isAlphanumeric(r) {
		return string(r)
	}
	return fmt.Sprintf(`\x%02x`, r)
}

func isOneMember(class string) bool {
	return utf8.RuneCountInString(class) == 1 || len(class) == 4 && class[1] == 'x'
}

// escape translates what follows a backslash to the contents of a bracket expression.
func (p *regexpSource) escape() (class string, negated bool) {
	if m := hexEscape.FindString(p.rest); m != "" && p.take(m) {
		n, err := strconv.ParseInt(m[1:], 16, 32)
		if err != nil || !utf8.ValidRune(rune(n)) {
			p.fail(unsupported("an escape that is not a Unicode character"))
		}
		return classMember(rune(n)), false
	}
	switch r := p.next(); {
	case r >= utf8.RuneSelf || !isAlphanumeric(r) || characterEscapes[r] != 0:
		return classMember(cmp.Or(characterEscapes[r], r)), false
	case classEscapes[unicode.ToLower(r)] != "":
		return characterClasses[classEscapes[unicode.ToLower(r)]], unicode.IsUpper(r)
	case strings.ContainsRune("cmM"+decimalDigits, r):
		return p.fail(unsupported(`\%c at this place in a regular expression`, r)), false
	}
	return p.malformed(`invalid escape \ sequence`), false
}

func (p *regexpSource) bracket() string {
	var members strings.Builder
	var others []string // complemented classes, which RE2 cannot nest
	negated := p.take("^")
	for first := true; p.err == nil && (first || !p.take("]")); first = false {
		low, complemented := p.bracketItem()
		if !strings.HasPrefix(p.rest, "-]") && p.take("-") {
			high, _ := p.bracketItem()
			if !isOneMember(low) || !isOneMember(high) {
				p.malformed("invalid character range")
			}
			low += "-" + high
		}
		if complemented {
			others = append(others, "[^"+low+"]")
		} else {
			members.WriteString(low)
		}
	}
	switch {
	case negated && others != nil:
		return p.fail(unsupported(`\D, \S or \W in a negated bracket expression`))
	case negated:
		return "[^" + members.String() + choose(p.stopAtNewline, `\n]`, "]")
	case members.Len() > 0:
		others = append(others, "["+members.String()+"]")
	}
	if len(others) == 1 {
		return others[0]
	}
	return "(?:" + strings.Join(others, "|") + ")"
}

func (p *regexpSource) bracketItem() (class string, negated bool) {
	switch {
	case p.take(`\`):
		return p.escape()
	case p.take("[."), p.take("[="), p.take("[:<"), p.take("[:>"):
		return p.fail(unsupported("a collating element or word boundary in a bracket expression")), false
	case p.take("[:"):
		if class, p.rest, _ = strings.Cut(p.rest, ":]"); characterClasses[class] == "" {
			p.malformed("invalid character class")
		}
		return characterClasses[class], false
	}
	return classMember(p.next()), false
}

// PortableRegexp translates a regular expression for regexp_matches of Kalam's dialect. It reports
// false if the pattern is invalid, or if that function could give another answer.
func PortableRegexp(pattern, flags string) (string, bool) {
	const longest = 1000
	if len(pattern) > longest {
		return "", false
	}
	var p regexpSource
	out, err := p.translate(pattern, flags)
	if err != nil || p.boundaries || strings.Contains(strings.ToLower(out), `\p`) {
		return "", false
	}
	_, err = expr.Constant(expr.Call{Name: "regexp_matches", Args: []expr.Node{expr.Literal{Value: datum.TextOf("")}, expr.Literal{Value: datum.TextOf(out)}}})
	return out, err == nil
}
