package parse

import (
	"slices"
	"strings"
)

// NormalForm is the normal form of a query. Queries that differ only in literals, white space,
// comments and the case of words have the same Key, so they can share a plan. Bounds serves to find
// the places of the plan in the text of another such query. The SQL engine always gets the original
// text and checks it again.
type NormalForm struct {
	Key    string
	Bounds []int // byte offsets at which each token of the text begins and ends, in turn
}

// Normalize returns the normal form of a query. ok is false if the statement is no query, and for
// the few texts that cannot be told apart by their tokens.
//
// Texts that DuckDB would read as another date than the author meant stay in the key, because it is
// the planner that refuses them.
//
// A number in ORDER BY or GROUP BY stands for a column, so it stays in the key. A number after
// LIMIT is a literal.
func (p Piece) Normalize() (n NormalForm, ok bool) {
	if p.normal != nil {
		return *p.normal, p.normal.Key != ""
	}
	b := normalizer{NormalForm: NormalForm{Bounds: make([]int, 0, 2*len(p.tokens))}}
	b.key.Grow(len(p.text) + 16)
	for _, t := range p.tokens {
		if b.last.Kind == TokenEnd && !t.IsSymbol("(") && (!slices.Contains(queryWords(), t.Name()) || t.Is("with") && writes(p.tokens, "insert", "update", "delete")) {
			return NormalForm{}, false
		}
		if t.Kind == TokenString && b.last.Kind == TokenString {
			return NormalForm{}, false // white space decides whether they are one string or two
		}
		b.add(t)
	}
	b.Key = b.key.String()
	return b.NormalForm, b.last.Kind != TokenEnd
}

// WithNormalForm returns p with the result of Normalize, for a statement that runs many times.
func (p Piece) WithNormalForm() Piece {
	n, _ := p.Normalize()
	p.normal = &n
	return p
}

// HasLiterals reports whether there are texts or numbers in the statement.
func (p Piece) HasLiterals() bool {
	return slices.ContainsFunc(p.tokens, func(t Token) bool { return t.Kind == TokenString || t.Kind == TokenNumber })
}

type normalizer struct {
	NormalForm
	key   strings.Builder
	last  Token
	depth int
	list  int // 1 + the depth of the ORDER BY or GROUP BY list that is open; 0: none
}

func (b *normalizer) add(t Token) {
	if b.last.Kind != TokenEnd && !b.joinsLast(t) {
		b.key.WriteByte(' ')
	}
	b.Bounds = append(b.Bounds, t.Start, t.End)
	switch t.Kind {
	case TokenWord:
		b.word(LowerASCII(t.Text))
	case TokenString:
		b.key.WriteString(placeholderOf(t))
	case TokenNumber:
		b.number(t)
	default:
		b.symbol(t)
	}
	b.last = t
}

func (b *normalizer) word(w string) {
	switch w {
	case "by":
		b.list = b.depth + 1
	case "having", "qualify", "window", "order", "limit", "offset", "fetch", "union", "intersect", "except", "rows", "range", "groups":
		if b.list == b.depth+1 {
			b.list = 0
		}
	}
	b.key.WriteString(w)
}

func (b *normalizer) symbol(t Token) {
	switch t.Text {
	case "(":
		b.depth++
	case ")":
		b.depth--
		if b.list > b.depth+1 {
			b.list = 0
		}
	case "?": // a parameter, not the placeholder of a number
		b.key.WriteByte('?')
	}
	b.key.WriteString(t.Text)
}

func (b *normalizer) number(t Token) {
	if b.list == b.depth+1 && (b.last.Is("by") || b.last.IsSymbol(",")) {
		b.key.WriteString(t.Text)
		return
	}
	if strings.ContainsAny(t.Text, ".eE") {
		b.key.WriteString("?.?")
		return
	}
	b.key.WriteString("?")
}

// placeholderOf returns the placeholder of a string. Each kind of string has its own, because their
// escapes differ.
func placeholderOf(t Token) string {
	if t.Text[0] == '$' {
		return "$?$"
	}
	return "'?'"
}

// operators are the characters that operators consist of.
const operators = "+-*/<>=~!@#%^&|`?:"

// joinsLast reports whether t follows the last token without white space and would mean something
// else with it, as in <> or x'61'. A sign after a plain operator such as = never does.
func (b *normalizer) joinsLast(t Token) bool {
	if b.last.End != t.Start {
		return false
	}
	before, after := b.last.Text[len(b.last.Text)-1], t.Text[0]
	switch {
	case b.last.Kind == TokenWord || b.last.Kind == TokenNumber:
		return t.Kind == TokenString || t.Kind == TokenWord || t.Kind == TokenNumber || t.IsSymbol("&")
	case t.Kind == TokenQuoted:
		return b.last.IsSymbol("&")
	case strings.IndexByte(operators, before) < 0 || strings.IndexByte(operators, after) < 0:
		return false
	default:
		return after != '-' && after != '+' || strings.IndexByte("+-*/<>=", before) < 0
	}
}

// Query returns a query as a parsed statement without analyzing its structure.
func (p Piece) Query() Parsed {
	return Parsed{Statement: Select{Text: p.text}, Text: p.text, Offset: p.offset, Params: p.params}
}
