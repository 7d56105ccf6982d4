package expr

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
)

// upperText converts each character to upper case by itself, as DuckDB does. ß becomes ẞ, although
// Go leaves it as it is.
func upperText(s string) string { return strings.ReplaceAll(strings.ToUpper(s), "ß", "ẞ") }

// textFunctions returns the functions that test or change whole texts.
func textFunctions() []function {
	text, boolean, bigint := typeOf(Text), typeOf(Bool), typeOf(BigInt)
	return []function{
		{
			call: "lower(text)", aliases: "lcase", about: "the text in lower case", example: "lower('Ab')",
			bind: strict(text, func(v arguments) (Value, error) { return TextOf(lowerText(v[0].str)), nil }, Text),
		},
		{
			call: "upper(text)", aliases: "ucase", about: "the text in upper case", example: "upper('Ab')",
			bind: strict(text, func(v arguments) (Value, error) { return TextOf(upperText(v[0].str)), nil }, Text),
		},
		{
			call: "length(value)", aliases: "len char_length character_length", about: "the number of characters in a string, or of elements in a list", example: "length('größe')",
			bind: orList((*compiler).listLength, strict(bigint, func(v arguments) (Value, error) {
				return IntOf(BigInt, int64(utf8.RuneCountInString(v[0].str))), nil
			}, Text)),
		},
		{
			call: "strlen(text)", about: "the length of the text in bytes, in UTF-8", example: "strlen('größe')",
			bind: strict(bigint, func(v arguments) (Value, error) { return IntOf(BigInt, int64(len(v[0].str))), nil }, Text),
		},
		{
			call: "concat(value, ...)", about: "the values concatenated as text; NULLs are ignored", example: "concat('a', 1, NULL)",
			bind: atLeast(1, (*compiler).concatAll),
		},
		{
			call: "replace(text, part, other)", about: "the text with every occurrence of `part` replaced by `other`", example: "replace('a-b-c', '-', '+')",
			bind: priced(text, replacePrice, func(v arguments) (Value, error) { return replaceText(v[0].str, v[1].str, v[2].str) }, Text, Text, Text),
		},
		{
			call: "starts_with(text, part)", aliases: "prefix", about: "whether the text starts with `part`", example: "starts_with('kalam', 'ka')",
			bind: (*compiler).startsWith,
		},
		{
			call: "ends_with(text, part)", aliases: "suffix", about: "whether the text ends with `part`", example: "ends_with('kalam', 'am')",
			bind: strict(boolean, func(v arguments) (Value, error) { return BoolOf(strings.HasSuffix(v[0].str, v[1].str)), nil }, Text, Text),
		},
		{
			call: "contains(value, part)", about: "whether a string contains the substring `part`, or a list contains the element `part`", example: "contains('kalam', 'ala')",
			bind: orList((*compiler).listContains, (*compiler).containsText),
		},
		{
			call: "ascii(text)", about: "the code point of the first character", example: "ascii('A')",
			bind: strict(typeOf(Integer), firstRune, Text),
		},
		{
			call: "chr(number)", about: "the character with the given code point", example: "chr(65)",
			bind: strict(text, chr, Integer),
		},
		likeFunction("like_escape", "'a%' LIKE 'a!%' ESCAPE '!'"),
		likeFunction("not_like_escape", "'a%' NOT LIKE 'a!%' ESCAPE '!'"),
		likeFunction("ilike_escape", "'a%' ILIKE 'A!%' ESCAPE '!'"),
		likeFunction("not_ilike_escape", "'a%' NOT ILIKE 'A!%' ESCAPE '!'"),
	}
}

// likeFunction returns a function that PostgreSQL's grammar makes of LIKE with ESCAPE.
func likeFunction(name, example string) function {
	return function{call: name + "(text, pattern, escape)", example: example, bind: priced(typeOf(Bool), likeEscapePrice, likeEscape(name), Text, Text, Text)}
}

