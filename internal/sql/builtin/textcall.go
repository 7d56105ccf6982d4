package builtin

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// upperText converts each character to upper case by itself, as DuckDB does. ß becomes ẞ, although
// Go leaves it as it is.
func upperText(s string) string { return strings.ReplaceAll(strings.ToUpper(s), "ß", "ẞ") }

// textFunctions returns the functions that test or change whole texts.
func textFunctions() []function {
	text, boolean, bigint := datum.TypeOfKind(datum.Text), datum.TypeOfKind(datum.Bool), datum.TypeOfKind(datum.BigInt)
	return []function{
		{
			call: "lower(text)", aliases: "lcase", about: "the text in lower case", example: "lower('Ab')",
			bind: strict(text, func(v operand.Arguments) (datum.Value, error) { return datum.TextOf(lowerText(v[0].RawString())), nil }, datum.Text),
		},
		{
			call: "upper(text)", aliases: "ucase", about: "the text in upper case", example: "upper('Ab')",
			bind: strict(text, func(v operand.Arguments) (datum.Value, error) { return datum.TextOf(upperText(v[0].RawString())), nil }, datum.Text),
		},
		{
			call: "length(value)", aliases: "len char_length character_length", about: "the number of characters in a string, or of elements in a list", example: "length('größe')",
			bind: orList(listLength, strict(bigint, func(v operand.Arguments) (datum.Value, error) {
				return datum.IntOf(datum.BigInt, int64(utf8.RuneCountInString(v[0].RawString()))), nil
			}, datum.Text)),
		},
		{
			call: "strlen(text)", about: "the length of the text in bytes, in UTF-8", example: "strlen('größe')",
			bind: strict(bigint, func(v operand.Arguments) (datum.Value, error) {
				return datum.IntOf(datum.BigInt, int64(len(v[0].RawString()))), nil
			}, datum.Text),
		},
		{
			call: "concat(value, ...)", about: "the values concatenated as text; NULLs are ignored", example: "concat('a', 1, NULL)",
			bind: atLeast(1, concatAll),
		},
		{
			call: "replace(text, part, other)", about: "the text with every occurrence of `part` replaced by `other`", example: "replace('a-b-c', '-', '+')",
			bind: priced(text, replacePrice, func(v operand.Arguments) (datum.Value, error) {
				return replaceText(v[0].RawString(), v[1].RawString(), v[2].RawString())
			}, datum.Text, datum.Text, datum.Text),
		},
		{
			call: "starts_with(text, part)", aliases: "prefix", about: "whether the text starts with `part`", example: "starts_with('kalam', 'ka')",
			bind: startsWith,
		},
		{
			call: "ends_with(text, part)", aliases: "suffix", about: "whether the text ends with `part`", example: "ends_with('kalam', 'am')",
			bind: strict(boolean, func(v operand.Arguments) (datum.Value, error) {
				return datum.BoolOf(strings.HasSuffix(v[0].RawString(), v[1].RawString())), nil
			}, datum.Text, datum.Text),
		},
		{
			call: "contains(value, part)", about: "whether a string contains the substring `part`, or a list contains the element `part`", example: "contains('kalam', 'ala')",
			bind: orList(listContains, containsText),
		},
		{
			call: "ascii(text)", about: "the code point of the first character", example: "ascii('A')",
			bind: strict(datum.TypeOfKind(datum.Integer), firstRune, datum.Text),
		},
		{
			call: "chr(number)", about: "the character with the given code point", example: "chr(65)",
			bind: strict(text, chr, datum.Integer),
		},
		likeFunction("like_escape", "'a%' LIKE 'a!%' ESCAPE '!'"),
		likeFunction("not_like_escape", "'a%' NOT LIKE 'a!%' ESCAPE '!'"),
		likeFunction("ilike_escape", "'a%' ILIKE 'A!%' ESCAPE '!'"),
		likeFunction("not_ilike_escape", "'a%' NOT ILIKE 'A!%' ESCAPE '!'"),
	}
}

// likeFunction returns a function that PostgreSQL's grammar makes of LIKE with ESCAPE.
func likeFunction(name, example string) function {
	return function{call: name + "(text, pattern, escape)", example: example, bind: priced(datum.TypeOfKind(datum.Bool), likeEscapePrice, likeEscape(name), datum.Text, datum.Text, datum.Text)}
}

