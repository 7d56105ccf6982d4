package parse

import (
	"iter"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/format/ascii"
)

// Tokens iterates over the tokens of an SQL text by PostgreSQL's and DuckDB's lexical rules. It
// skips white space and comments, and stops before TokenEnd.
func Tokens(text string) iter.Seq[Token] { return TokensFrom(text, 0) }

// TokensFrom is Tokens from a byte offset on, which must not lie inside a token or comment.
func TokensFrom(text string, at int) iter.Seq[Token] {
	return func(yield func(Token) bool) {
		l := lexer{src: text, pos: at}
		for t := l.next(); t.Kind != TokenEnd && yield(t); t = l.next() {
		}
	}
}

// TokenAt returns the token that begins at a byte offset of text, or after white space there.
func TokenAt(text string, at int) Token {
	l := lexer{src: text, pos: at}
	return l.next()
}

// lexer cuts SQL text into tokens. It knows PostgreSQL's and DuckDB's lexical rules only as far as
// it needs them to tell strings, identifiers and comments from the rest.
type lexer struct {
	src string
	pos int

	escapesEnd int // end of the last string with escapes, which hold in its continuation too
}

// next takes the next token. At the end of the text it returns a token of kind TokenEnd.
func (l *lexer) next() Token {
	closed := l.skipSpace()
	start := l.pos
	if !closed {
		l.pos = len(l.src)
		return Token{Kind: TokenUnclosed, Start: start, End: l.pos, Text: l.src[start:]}
	}
	if start >= len(l.src) {
		return Token{Start: start, End: start}
	}
	kind := l.scan()
	return Token{Kind: kind, Start: start, End: l.pos, Text: l.src[start:l.pos]}
}

// skipSpace skips white space and comments. It returns false at a comment that is not closed.
func (l *lexer) skipSpace() bool {
	for l.pos < len(l.src) {
		rest := l.src[l.pos:]
		switch {
		case ascii.IsSpace(rest[0]):
			l.pos++
		case strings.HasPrefix(rest, "--"):
			l.skipLine()
		case strings.HasPrefix(rest, "/*"):
			if !l.skipBlock() {
				return false
			}
		default:
			return true
		}
	}
	return true
}

func (l *lexer) skipLine() {
	if end := strings.IndexAny(l.src[l.pos:], "\r\n"); end >= 0 {
		l.pos += end
		return
	}
	l.pos = len(l.src)
}

// skipBlock skips a block comment, which may contain others. If the comment is not closed, it
// returns false and skips nothing.
func (l *lexer) skipBlock() bool {
	for at, depth := l.pos, 0; at < len(l.src); {
		switch {
		case strings.HasPrefix(l.src[at:], "/*"):
			depth++
			at += 2
		case strings.HasPrefix(l.src[at:], "*/"):
			depth--
			at += 2
			if depth == 0 {
				l.pos = at
				return true
			}
		default:
			at++
		}
	}
	return false
}

func (l *lexer) scan() TokenKind {
	c := l.src[l.pos]
	switch {
	case c == '\'':
		return l.quoted(TokenString, l.escapesEnd > 0 && continues(l.src[l.escapesEnd:l.pos]))
	case c == '"':
		return l.quoted(TokenQuoted, false)
	case c == '$':
		return l.dollar()
	case (c == 'e' || c == 'E') && l.at(1) == '\'':
		l.pos++
		return l.quoted(TokenString, true)
	case isWordStart(c):
		l.run(isWordPart)
		return TokenWord
	case ascii.IsDigit(c) || c == '.' && ascii.IsDigit(l.at(1)):
		l.number()
		return TokenNumber
	case c == '/' && l.at(1) == '/':
		l.pos += 2
		return TokenSymbol
	}
	_, size := utf8.DecodeRuneInString(l.src[l.pos:])
	l.pos += size
	return TokenSymbol
}

// quoted scans a string or identifier whose opening quote is at pos. A quote inside is written
// twice. If backslash is set, it can also be written after a backslash.
func (l *lexer) quoted(kind TokenKind, backslash bool) TokenKind {
	quote := l.src[l.pos]
	for l.pos++; l.pos < len(l.src); l.pos++ {
		switch c := l.src[l.pos]; {
		case c == '\\' && backslash:
			l.pos++
		case c == quote && l.at(1) == quote:
			l.pos++
		case c == quote:
			if l.pos, l.escapesEnd = l.pos+1, 0; backslash {
				l.escapesEnd = l.pos
			}
			return kind
		}
	}
	l.pos = len(l.src)
	return TokenUnclosed
}

// continues reports whether two strings are one constant, given the text between them. It must be
// white space with a line break, and may have comments that begin with --.
func continues(gap string) bool {
	for l := (lexer{src: gap}); l.pos < len(gap); l.pos++ {
		if strings.HasPrefix(gap[l.pos:], "--") {
			l.skipLine()
		} else if !ascii.IsSpace(gap[l.pos]) {
			return false
		}
	}
	return strings.ContainsAny(gap, "\r\n")
}

// dollar scans $1, $name or $tag$text$tag$.
func (l *lexer) dollar() TokenKind {
	start := l.pos
	l.pos++
	if ascii.IsDigit(l.at(0)) {
		l.run(ascii.IsDigit)
		return TokenParam
	}
	l.run(func(c byte) bool { return isWordPart(c) && c != '$' })
	if l.at(0) != '$' {
		return TokenSymbol
	}
	l.pos++
	tag := l.src[start:l.pos]
	end := strings.Index(l.src[l.pos:], tag)
	if end < 0 {
		l.pos = len(l.src)
		return TokenUnclosed
	}
	l.pos += end + len(tag)
	return TokenString
}

// number scans digits, a point and an exponent, or an integer in another base such as 0x1f. It does
// not check what follows: the parser does.
func (l *lexer) number() {
	if l.at(0) == '0' && isRadix(l.at(1)) && (isHexDigit(l.at(2)) || l.at(2) == '_') {
		l.pos += 2
		l.run(func(c byte) bool { return isHexDigit(c) || c == '_' })
		return
	}
	l.digits()
	if l.at(0) == '.' {
		l.pos++
		l.digits()
	}
	if c := l.at(0); c == 'e' || c == 'E' {
		if d := l.at(1); ascii.IsDigit(d) || (d == '-' || d == '+') && ascii.IsDigit(l.at(2)) {
			l.pos += 2
			l.digits()
		}
	}
}

// digits scans digits, between which there may be underscores.
func (l *lexer) digits() {
	for l.run(ascii.IsDigit); l.at(0) == '_' && ascii.IsDigit(l.at(1)); l.run(ascii.IsDigit) {
		l.pos++
	}
}

func (l *lexer) run(in func(byte) bool) {
	for l.pos < len(l.src) && in(l.src[l.pos]) {
		l.pos++
	}
}

// at returns the byte n places after pos, or 0 beyond the end.
func (l *lexer) at(n int) byte {
	if l.pos+n >= len(l.src) {
		return 0
	}
	return l.src[l.pos+n]
}

func isHexDigit(c byte) bool { return ascii.IsDigit(c) || c|0x20 >= 'a' && c|0x20 <= 'f' }

// isRadix reports whether c names a base after a zero, as in 0x1f, 0o17 and 0b11.
func isRadix(c byte) bool { return c|0x20 == 'x' || c|0x20 == 'o' || c|0x20 == 'b' }

func isWordStart(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c == '_' || c >= utf8.RuneSelf
}

func isWordPart(c byte) bool { return isWordStart(c) || ascii.IsDigit(c) || c == '$' }
