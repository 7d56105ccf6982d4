package textsearch

import (
	"cmp"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
)

// input reads the text format of a vector or a query. It is empty after the first error.
type input struct {
	whole, rest string
	typeName    string
	err         error
}

func (in *input) abort(err error) { in.err, in.rest = cmp.Or(in.err, err), "" }

func (in *input) fail(what string) {
	in.abort(invalid("42601", `%s in %s: "%s"`, what, in.typeName, problem.Shorten(in.whole)))
}

func (in *input) checkLength(lexeme string) {
	if len(lexeme) > maxLexeme {
		in.abort(invalid("54000", "word is too long (%d bytes, max %d bytes)", len(lexeme), maxLexeme))
	}
}

// skipSpace reports whether anything follows.
func (in *input) skipSpace() bool {
	in.rest = strings.TrimLeftFunc(in.rest, isSpace)
	return in.rest != ""
}

func (in *input) take(prefix string) (ok bool) {
	in.rest, ok = strings.CutPrefix(in.rest, prefix)
	return ok
}

func (in *input) takeBytes(n int) (text string) {
	text, in.rest = in.rest[:n], in.rest[n:]
	return text
}

// until reads up to a space or a delimiter.
func (in *input) until(delimiters string) string {
	for i, r := range in.rest {
		if (r <= ' ' || r >= utf8.RuneSelf) && isSpace(r) || delimiters != "" && isOneOf(r, delimiters) {
			return in.takeBytes(i)
		}
	}
	return in.takeBytes(len(in.rest))
}

// character reads the character after a backslash.
func (in *input) character() string {
	_, size := utf8.DecodeRuneInString(in.rest)
	if size == 0 {
		in.abort(invalid("42601", `there is no escaped character: "%s"`, problem.Shorten(in.whole)))
	}
	return in.takeBytes(size)
}

// lexeme reads a lexeme, which need not be quoted.
func (in *input) lexeme(operators string) (text string) {
	if in.take("'") {
		text = in.quoted()
	} else {
		text = in.unquoted(operators + `:\`)
	}
	if text == "" {
		in.fail("syntax error")
	}
	return text
}

func (in *input) unquoted(delimiters string) string {
	var b strings.Builder
	if in.take(":") {
		b.WriteByte(':')
	}
	for b.WriteString(in.until(delimiters)); in.take(`\`); b.WriteString(in.until(delimiters)) {
		b.WriteString(in.character())
	}
	return b.String()
}

// quoted returns "" if the closing quote is missing.
func (in *input) quoted() string {
	var b []byte
	for {
		n := 0
		for n < len(in.rest) && in.rest[n] != '\'' && in.rest[n] != '\\' {
			n++
		}
		switch text := in.takeBytes(n); {
		case in.take(`\`):
			b = append(append(b, text...), in.character()...)
		case in.take("''"):
			b = append(append(b, text...), '\'')
		case !in.take("'"):
			return ""
		case b == nil:
			return text
		default:
			return string(b) + text
		}
	}
}

// number reads digits. It returns at most 1<<16, or -1 if there are none.
func (in *input) number() int {
	n := -1
	for in.rest != "" && isDigit(rune(in.rest[0])) {
		n = min(10*max(n, 0)+int(in.takeBytes(1)[0]-'0'), 1<<16)
	}
	return n
}

func (in *input) positions() (all []Position) {
	for more := true; more; more = in.take(",") {
		n := in.number()
		if n == 0 {
			in.fail("wrong position info")
		}
		p, valid := Position{At: uint16(min(n, maxPosition))}, n > 0
		for _, c := range []byte(strings.ReplaceAll(in.until(","), "*", "A")) {
			if w, ok := WeightOf(c); !isDigit(rune(c)) {
				valid, p.Weight = valid && ok && p.Weight == 0, w
			}
		}
		if !valid {
			in.fail("syntax error")
		}
		all = append(all, p)
	}
	return all
}