// orList binds a call with list if its first argument is a list, else with other.
func orList(list, other binder) binder {
	return func(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
		if len(xs) > 0 && xs[0].Type.Kind == datum.List {
			return list(c, name, xs)
		}
		return other(c, name, xs)
	}
}

func startsWith(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	x, err := strict(datum.TypeOfKind(datum.Bool), func(v operand.Arguments) (datum.Value, error) {
		return datum.BoolOf(strings.HasPrefix(v[0].RawString(), v[1].RawString())), nil
	}, datum.Text, datum.Text)(c, name, xs)
	if err == nil && xs[1].Constant {
		x.Limit = prefixLimit(xs[0], xs[1].Value.RawString())
	}
	return x, err
}

func containsText(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	if len(xs) == 2 && xs[0].Type.Kind == datum.Null {
		return operand.ConstantOf(datum.Value{}, datum.TypeOfKind(datum.Bool)), nil
	}
	return strict(datum.TypeOfKind(datum.Bool), func(v operand.Arguments) (datum.Value, error) {
		return datum.BoolOf(strings.Contains(v[0].RawString(), v[1].RawString())), nil
	}, datum.Text, datum.Text)(c, name, xs)
}

func replaceText(s, old, replacement string) (datum.Value, error) {
	if old == "" {
		return datum.TextOf(s), nil
	}
	if grow := len(replacement) - len(old); grow > 0 {
		if err := datum.CheckTextSize(len(s) + grow*strings.Count(s, old)); err != nil {
			return datum.Value{}, err
		}
	}
	return datum.TextOf(strings.ReplaceAll(s, old, replacement)), nil
}

func firstRune(v operand.Arguments) (datum.Value, error) {
	if v[0].RawString() == "" {
		return datum.IntOf(datum.Integer, 0), nil
	}
	r, _ := utf8.DecodeRuneInString(v[0].RawString())
	return datum.IntOf(datum.Integer, int64(r)), nil
}

func chr(v operand.Arguments) (datum.Value, error) {
	i := v[0].Int()
	if i < 0 || i > unicode.MaxRune || !utf8.ValidRune(rune(i)) {
		return datum.Value{}, problem.New(problem.InvalidValue, "%d is not a Unicode code point", i)
	}
	return datum.TextOf(string(rune(i))), nil
}

// likeEscape returns the function for LIKE or ILIKE with ESCAPE.
func likeEscape(name string) func(v operand.Arguments) (datum.Value, error) {
	negated := strings.HasPrefix(name, "not_")
	fold := strings.HasSuffix(name, "ilike_escape")
	return func(v operand.Arguments) (datum.Value, error) {
		s, pattern, escape := v[0].RawString(), v[1].RawString(), -1
		switch len(v[2].RawString()) {
		case 0:
		case 1:
			escape = int(v[2].RawString()[0])
		default:
			return datum.Value{}, problem.New(problem.SyntaxError, "the ESCAPE text must be one ASCII character or empty")
		}
		if fold {
			s, pattern = lowerText(s), lowerText(pattern)
		}
		ok, dangling := likeMatch(s, pattern, escape)
		if dangling {
			return datum.Value{}, problem.New(problem.SyntaxError, "the LIKE pattern ends with its escape character")
		}
		return datum.BoolOf(ok != negated), nil
	}
}

// concatAll binds concat(). It ignores NULLs, and joins lists to a list.
func concatAll(c *operand.Builder, _ string, xs []operand.Operand) (operand.Operand, error) {
	for _, x := range xs {
		if x.Type.Kind == datum.List {
			return operand.Operand{}, problem.New(problem.Unsupported, "concat of lists is not supported").WithHint("use ||")
		}
	}
	for i := range xs {
		var err error
		if xs[i], err = c.CastTo(xs[i], datum.TypeOfKind(datum.Text)); err != nil {
			return operand.Operand{}, err
		}
	}
	return operand.ApplyN(xs, datum.TypeOfKind(datum.Text), func(vs []datum.Value) (datum.Value, error) {
		n := 0
		for _, v := range vs {
			n += len(v.RawString())
		}
		if err := datum.CheckTextSize(n); err != nil {
			return datum.Value{}, err
		}
		out := make([]byte, 0, n)
		for _, v := range vs {
			out = append(out, v.RawString()...)
		}
		return datum.TextOf(string(out)), nil
	}), nil
}
