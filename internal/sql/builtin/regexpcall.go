package builtin

import (
	"regexp"
	"regexp/syntax"
	"strings"

	"kalamlog.dev/kalam/internal/format/ascii"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/typing"
)

// regexpFunctions returns the functions for regular expressions. DuckDB's use RE2, whose syntax and
// meaning Go's package regexp shares.
func regexpFunctions() []function {
	return []function{
		{
			call: "regexp_matches(text, pattern [, options])", about: "whether the pattern matches anywhere in the text, like `~`; the option `i` ignores case, like `~*`", example: "regexp_matches('kalam', 'A.A', 'i')",
			bind: regexpCall,
		},
		{
			call: "regexp_full_match(text, pattern [, options])", about: "whether the pattern matches the entire text, like `SIMILAR TO`", example: "regexp_full_match('kalam', 'a.a')",
			bind: regexpCall,
		},
		{
			call: "regexp_extract(text, pattern [, group [, options]])", about: "the first match of the pattern, or the given capture group of that match", example: "regexp_extract('ab-12', '([a-z]+)-([0-9]+)', 2)",
			bind: regexpCall,
		},
		{
			call: "regexp_replace(text, pattern, other [, options])", about: "the text with the first match replaced by `other`; the option `g` replaces all matches", example: "regexp_replace('a1b22', '[0-9]+', '#', 'g')",
			bind: regexpCall,
		},
	}
}

// regexpCall binds a function for regular expressions. The pattern, options, replacement and group
// must be constant.
func regexpCall(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	required, result := 2, datum.TypeOfKind(datum.Bool)
	switch name {
	case "regexp_extract":
		result = datum.TypeOfKind(datum.Text)
	case "regexp_replace":
		required, result = 3, datum.TypeOfKind(datum.Text)
	}
	// regexp_extract takes the number of a group before the options.
	group := name == "regexp_extract" && len(xs) > required
	most := required + 1
	if group {
		most++
	}
	if len(xs) < required || len(xs) > most {
		return operand.Operand{}, wrongArguments(name, xs)
	}
	for i := range xs {
		kind := datum.Text
		if group && i == required {
			kind = datum.Integer
		}
		if typing.ImplicitCost(xs[i].Static(), kind) < 0 {
			return operand.Operand{}, wrongArguments(name, xs)
		}
		var err error
		if xs[i], err = c.CastTo(xs[i], datum.TypeOfKind(kind)); err != nil {
			return operand.Operand{}, err
		}
		if i > 0 && !xs[i].Constant {
			return operand.Operand{}, funckind.SelectOnlyError(name + " with a pattern that is not constant")
		}
	}
	if null, ok := nullArgument(result, xs...); ok {
		return null, nil
	}
	options := ""
	if len(xs) == most {
		options = xs[most-1].Value.RawString()
	}
	re, global, err := compileRegexp(c, xs[1].Value.RawString(), options, name)
	if err != nil {
		return operand.Operand{}, err
	}
	switch name {
	case "regexp_extract":
		n := 0
		if group {
			n = int(xs[required].Value.Int())
		}
		return extractGroup(c, xs[0], re, n)
	case "regexp_replace":
		return replaceRegexp(c, xs[0], re, xs[2].Value.RawString(), global)
	}
	return buildMatching(c, xs[0], result, re, false, func(_ *meter.Budget, s string) (datum.Value, error) {
		return datum.BoolOf(re.MatchString(s)), nil
	}), nil
}

// buildMatching applies fn to a text after paying for the search for one match of re, or for all.
func buildMatching(c *operand.Builder, x operand.Operand, t datum.Type, re meter.Regexp, all bool, fn func(*meter.Budget, string) (datum.Value, error)) operand.Operand {
	return c.PayingStrict(t, func(b *meter.Budget, v operand.Arguments) (datum.Value, error) {
		if err := re.Charge(b, v[0].RawString(), all); err != nil {
			return datum.Value{}, err
		}
		return fn(b, v[0].RawString())
	}, x)
}

