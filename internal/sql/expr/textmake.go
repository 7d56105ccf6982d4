package expr

import (
	"crypto/md5" //nolint:gosec // a function of SQL, not a safeguard
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
)

// textMakeFunctions returns the functions that build texts from parts, or lists of texts.
func textMakeFunctions() []function {
	text := typeOf(Text)
	return []function{
		{
			call: "repeat(text, count)", about: "the text repeated `count` times", example: "repeat('ab', 3)",
			bind: (*compiler).repeat,
		},
		{
			call: "lpad(text, size, fill)", about: "the text padded on the left with `fill`, or truncated, to `size` characters", example: "lpad('7', 3, '0')",
			bind: priced(text, padPrice, func(v arguments) (Value, error) { return padText(v[0].str, v[1].Int(), v[2].str, true) }, Text, Integer, Text),
		},
		{
			call: "rpad(text, size, fill)", about: "the text padded on the right with `fill`, or truncated, to `size` characters", example: "rpad('ab', 4, '.')",
			bind: priced(text, padPrice, func(v arguments) (Value, error) { return padText(v[0].str, v[1].Int(), v[2].str, false) }, Text, Integer, Text),
		},
		{
			call: "split_part(text, separator, place)", about: "the field at position `place`, where 1 is the first field and -1 is the last", example: "split_part('a,b,c', ',', 2)",
			bind: (*compiler).splitPart,
		},
		{
			call: "string_split(text, separator)", aliases: "str_split string_to_array split", about: "the text split at each separator, as a list", example: "string_split('a,b', ',')",
			bind: func(c *compiler, name string, xs []operand) (operand, error) {
				if err := c.parameters(name, xs, Text, Text); err != nil {
					return operand{}, err
				}
				return c.paying(listType(text), costing(splitPrice, stringSplit), xs...), nil
			},
		},
		{
			call: "concat_ws(separator, value, ...)", about: "the values joined with the separator; NULLs are ignored", example: "concat_ws('-', 'a', NULL, 'b')",
			bind: atLeast(2, (*compiler).concatWith),
		},
		{
			call: "translate(text, from, to)", about: "the text with each character in `from` replaced by the corresponding character in `to`", example: "translate('banana', 'an', 'o')",
			bind: priced(text, translatePrice, func(v arguments) (Value, error) { return TextOf(translateText(v[0].str, v[1].str, v[2].str)), nil }, Text, Text, Text),
		},
		{
			call: "decode(blob)", about: "the bytes decoded as text; they must be valid UTF-8", example: "decode(encode('a'))",
			bind: strict(text, func(v arguments) (Value, error) {
				if !utf8.ValidString(v[0].str) {
					return Value{}, problem.New(problem.InvalidValue, "the bytes are no UTF-8 text")
				}
				return TextOf(v[0].str), nil
			}, Blob),
		},
		{
			call: "encode(text)", about: "the text encoded as UTF-8 bytes", example: "encode('a')",
			bind: strict(typeOf(Blob), func(v arguments) (Value, error) { return BlobOf([]byte(v[0].str)), nil }, Text),
		},
		{
			call: "md5(text)", about: "the MD5 hash in hexadecimal", example: "md5('a')",
			bind: strict(text, func(v arguments) (Value, error) {
				sum := md5.Sum([]byte(v[0].str)) //nolint:gosec // a function of SQL, not a safeguard
				return TextOf(hex.EncodeToString(sum[:])), nil
			}, Text),
		},
		{
			call: "sha256(text)", about: "the SHA-256 hash in hexadecimal", example: "sha256('a')",
			bind: strict(text, func(v arguments) (Value, error) {
				sum := sha256.Sum256([]byte(v[0].str))
				return TextOf(hex.EncodeToString(sum[:])), nil
			}, Text),
		},
	}
}

func (c *compiler) repeat(name string, xs []operand) (operand, error) {
	if len(xs) == 2 && xs[0].typ.Kind == Null {
		return operand{}, problem.New(problem.Unsupported, "repeat of an untyped NULL is not supported").WithHint("cast it to TEXT")
	}
	return priced(typeOf(Text), repeatPrice, func(v arguments) (Value, error) { return repeatText(v[0].str, v[1].Int()) }, Text, BigInt)(c, name, xs)
}

