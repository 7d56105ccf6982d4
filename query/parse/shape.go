package parse

import (
	"math/bits"
	"slices"
	"strconv"
	"strings"
)

// MaxShapeBytes is the length after which the result of Piece.Shape is truncated.
const MaxShapeBytes = 4096

// Shape returns the statement without values and comments. Parameters replace its literals, and a list
// of values or rows is reduced to its first item.
func (p Piece) Shape() string {
	ts := p.tokens
	if len(p.passes) > 0 {
		ts = scan(p.Original())
	}
	var b strings.Builder
	b.Grow(min(len(p.text), MaxShapeBytes) + 8)
	for s, param := (shaper{tokens: ts}), p.params; s.at < len(ts) && b.Len() <= MaxShapeBytes; {
		t, spaced := &ts[s.at], s.at > 0 && ts[s.at-1].End < ts[s.at].Start
		part := s.next()
		if spaced || part == shapeMore || part == shapeCut {
			b.WriteByte(' ')
		}
		switch {
		case part == shapeCut:
			b.WriteString("...")
		case part == shapeMore:
			b.WriteString("/*, ... */")
		case part == shapeValue && t.Kind != TokenParam:
			param++
			b.WriteString("$" + strconv.Itoa(param))
		default:
			b.WriteString(t.Text)
		}
	}
	if b.Len() > MaxShapeBytes {
		return strings.ToValidUTF8(b.String()[:MaxShapeBytes], "") + " ..."
	}
	return b.String()
}

// ShapeID returns a hash of the shape that ignores white space, the case of words and the numbers of
// parameters. It is the same on all nodes, and does not allocate.
func (p *Piece) ShapeID() uint64 {
	if p.shapeID != 0 {
		return p.shapeID
	}
	const multiplier = 0x9e3779b97f4a7c15
	var h uint64
	for s := (shaper{tokens: p.tokens}); s.at < len(s.tokens); {
		t := &s.tokens[s.at]
		part := s.next()
		sum := uint64(part) + 1
		if part == shapeToken {
			var lower byte
			if t.Kind == TokenWord {
				lower = 'a' - 'A'
			}
			for i := range len(t.Text) {
				sum = sum*257 + uint64(t.Text[i]|lower)
			}
		}
		h = bits.RotateLeft64((h^sum)*multiplier, 29)
	}
	return h
}

// KeepShapeID stores the result of ShapeID, for a statement that runs many times.
func (p *Piece) KeepShapeID() { p.shapeID = p.ShapeID() }

// Original returns the statement as it was sent.
func (p Piece) Original() string {
	if len(p.passes) > 0 {
		return p.passes[0].before
	}
	return p.text
}

type shapePart uint8

const (
	shapeToken shapePart = iota
	shapeValue           // a literal or parameter
	shapeMore            // the items of a list after the first
	shapeCut             // the rest of the statement
)

// shaper divides the tokens of a statement into the parts of its shape.
type shaper struct {
	tokens    tokens
	at, depth int
	rows      int // 1 + the depth of the VALUES whose first row is open, or 0
	// These are the indexes of the tokens at which such a part can begin, or 0.
	moreValues, moreRows, ordinal, cut int
}

// next consumes one part.
func (s *shaper) next() shapePart {
	i := s.at
	switch {
	case i == 0:
	case i == s.cut:
		s.at = len(s.tokens)
		return shapeCut
	case i == s.moreValues && s.skipItems(s.valueEnd), i == s.moreRows && s.skipItems(s.rowEnd):
		return shapeMore
	case i == s.ordinal && s.tokens[i].Kind == TokenNumber && len(s.tokens[i].Text) <= 2:
		s.at++
		if s.isWord(i+1, "asc") || s.isWord(i+1, "desc") {
			i++
		}
		if s.symbol(i+1) == ',' {
			s.ordinal = i + 2
		}
		return shapeToken
	}
	if end := s.valueEnd(i); end > i {
		s.at = end
		if open := s.symbol(i - 1); open == '[' || open == '(' && s.isWord(i-2, "in") {
			s.moreValues = end
		}
		return shapeValue
	}
	s.at++
	s.note(i)
	return shapeToken
}

// note records how a token affects those that follow it.
func (s *shaper) note(i int) {
	switch c := s.symbol(i); {
	case c == '(':
		s.depth++
	case c == ')':
		if s.depth == s.rows && s.rows > 0 {
			s.moreRows, s.rows = i+1, 0
		}
		s.depth--
	case c == '=', s.isWord(i, "to"):
		if s.isWord(0, "set") { // the value needs no quotes
			s.cut = i + 1
		}
	case c != 0:
	case s.isWord(i, "values") && s.symbol(i+1) == '(' && s.rows == 0:
		s.rows = s.depth + 1
	case s.isWord(i, "by") && (s.isWord(i-1, "order") || s.isWord(i-1, "group")):
		s.ordinal = i + 1
	case i <= 2 && s.isWord(i, "savepoint") && !s.isWord(0, "select"): // drivers generate unique names
		s.cut = i + 1
	case s.isWord(i, "create"), s.isWord(i, "alter"): // a secret may be quoted incorrectly
		if slices.ContainsFunc(append([]string{"user", "role", "storage"}, ConnectorNouns...), func(w string) bool { return s.isWord(i+1, w) }) {
			s.cut = i + 2
		}
	}
}

// skipItems consumes items that each follow a comma, and reports whether there were any.
func (s *shaper) skipItems(endOf func(int) int) bool {
	from := s.at
	for s.symbol(s.at) == ',' {
		end := endOf(s.at + 1)
		if end == s.at+1 {
			break
		}
		s.at = end
	}
	return s.at > from
}

// valueEnd returns the index after the literal or parameter that begins at i, or i if there is none.
func (s *shaper) valueEnd(i int) int {
	switch s.kind(i) {
	case TokenString, TokenNumber, TokenParam:
		return i + 1
	case TokenWord:
		if (s.isWord(i, "true") || s.isWord(i, "false")) && !s.isWord(i-1, "is") && !s.isWord(i-2, "is") {
			return i + 1
		}
	default:
		if s.symbol(i) == '-' && s.kind(i+1) == TokenNumber && strings.IndexByte("([,=<>", s.symbol(i-1)) >= 0 {
			return i + 2
		}
	}
	return i
}

// rowEnd is like valueEnd for a list in parentheses.
func (s *shaper) rowEnd(i int) int {
	if s.symbol(i) != '(' {
		return i
	}
	for depth := 0; i < len(s.tokens); i++ {
		switch s.symbol(i) {
		case '(':
			depth++
		case ')':
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
	return i
}

func (s *shaper) kind(i int) TokenKind {
	if uint(i) >= uint(len(s.tokens)) {
		return TokenEnd
	}
	return s.tokens[i].Kind
}

// symbol returns the first byte of the symbol at i, or 0 if there is none.
func (s *shaper) symbol(i int) byte {
	if s.kind(i) != TokenSymbol {
		return 0
	}
	return s.tokens[i].Text[0]
}

func (s *shaper) isWord(i int, word string) bool {
	if uint(i) >= uint(len(s.tokens)) || len(s.tokens[i].Text) != len(word) {
		return false
	}
	for n := range len(word) {
		if s.tokens[i].Text[n]|('a'-'A') != word[n] {
			return false
		}
	}
	return true
}