// orList binds a call with list if its first argument is a list, else with other.
func orList(list, other binder) binder {
	return func(c *compiler, name string, xs []operand) (operand, error) {
		if len(xs) > 0 && xs[0].typ.Kind == List {
			return list(c, name, xs)
		}
		return other(c, name, xs)
	}
}

func (c *compiler) startsWith(name string, xs []operand) (operand, error) {
	x, err := strict(typeOf(Bool), func(v arguments) (Value, error) {
		return BoolOf(strings.HasPrefix(v[0].str, v[1].str)), nil
	}, Text, Text)(c, name, xs)
	if err == nil && xs[1].constant {
		x.limit = prefixLimit(xs[0], xs[1].val.str)
	}
	return x, err
}

func (c *compiler) containsText(name string, xs []operand) (operand, error) {
	if len(xs) == 2 && xs[0].typ.Kind == Null {
		return constantOf(Value{}, typeOf(Bool)), nil
	}
	return strict(typeOf(Bool), func(v arguments) (Value, error) {
		return BoolOf(strings.Contains(v[0].str, v[1].str)), nil
	}, Text, Text)(c, name, xs)
}

func replaceText(s, old, replacement string) (Value, error) {
	if old == "" {
		return TextOf(s), nil
	}
	if grow := len(replacement) - len(old); grow > 0 {
		if err := checkTextSize(len(s) + grow*strings.Count(s, old)); err != nil {
			return Value{}, err
		}
	}
	return TextOf(strings.ReplaceAll(s, old, replacement)), nil
}

func firstRune(v arguments) (Value, error) {
	if v[0].str == "" {
		return IntOf(Integer, 0), nil
	}
	r, _ := utf8.DecodeRuneInString(v[0].str)
	return IntOf(Integer, int64(r)), nil
}

func chr(v arguments) (Value, error) {
	i := v[0].Int()
	if i < 0 || i > unicode.MaxRune || !utf8.ValidRune(rune(i)) {
		return Value{}, problem.New(problem.InvalidValue, "%d is not a Unicode code point", i)
	}
	return TextOf(string(rune(i))), nil
}

// likeEscape returns the function for LIKE or ILIKE with ESCAPE.
func likeEscape(name string) func(v arguments) (Value, error) {
	negated := strings.HasPrefix(name, "not_")
	fold := strings.HasSuffix(name, "ilike_escape")
	return func(v arguments) (Value, error) {
		s, pattern, escape := v[0].str, v[1].str, -1
		switch len(v[2].str) {
		case 0:
		case 1:
			escape = int(v[2].str[0])
		default:
			return Value{}, problem.New(problem.SyntaxError, "the ESCAPE text must be one ASCII character or empty")
		}
		if fold {
			s, pattern = lowerText(s), lowerText(pattern)
		}
		ok, dangling := likeMatch(s, pattern, escape)
		if dangling {
			return Value{}, problem.New(problem.SyntaxError, "the LIKE pattern ends with its escape character")
		}
		return BoolOf(ok != negated), nil
	}
}

// concatAll binds concat(). It ignores NULLs, and joins lists to a list.
func (c *compiler) concatAll(_ string, xs []operand) (operand, error) {
	for _, x := range xs {
		if x.typ.Kind == List {
			return operand{}, problem.New(problem.Unsupported, "concat of lists is not supported").WithHint("use ||")
		}
	}
	for i := range xs {
		var err error
		if xs[i], err = c.castTo(xs[i], typeOf(Text)); err != nil {
			return operand{}, err
		}
	}
	return applyN(xs, typeOf(Text), func(vs []Value) (Value, error) {
		n := 0
		for _, v := range vs {
			n += len(v.str)
		}
		if err := checkTextSize(n); err != nil {
			return Value{}, err
		}
		out := make([]byte, 0, n)
		for _, v := range vs {
			out = append(out, v.str...)
		}
		return TextOf(string(out)), nil
	}), nil
}
