package syntax

import (
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// Scope is the list of the visible names, innermost first. nil is the empty list.
type Scope struct {
	outer    *Scope
	name     string
	label    string // of the block that has the name
	variable *Variable
}

// Find returns the variable with which a dotted name begins, or nil, and the fields that follow it.
func (s *Scope) Find(path []string) (v *Variable, fields []string) {
	for ; s != nil; s = s.outer {
		switch {
		case s.name == path[0] && (len(path) == 1 || s.variable.Type.IsRow()):
			return s.variable, path[1:]
		case len(path) > 1 && s.label == path[0] && s.name == path[1] && (len(path) == 2 || s.variable.Type.IsRow()):
			return s.variable, path[2:]
		}
	}
	return nil, nil
}

func (s *Scope) with(label, name string, v *Variable) *Scope { return &Scope{s, name, label, v} }

// statement returns a statement that sees the names of s.
func (s *Scope) statement(text string) *SQL { return &SQL{Text: restoreAsOf(text), Scope: s} }

// expression is statement for an expression. It returns nil if text is empty.
func (s *Scope) expression(text string) *SQL {
	if text = strings.TrimSpace(text); text == "" {
		return nil
	}
	q := s.statement("SELECT " + text)
	if path, next := pathAt(text, 0); next.Kind == parse.TokenEnd && !isValueWord(text) {
		q.Path = path
	}
	return q
}

// isValueWord reports whether a word has its meaning in SQL even if a variable has that name.
func isValueWord(word string) bool {
	word = strings.ToLower(word)
	return word == "user" || word == "session_user" || word == "true" || word == "false" || word == "null" ||
		strings.HasPrefix(word, "current_") || strings.HasPrefix(word, "localtime")
}

// nameOf returns the identifier or parameter that t stands for, or "".
func nameOf(t parse.Token) string {
	const longest = 63
	name := t.Name()
	if t.Kind == parse.TokenWord || t.Kind == parse.TokenParam {
		name = parse.LowerASCII(t.Text)
	}
	return strings.ToValidUTF8(name[:min(len(name), longest)], "")
}

// pathAt returns the dotted name at a byte of text, which may be empty, and the token after it.
func pathAt(text string, at int) (path []string, next parse.Token) {
	for next = parse.TokenAt(text, at); nameOf(next) != ""; next = parse.TokenAt(text, next.End) {
		path, next = append(path, nameOf(next)), parse.TokenAt(text, next.End)
		if !next.IsSymbol(".") {
			break
		}
	}
	return path, next
}

// find returns the first token from a byte on that passes a test outside of parentheses and brackets.
func find(text string, at int, test func(parse.Token) bool) parse.Token {
	depth := 0
	for t := range parse.TokensFrom(text, at) {
		switch {
		case depth == 0 && test(t):
			return t
		case t.IsSymbol("("), t.IsSymbol("["):
			depth++
		case t.IsSymbol(")"), t.IsSymbol("]"):
			depth--
		}
	}
	panic(unexpected(parse.Token{}))
}

// symbols returns a test for any of some characters.
func symbols(all string) func(parse.Token) bool {
	return func(t parse.Token) bool { return t.Kind == parse.TokenSymbol && strings.Contains(all, t.Text) }
}
