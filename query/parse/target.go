package parse

import "slices"

// WriteTarget returns the first word of an INSERT, UPDATE or DELETE in lower case, and the relation that it
// writes. The word is empty for other statements.
func (p Piece) WriteTarget() (verb string, name TableName) {
	isVerb := func(t Token) bool { return t.Is("insert") || t.Is("update") || t.Is("delete") }
	ts := p.tokens
	if ts.peek().Is("with") {
		outer := ts.outside()
		if i := slices.IndexFunc(outer, func(i int) bool { return i > 0 && ts[i-1].IsSymbol(")") && isVerb(ts[i]) }); i >= 0 {
			ts = ts[outer[i]:]
		}
	}
	first := ts.next()
	if !isVerb(first) {
		return "", name
	}
	ts.skip("into", "from", "only")
	parts := ts.qualifiedName()
	if len(parts) > 0 {
		name.Name = parts[len(parts)-1].Name()
	}
	if len(parts) > 2 {
		name.Namespace = parts[len(parts)-3].Name()
	}
	return first.Name(), name
}

// CallsFunction reports whether the statement has a name before a parenthesis.
func (p Piece) CallsFunction(name string) bool { return p.tokens.callOf([]string{name}) >= 0 }