// splitPart binds split_part. Its result is never a constant, because in DuckDB it is a macro.
func (c *compiler) splitPart(name string, xs []operand) (operand, error) {
	x, err := priced(typeOf(Text), splitPrice, func(v arguments) (Value, error) {
		return textPart(splitText(v[0].str, v[1].str), v[2].Int()), nil
	}, Text, Text, BigInt)(c, name, xs)
	if err != nil {
		return operand{}, err
	}
	return computed(typeOf(Text), x.run()), nil
}

func repeatText(s string, n int64) (Value, error) {
	if n <= 0 || s == "" {
		return TextOf(""), nil
	}
	if n > maxTextSize || len(s)*int(n) > maxTextSize {
		return Value{}, checkTextSize(maxTextSize + 1)
	}
	return TextOf(strings.Repeat(s, int(n))), nil
}

// padText makes s n characters long: it cuts the end off, or repeats pad on one side.
func padText(s string, n int64, pad string, left bool) (Value, error) {
	size := int64(utf8.RuneCountInString(s))
	if n = max(n, 0); n <= size {
		return TextOf(s[:byteOf(s, n)]), nil
	}
	if pad == "" {
		return Value{}, problem.New(problem.InvalidValue, "there is nothing to pad with")
	}
	unit := int64(utf8.RuneCountInString(pad))
	missing := n - size
	if err := checkTextSize(len(s) + int(missing/unit+1)*len(pad)); err != nil {
		return Value{}, err
	}
	padding := strings.Repeat(pad, int(missing/unit)) + pad[:byteOf(pad, missing%unit)]
	if left {
		return TextOf(padding + s), nil
	}
	return TextOf(s + padding), nil
}

// splitText splits s at each separator. An empty separator splits s into its characters, so an
// empty text has no parts.
func splitText(s, separator string) []string { return strings.Split(s, separator) }

// stringSplit is string_split. If the separator is NULL, the text is not split.
func stringSplit(v arguments) (Value, error) {
	s, separator := v[0], v[1]
	switch {
	case s.kind == Null:
		return Value{}, nil
	case separator.kind == Null:
		return ListOf([]Value{s}), nil
	}
	parts := splitText(s.str, separator.str)
	list := make([]Value, len(parts))
	for i, p := range parts {
		list[i] = TextOf(p)
	}
	return ListOf(list), nil
}

// textPart returns the n-th part, counted from 1 or backwards from -1. Beyond the parts it returns
// "".
func textPart(parts []string, n int64) Value {
	if n < 0 {
		n += int64(len(parts)) + 1
	}
	if n < 1 || n > int64(len(parts)) {
		return TextOf("")
	}
	return TextOf(parts[n-1])
}

// concatWith binds concat_ws(separator, ...). The result is NULL if the separator is; other NULLs
// are ignored.
func (c *compiler) concatWith(_ string, xs []operand) (operand, error) {
	for i := range xs {
		if xs[i].typ.Kind == List {
			return operand{}, problem.New(problem.Unsupported, "concat_ws of lists is not supported")
		}
		var err error
		if xs[i], err = c.castTo(xs[i], typeOf(Text)); err != nil {
			return operand{}, err
		}
	}
	xs[0] = c.charged(xs[0], perByte(int64(len(xs)), int64(len(xs))))
	return applyN(xs, typeOf(Text), func(vs []Value) (Value, error) {
		if vs[0].kind == Null {
			return Value{}, nil
		}
		var parts []string
		size := 0
		for _, v := range vs[1:] {
			if v.kind != Null {
				parts = append(parts, v.str)
				size += len(v.str) + len(vs[0].str)
			}
		}
		if err := checkTextSize(size); err != nil {
			return Value{}, err
		}
		return TextOf(strings.Join(parts, vs[0].str)), nil
	}), nil
}

// translateText replaces each character of s that is in from by the character at the same index in
// to. It drops the character if to is shorter. If from has a character twice, the first one counts.
func translateText(s, from, to string) string {
	targets := []rune(to)
	places := map[rune]int{}
	for i, r := range []rune(from) {
		if _, known := places[r]; !known {
			places[r] = i
		}
	}
	return strings.Map(func(r rune) rune {
		i, found := places[r]
		switch {
		case !found:
			return r
		case i < len(targets):
			return targets[i]
		}
		return -1
	}, s)
}
