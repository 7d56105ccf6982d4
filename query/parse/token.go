package parse

import (
	"bytes"
	"slices"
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

// tokens are the tokens of a statement or of a part of it, in order. Grammars take them from the
// front.
type tokens []Token

// scan returns the tokens of a text.
func scan(text string) tokens { return slices.Collect(Tokens(text)) }

// part returns the part of the text from the first token to the last one.
func (ts tokens) part() Part {
	if len(ts) == 0 {
		return Part{}
	}
	return Part{Start: ts[0].Start, End: ts[len(ts)-1].End}
}

// moved returns a copy of the tokens with their offsets increased by by.
func (ts tokens) moved(by int) tokens {
	out := slices.Clone(ts)
	for i, t := range out {
		out[i] = t.moved(by)
	}
	return out
}

// peek returns the first token, or the zero Token if there is none.
func (ts tokens) peek() Token {
	if len(ts) == 0 {
		return Token{}
	}
	return ts[0]
}

// next takes the first token. It returns the zero Token if there is none.
func (ts *tokens) next() Token {
	t := ts.peek()
	*ts = (*ts)[min(1, len(*ts)):]
	return t
}

// until takes the tokens before the next of the words outside of brackets. If there is none, it
// takes all, or those before the bracket that closes the current ones.
func (ts *tokens) until(words ...string) tokens {
	all, depth := *ts, 0
	for i, t := range all {
		depth += t.nesting()
		if depth < 0 || depth == 0 && slices.ContainsFunc(words, t.Is) {
			*ts = all[i:]
			return all[:i]
		}
	}
	*ts = nil
	return all
}

// closing takes the tokens up to the parenthesis that closes the last one taken, and returns that.
// If it is not closed, closing takes all tokens and returns the zero Token.
func (ts *tokens) closing() Token {
	for depth := 1; len(*ts) > 0; {
		t := ts.next()
		switch {
		case t.IsSymbol("("):
			depth++
		case t.IsSymbol(")"):
			if depth--; depth == 0 {
				return t
			}
		}
	}
	return Token{}
}

// clauses cuts a statement at its keywords, which must follow each other in the given order,
// outside of parentheses. The result maps each keyword to the tokens after it, and "" to those
// before the first one.
func (ts tokens) clauses(words ...string) map[string]tokens {
	parts := map[string]tokens{}
	depth, word, begin := 0, "", 0
	var last Token
	for i, t := range ts {
		depth += t.nesting()
		// A CTE may have the name of a keyword.
		first := word != "" || last.Kind == TokenEnd || last.IsSymbol(")")
		if w := slices.IndexFunc(words, t.Is); depth == 0 && w >= 0 && first && !last.Is("distinct") {
			parts[word] = ts[begin:i]
			word, words, begin = words[w], words[w+1:], i+1
		}
		last = t
	}
	parts[word] = ts[begin:]
	return parts
}

// list cuts the tokens at the commas outside of brackets.
func (ts tokens) list() []tokens {
	var items []tokens
	depth, begin := 0, 0
	for i, t := range ts {
		depth += t.nesting()
		if depth == 0 && t.IsSymbol(",") {
			items = append(items, ts[begin:i])
			begin = i + 1
		}
	}
	return append(items, ts[begin:])
}

// assigned returns what follows the = in an item of SET.
func (ts tokens) assigned() tokens {
	depth := 0
	for i, t := range ts {
		depth += t.nesting()
		if depth == 0 && t.IsSymbol("=") {
			return ts[i+1:]
		}
	}
	return nil
}

// inner returns the tokens between the first parenthesis and the last token, which closes it.
func (ts tokens) inner() tokens {
	open := slices.IndexFunc(ts, func(t Token) bool { return t.IsSymbol("(") })
	if open < 0 || open == len(ts)-1 {
		return nil
	}
	return ts[open+1 : len(ts)-1]
}

// operator returns the operator with which ts begins, or "" if there is none. Each of its
// characters is a token. As in PostgreSQL, the sign in a<-1 is no part of it.
func (ts tokens) operator() string {
	var op []byte
	for i, t := range ts {
		if !t.isOperator() || i > 0 && ts[i-1].End < t.Start {
			break
		}
		op = append(op, t.Text[0])
	}
	if bytes.ContainsAny(op, "~!@#%^&|`") {
		return string(op)
	}
	return string(bytes.TrimRight(op, "+-"))
}
