package textsearch

import (
	"cmp"
	"strconv"
	"strings"
)

// Operator is the kind of a node of a Query.
type Operator uint8

// The operators, by ascending precedence.
const (
	Or Operator = iota
	And
	Phrase
	Not
	Term
)

// Query is a tsquery, or a node of one. The empty query is nil, and matches nothing.
type Query struct {
	Op          Operator
	Left, Right *Query // Not has only Right
	Distance    int    // of a Phrase

	Lexeme  string
	Prefix  bool
	weights uint8 // one bit for each Weight that the term accepts; 0 accepts all
}

// The limits of a Query.
const (
	maxDistance = 1 << 14
	maxNodes    = 1 << 15
)

func (q *Query) names(lexeme string) bool {
	return lexeme == q.Lexeme || q.Prefix && strings.HasPrefix(lexeme, q.Lexeme)
}

func (q *Query) accepts(w Weight) bool { return q.weights == 0 || q.weights&(1<<w) != 0 }

// CheckDistance returns an error unless a phrase can have the distance n.
func CheckDistance(n int) error {
	if n < 0 || n > maxDistance {
		return invalid("22023", "distance in phrase operator must be an integer value between zero and %d inclusive", maxDistance)
	}
	return nil
}

// Join combines two queries, which may be empty. Only a Phrase has a distance.
func Join(left *Query, op Operator, distance int, right *Query) *Query {
	if left == nil || right == nil {
		return cmp.Or(left, right)
	}
	return &Query{Op: op, Left: left, Right: right, Distance: distance}
}

// Negated returns the negation of q. That of the empty query is empty.
func (q *Query) Negated() *Query {
	if q == nil {
		return nil
	}
	return &Query{Op: Not, Right: q}
}

// walk visits each node before its operands, and the right operand before the left one.
func (q *Query) walk(visit func(*Query)) {
	for ; q != nil; q = q.Left {
		visit(q)
		q.Right.walk(visit)
	}
}

// Nodes counts the terms and operators of q.
func (q *Query) Nodes() (n int) {
	q.walk(func(*Query) { n++ })
	return n
}

// Terms returns the terms of q from right to left.
func (q *Query) Terms() (all []*Query) {
	q.walk(func(n *Query) {
		if n.Op == Term {
			all = append(all, n)
		}
	})
	return all
}

// Positive returns q without its negations, or nil if q can match a vector that has none of its
// lexemes. With phrases read as conjunctions, the result holds for each vector that matches q.
func (q *Query) Positive() *Query {
	switch {
	case q == nil || q.Op == Not:
		return nil
	case q.Op == Term:
		return q
	}
	left, right := q.Left.Positive(), q.Right.Positive()
	if q.Op == Or && (left == nil || right == nil) {
		return nil
	}
	return Join(left, q.Op, q.Distance, right)
}

// String returns the text format of q.
func (q *Query) String() string { return string(q.appendText(nil, Or)) }

// appendText adds parentheses unless q has at least the given precedence.
func (q *Query) appendText(out []byte, least Operator) []byte {
	switch {
	case q == nil:
		return out
	case q.Op < least:
		return append(q.appendText(append(out, "( "...), Or), " )"...)
	case q.Op == Term:
		return q.appendTerm(out)
	case q.Op == Not:
		return q.Right.appendText(append(out, '!'), Not)
	}
	out = q.Left.appendText(out, q.Op)
	if q.Op != Phrase {
		return q.Right.appendText(append(out, ' ', "|&"[q.Op], ' '), q.Op)
	}
	distance := "-"
	if q.Distance != 1 {
		distance = strconv.Itoa(q.Distance)
	}
	return q.Right.appendText(append(out, " <"+distance+"> "...), Not)
}

func (q *Query) appendTerm(out []byte) []byte {
	out = appendQuoted(out, q.Lexeme)
	if q.Prefix {
		out = append(out, ":*"...)
	} else if q.weights != 0 {
		out = append(out, ':')
	}
	for w := len(weightLabels) - 1; w >= 0; w-- {
		if q.weights&(1<<w) != 0 {
			out = append(out, weightLabels[w])
		}
	}
	return out
}
