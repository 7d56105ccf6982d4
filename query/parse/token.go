package parse

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// TokenKind is the lexical class of a Token.
type TokenKind uint8

// The kinds of tokens. The zero Token has the kind TokenEnd, which stands for the end of a text.
const (
	TokenEnd      TokenKind = iota
	TokenWord               // an identifier or keyword without quotes
	TokenQuoted             // "an identifier"
	TokenString             // 'text', E'text' or $$text$$
	TokenNumber             // a number without sign
	TokenParam              // $1
	TokenSymbol             // one character of punctuation, or // as a whole
	TokenUnclosed           // a string, quoted identifier or comment without an end; the last token
)

// Token is one lexical unit of an SQL text. Text is its spelling, which the SQL text has from byte
// Start to before byte End.
type Token struct {
	Kind       TokenKind
	Start, End int
	Text       string
}

// Name returns the identifier that t stands for: in lower case, or as it is if quoted. It returns
// "" if t is no identifier.
func (t Token) Name() string {
	switch t.Kind {
	case TokenWord:
		return strings.ToLower(t.Text)
	case TokenQuoted:
		return sqlquote.Unquote(t.Text)
	default:
		return ""
	}
}

// Is reports whether t is a keyword. word must be in lower case.
func (t Token) Is(word string) bool { return t.Kind == TokenWord && strings.EqualFold(t.Text, word) }

// IsSymbol reports whether t is the symbol s.
func (t Token) IsSymbol(s string) bool { return t.Kind == TokenSymbol && t.Text == s }

// isOperator reports whether t is one character of an operator.
func (t Token) isOperator() bool {
	return t.Kind == TokenSymbol && len(t.Text) == 1 && strings.Contains("+-*/<>=~!@#%^&|`", t.Text)
}

// moved returns t with its offsets increased by by.
func (t Token) moved(by int) Token {
	t.Start, t.End = t.Start+by, t.End+by
	return t
}

// nesting returns 1 for an opening bracket of any kind, -1 for a closing one, and 0 for other
// tokens.
func (t Token) nesting() int {
	switch {
	case t.IsSymbol("("), t.IsSymbol("["), t.IsSymbol("{"):
		return 1
	case t.IsSymbol(")"), t.IsSymbol("]"), t.IsSymbol("}"):
		return -1
	}
	return 0
}