// compileRegexp compiles a pattern with options, which are DuckDB's letters. global reports the
// option g, which only regexp_replace has.
func compileRegexp(c *operand.Builder, source, options, name string) (re meter.Regexp, global bool, err error) {
	flags := ""
	for _, o := range options {
		switch {
		case o == 'c':
			flags = strings.ReplaceAll(flags, "i", "")
		case o == 'i':
			flags += "i"
		case o == 's':
			flags += "s"
		case o == 'm', o == 'n', o == 'p':
			flags = strings.ReplaceAll(flags, "s", "")
		case o == 'l':
			if err := c.Budget.Spend(datum.CostOf(datum.TextOf(source))); err != nil { // each l can double it
				return re, false, err
			}
			source = regexp.QuoteMeta(source)
		case o == 'g' && name == "regexp_replace":
			global = true
		case o == ' ', o == '\t', o == '\n':
		default:
			return re, false, problem.New(problem.InvalidValue, "%q is no option of %s", string(o), name).WithHint("options are c, i, l, m, n, p, s, and g for regexp_replace")
		}
	}
	text := "(?:" + source + ")"
	if flags != "" {
		text = "(?" + flags + ")" + text
	}
	if name == "regexp_full_match" {
		text = `\A` + text + `\z`
	}
	if err := c.Budget.Spend(meter.RegexpCost(source, flags != "")); err != nil {
		return re, false, err
	}
	if _, err := syntax.Parse(source, syntax.Perl); err != nil {
		return re, false, problem.New(problem.InvalidValue, "%q is no regular expression: %s", problem.Shorten(source), strings.TrimPrefix(err.Error(), "error parsing regexp: "))
	}
	re, err = meter.NewRegexp(c.Budget, text)
	if err != nil {
		return re, false, problem.New(problem.InvalidValue, "%q is no regular expression", problem.Shorten(source)).Because(err)
	}
	return re, global, nil
}

// extractGroup returns the text that group n matched, or the whole match if n is 0. It returns ""
// if there is no match.
func extractGroup(c *operand.Builder, x operand.Operand, re meter.Regexp, n int) (operand.Operand, error) {
	if n < 0 || n > re.NumSubexp() {
		return operand.Operand{}, problem.New(problem.OutOfRange, "the regular expression has no group %d", n)
	}
	return buildMatching(c, x, datum.TypeOfKind(datum.Text), re, false, func(_ *meter.Budget, s string) (datum.Value, error) {
		if m := re.FindStringSubmatchIndex(s); m != nil && m[2*n] >= 0 {
			return datum.TextOf(s[m[2*n]:m[2*n+1]]), nil
		}
		return datum.TextOf(""), nil
	}), nil
}

// replaceRegexp replaces the first match or, if global is set, all of them.
func replaceRegexp(c *operand.Builder, x operand.Operand, re meter.Regexp, replacement string, global bool) (operand.Operand, error) {
	if err := c.Budget.Spend(datum.CostOfParts(2 * strings.Count(replacement, `\`))); err != nil {
		return operand.Operand{}, err
	}
	parts, err := replacementParts(replacement, re.NumSubexp())
	if err != nil {
		return operand.Operand{}, err
	}
	times, groups := 1, int64(strings.Count(replacement, `\`))
	if global {
		times = -1
	}
	return buildMatching(c, x, datum.TypeOfKind(datum.Text), re, global, func(b *meter.Budget, s string) (datum.Value, error) {
		var out []byte
		end := 0
		for _, m := range re.FindAllStringSubmatchIndex(s, times) {
			most := int64(len(replacement)) + groups*int64(m[1]-m[0])
			if err := b.Spend(datum.Cost{Steps: most + 4*int64(len(parts)), Bytes: most}); err != nil {
				return datum.Value{}, err
			}
			out = append(out, s[end:m[0]]...)
			for _, p := range parts {
				if p.group < 0 {
					out = append(out, p.text...)
				} else if from := m[2*p.group]; from >= 0 {
					out = append(out, s[from:m[2*p.group+1]]...)
				}
			}
			end = m[1]
			if err := datum.CheckTextSize(len(out)); err != nil {
				return datum.Value{}, err
			}
		}
		return datum.TextOf(string(out) + s[end:]), nil
	}), nil
}

// replacementPart is literal text or, if group is not negative, a reference to a group.
type replacementPart struct {
	text  string
	group int
}

// replacementParts parses a replacement, in which \0 to \9 stand for groups and \\ for a backslash.
func replacementParts(s string, groups int) ([]replacementPart, error) {
	var parts []replacementPart
	for s != "" {
		at := strings.IndexByte(s, '\\')
		if at < 0 {
			return append(parts, replacementPart{text: s, group: -1}), nil
		}
		parts = append(parts, replacementPart{text: s[:at], group: -1})
		if s = s[at+1:]; s == "" || s[0] != '\\' && (!ascii.IsDigit(s[0]) || int(s[0]-'0') > groups) {
			return nil, problem.New(problem.InvalidValue, `a \ in the replacement needs the number of a group behind it, or another \`)
		}
		if s[0] == '\\' {
			parts = append(parts, replacementPart{text: `\`, group: -1})
		} else {
			parts = append(parts, replacementPart{group: int(s[0] - '0')})
		}
		s = s[1:]
	}
	return parts, nil
}
