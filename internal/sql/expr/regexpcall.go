package expr

import (
	"regexp"
	"regexp/syntax"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
)

// regexpFunctions returns the functions for regular expressions. DuckDB's use RE2, whose syntax and
// meaning Go's package regexp shares.
func regexpFunctions() []function {
	return []function{
		{
			call: "regexp_matches(text, pattern [, options])", about: "whether the pattern matches anywhere in the text, like `~`; the option `i` ignores case, like `~*`", example: "regexp_matches('kalam', 'A.A', 'i')",
			bind: (*compiler).regexpCall,
		},
		{
			call: "regexp_full_match(text, pattern [, options])", about: "whether the pattern matches the entire text, like `SIMILAR TO`", example: "regexp_full_match('kalam', 'a.a')",
			bind: (*compiler).regexpCall,
		},
		{
			call: "regexp_extract(text, pattern [, group [, options]])", about: "the first match of the pattern, or the given capture group of that match", example: "regexp_extract('ab-12', '([a-z]+)-([0-9]+)', 2)",
			bind: (*compiler).regexpCall,
		},
		{
			call: "regexp_replace(text, pattern, other [, options])", about: "the text with the first match replaced by `other`; the option `g` replaces all matches", example: "regexp_replace('a1b22', '[0-9]+', '#', 'g')",
			bind: (*compiler).regexpCall,
		},
	}
}

// regexpCall binds a function for regular expressions. The pattern, options, replacement and group
// must be constant.
func (c *compiler) regexpCall(name string, xs []operand) (operand, error) {
	required, result := 2, typeOf(Bool)
	switch name {
	case "regexp_extract":
		result = typeOf(Text)
	case "regexp_replace":
		required, result = 3, typeOf(Text)
	}
	// regexp_extract takes the number of a group before the options.
	group := name == "regexp_extract" && len(xs) > required
	most := required + 1
	if group {
		most++
	}
	if len(xs) < required || len(xs) > most {
		return operand{}, wrongArguments(name, xs)
	}
	for i := range xs {
		kind := Text
		if group && i == required {
			kind = Integer
		}
		if implicitCost(xs[i].static(), kind) < 0 {
			return operand{}, wrongArguments(name, xs)
		}
		var err error
		if xs[i], err = c.castTo(xs[i], typeOf(kind)); err != nil {
			return operand{}, err
		}
		if i > 0 && !xs[i].constant {
			return operand{}, selectOnlyError(name + " with a pattern that is not constant")
		}
	}
	if null, ok := nullArgument(result, xs...); ok {
		return null, nil
	}
	options := ""
	if len(xs) == most {
		options = xs[most-1].val.str
	}
	re, global, err := c.compileRegexp(xs[1].val.str, options, name)
	if err != nil {
		return operand{}, err
	}
	switch name {
	case "regexp_extract":
		n := 0
		if group {
			n = int(xs[required].val.Int())
		}
		return c.extractGroup(xs[0], re, n)
	case "regexp_replace":
		return c.replaceRegexp(xs[0], re, xs[2].val.str, global)
	}
	return c.matching(xs[0], result, re, false, func(_ *Budget, s string) (Value, error) {
		return BoolOf(re.MatchString(s)), nil
	}), nil
}

// matching applies fn to a text after paying for the search for one match of re, or for all.
func (c *compiler) matching(x operand, t Type, re pattern, all bool, fn func(*Budget, string) (Value, error)) operand {
	return c.payingStrict(t, func(b *Budget, v arguments) (Value, error) {
		if err := re.pay(b, v[0].str, all); err != nil {
			return Value{}, err
		}
		return fn(b, v[0].str)
	}, x)
}

// compileRegexp compiles a pattern with options, which are DuckDB's letters. global reports the
// option g, which only regexp_replace has.
func (c *compiler) compileRegexp(source, options, name string) (re pattern, global bool, err error) {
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
			if err := c.budget.Spend(costOf(TextOf(source))); err != nil { // each l can double it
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
	if err := c.budget.Spend(parseCost(source, flags != "")); err != nil {
		return re, false, err
	}
	if _, err := syntax.Parse(source, syntax.Perl); err != nil {
		return re, false, problem.New(problem.InvalidValue, "%q is no regular expression: %s", shorten(source), strings.TrimPrefix(err.Error(), "error parsing regexp: "))
	}
	re, err = newPattern(c.budget, text)
	if err != nil {
		return re, false, problem.New(problem.InvalidValue, "%q is no regular expression", shorten(source)).Because(err)
	}
	return re, global, nil
}

// extractGroup returns the text that group n matched, or the whole match if n is 0. It returns ""
// if there is no match.
func (c *compiler) extractGroup(x operand, re pattern, n int) (operand, error) {
	if n < 0 || n > re.NumSubexp() {
		return operand{}, problem.New(problem.OutOfRange, "the regular expression has no group %d", n)
	}
	return c.matching(x, typeOf(Text), re, false, func(_ *Budget, s string) (Value, error) {
		if m := re.FindStringSubmatchIndex(s); m != nil && m[2*n] >= 0 {
			return TextOf(s[m[2*n]:m[2*n+1]]), nil
		}
		return TextOf(""), nil
	}), nil
}

// replaceRegexp replaces the first match or, if global is set, all of them.
func (c *compiler) replaceRegexp(x operand, re pattern, replacement string, global bool) (operand, error) {
	if err := c.budget.Spend(costOfParts(2 * strings.Count(replacement, `\`))); err != nil {
		return operand{}, err
	}
	parts, err := replacementParts(replacement, re.NumSubexp())
	if err != nil {
		return operand{}, err
	}
	times, groups := 1, int64(strings.Count(replacement, `\`))
	if global {
		times = -1
	}
	return c.matching(x, typeOf(Text), re, global, func(b *Budget, s string) (Value, error) {
		var out []byte
		end := 0
		for _, m := range re.FindAllStringSubmatchIndex(s, times) {
			most := int64(len(replacement)) + groups*int64(m[1]-m[0])
			if err := b.Spend(Cost{most + 4*int64(len(parts)), most}); err != nil {
				return Value{}, err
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
			if err := checkTextSize(len(out)); err != nil {
				return Value{}, err
			}
		}
		return TextOf(string(out) + s[end:]), nil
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
		if s = s[at+1:]; s == "" || s[0] != '\\' && (!isDigit(s[0]) || int(s[0]-'0') > groups) {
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
