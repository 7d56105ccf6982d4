package parse

import (
	"bytes"
	"slices"
)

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
