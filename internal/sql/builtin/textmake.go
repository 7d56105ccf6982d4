package builtin

import (
	"crypto/md5" //nolint:gosec // a function of SQL, not a safeguard
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// textMakeFunctions returns the functions that build texts from parts, or lists of texts.
func textMakeFunctions() []function {
	text := datum.TypeOfKind(datum.Text)
	return []function{
		{
			call: "repeat(text, count)", about: "the text repeated `count` times", example: "repeat('ab', 3)",
			bind: buildRepeat,
		},
		{
			call: "lpad(text, size, fill)", about: "the text padded on the left with `fill`, or truncated, to `size` characters", example: "lpad('7', 3, '0')",
			bind: priced(text, padPrice, func(v operand.Arguments) (datum.Value, error) {
				return padText(v[0].RawString(), v[1].Int(), v[2].RawString(), true)
			}, datum.Text, datum.Integer, datum.Text),
		},
		{
			call: "rpad(text, size, fill)", about: "the text padded on the right with `fill`, or truncated, to `size` characters", example: "rpad('ab', 4, '.')",
			bind: priced(text, padPrice, func(v operand.Arguments) (datum.Value, error) {
				return padText(v[0].RawString(), v[1].Int(), v[2].RawString(), false)
			}, datum.Text, datum.Integer, datum.Text),
		},
		{
			call: "split_part(text, separator, place)", about: "the field at position `place`, where 1 is the first field and -1 is the last", example: "split_part('a,b,c', ',', 2)",
			bind: splitPart,
		},
		{
			call: "string_split(text, separator)", aliases: "str_split string_to_array split", about: "the text split at each separator, as a list", example: "string_split('a,b', ',')",
			bind: func(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
				if err := parameters(c, name, xs, datum.Text, datum.Text); err != nil {
					return operand.Operand{}, err
				}
				return c.Paying(datum.ListType(text), costing(splitPrice, stringSplit), xs...), nil
			},
		},
		{
			call: "concat_ws(separator, value, ...)", about: "the values joined with the separator; NULLs are ignored", example: "concat_ws('-', 'a', NULL, 'b')",
			bind: atLeast(2, concatWith),
		},
		{
			call: "translate(text, from, to)", about: "the text with each character in `from` replaced by the corresponding character in `to`", example: "translate('banana', 'an', 'o')",
			bind: priced(text, translatePrice, func(v operand.Arguments) (datum.Value, error) {
				return datum.TextOf(translateText(v[0].RawString(), v[1].RawString(), v[2].RawString())), nil
			}, datum.Text, datum.Text, datum.Text),
		},
		{
			call: "decode(blob)", about: "the bytes decoded as text; they must be valid UTF-8", example: "decode(encode('a'))",
			bind: strict(text, func(v operand.Arguments) (datum.Value, error) {
				if !utf8.ValidString(v[0].RawString()) {
					return datum.Value{}, problem.New(problem.InvalidValue, "the bytes are no UTF-8 text")
				}
				return datum.TextOf(v[0].RawString()), nil
			}, datum.Blob),
		},
		{
			call: "encode(text)", about: "the text encoded as UTF-8 bytes", example: "encode('a')",
			bind: strict(datum.TypeOfKind(datum.Blob), func(v operand.Arguments) (datum.Value, error) { return datum.BlobOf([]byte(v[0].RawString())), nil }, datum.Text),
		},
		{
			call: "md5(text)", about: "the MD5 hash in hexadecimal", example: "md5('a')",
			bind: strict(text, func(v operand.Arguments) (datum.Value, error) {
				sum := md5.Sum([]byte(v[0].RawString())) //nolint:gosec // a function of SQL, not a safeguard
				return datum.TextOf(hex.EncodeToString(sum[:])), nil
			}, datum.Text),
		},
		{
			call: "sha256(text)", about: "the SHA-256 hash in hexadecimal", example: "sha256('a')",
			bind: strict(text, func(v operand.Arguments) (datum.Value, error) {
				sum := sha256.Sum256([]byte(v[0].RawString()))
				return datum.TextOf(hex.EncodeToString(sum[:])), nil
			}, datum.Text),
		},
	}
}

func buildRepeat(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	if len(xs) == 2 && xs[0].Type.Kind == datum.Null {
		return operand.Operand{}, problem.New(problem.Unsupported, "repeat of an untyped NULL is not supported").WithHint("cast it to TEXT")
	}
	return priced(datum.TypeOfKind(datum.Text), repeatPrice, func(v operand.Arguments) (datum.Value, error) { return repeatText(v[0].RawString(), v[1].Int()) }, datum.Text, datum.BigInt)(c, name, xs)
}

// splitPart binds split_part. Its result is never a constant, because in DuckDB it is a macro.
func splitPart(c *operand.Builder, name string, xs []operand.Operand) (operand.Operand, error) {
	x, err := priced(datum.TypeOfKind(datum.Text), splitPrice, func(v operand.Arguments) (datum.Value, error) {
		return textPart(splitText(v[0].RawString(), v[1].RawString()), v[2].Int()), nil
	}, datum.Text, datum.Text, datum.BigInt)(c, name, xs)
	if err != nil {
		return operand.Operand{}, err
	}
	return operand.Computed(datum.TypeOfKind(datum.Text), x.Run()), nil
}

func repeatText(s string, n int64) (datum.Value, error) {
	if n <= 0 || s == "" {
		return datum.TextOf(""), nil
	}
	if n > datum.MaxTextSize || len(s)*int(n) > datum.MaxTextSize {
		return datum.Value{}, datum.CheckTextSize(datum.MaxTextSize + 1)
	}
	return datum.TextOf(strings.Repeat(s, int(n))), nil
}

// padText makes s n characters long: it cuts the end off, or repeats pad on one side.
func padText(s string, n int64, pad string, left bool) (datum.Value, error) {
	size := int64(utf8.RuneCountInString(s))
	if n = max(n, 0); n <= size {
		return datum.TextOf(s[:datum.ByteOffset(s, n)]), nil
	}
	if pad == "" {
		return datum.Value{}, problem.New(problem.InvalidValue, "there is nothing to pad with")
	}
	unit := int64(utf8.RuneCountInString(pad))
	missing := n - size
	if err := datum.CheckTextSize(len(s) + int(missing/unit+1)*len(pad)); err != nil {
		return datum.Value{}, err
	}
	padding := strings.Repeat(pad, int(missing/unit)) + pad[:datum.ByteOffset(pad, missing%unit)]
	if left {
		return datum.TextOf(padding + s), nil
	}
	return datum.TextOf(s + padding), nil
}

// splitText splits s at each separator. An empty separator splits s into its characters, so an
// empty text has no parts.
func splitText(s, separator string) []string { return strings.Split(s, separator) }

// stringSplit is string_split. If the separator is NULL, the text is not split.
func stringSplit(v operand.Arguments) (datum.Value, error) {
	s, separator := v[0], v[1]
	switch {
	case s.IsNull():
		return datum.Value{}, nil
	case separator.IsNull():
		return datum.ListOf([]datum.Value{s}), nil
	}
	parts := splitText(s.RawString(), separator.RawString())
	list := make([]datum.Value, len(parts))
	for i, p := range parts {
		list[i] = datum.TextOf(p)
	}
	return datum.ListOf(list), nil
}

// textPart returns the n-th part, counted from 1 or backwards from -1. Beyond the parts it returns
// "".
func textPart(parts []string, n int64) datum.Value {
	if n < 0 {
		n += int64(len(parts)) + 1
	}
	if n < 1 || n > int64(len(parts)) {
		return datum.TextOf("")
	}
	return datum.TextOf(parts[n-1])
}

// concatWith binds concat_ws(separator, ...). The result is NULL if the separator is; other NULLs
// are ignored.
func concatWith(c *operand.Builder, _ string, xs []operand.Operand) (operand.Operand, error) {
	for i := range xs {
		if xs[i].Type.Kind == datum.List {
			return operand.Operand{}, problem.New(problem.Unsupported, "concat_ws of lists is not supported")
		}
		var err error
		if xs[i], err = c.CastTo(xs[i], datum.TypeOfKind(datum.Text)); err != nil {
			return operand.Operand{}, err
		}
	}
	xs[0] = c.Charged(xs[0], datum.PerByte(int64(len(xs)), int64(len(xs))))
	return operand.ApplyN(xs, datum.TypeOfKind(datum.Text), func(vs []datum.Value) (datum.Value, error) {
		if vs[0].IsNull() {
			return datum.Value{}, nil
		}
		var parts []string
		size := 0
		for _, v := range vs[1:] {
			if v.Kind() != datum.Null {
				parts = append(parts, v.RawString())
				size += len(v.RawString()) + len(vs[0].RawString())
			}
		}
		if err := datum.CheckTextSize(size); err != nil {
			return datum.Value{}, err
		}
		return datum.TextOf(strings.Join(parts, vs[0].RawString())), nil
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
