package textsearch

import (
	"strings"
	"unicode/utf8"
)

const operatorCharacters = "!&|()<"

// queryParser reads a query in the syntax of tsquery, or in that of a search engine.
type queryParser struct {
	input
	config *Config // nil: the terms are lexemes
	meter  Meter
	web    bool
	nodes  int
}

// padded is a part of a query from which stop words were removed. A surrounding phrase must skip the
// positions that they had before and after the rest. If nothing is left, both count all of them.
type padded struct {
	*Query
	before, after int
}

// ParseQuery reads the text format of a tsquery.
func ParseQuery(text string) (*Query, error) { return new(queryParser).parse(text) }

// Query is ParseQuery for terms that have yet to be normalized.
func (c *Config) Query(m Meter, text string) (*Query, error) {
	return (&queryParser{config: c, meter: m}).parse(text)
}

// WebQuery reads words, "quoted phrases", the word "or" and a minus sign for negation.
func (c *Config) WebQuery(m Meter, text string) (*Query, error) {
	return (&queryParser{config: c, meter: m, web: true}).parse(text)
}

// PlainQuery requires all words of a text.
func (c *Config) PlainQuery(m Meter, text string) (*Query, error) {
	p := queryParser{config: c, meter: m}
	q := p.words(Query{Lexeme: text}, And)
	return q, p.err
}

// PhraseQuery requires the words of a text in their order.
func (c *Config) PhraseQuery(m Meter, text string) (*Query, error) {
	p := queryParser{config: c, meter: m}
	q := p.words(Query{Lexeme: text}, Phrase)
	return q, p.err
}

func (p *queryParser) parse(text string) (*Query, error) {
	p.input = input{whole: text, rest: text, typeName: "tsquery"}
	if !p.skipSpace() {
		return nil, nil
	}
	q := p.expression(Or)
	if p.rest != "" {
		p.fail("syntax error")
	}
	return q.Query, p.err
}

func (p *queryParser) count() {
	p.nodes++
	if p.nodes == maxNodes {
		p.abort(invalid("54000", "tsquery is too large"))
	}
}

// expression reads operands that are joined by op, or by operators with a higher precedence.
func (p *queryParser) expression(op Operator) padded {
	if op == Not {
		return p.operand()
	}
	left := p.expression(op + 1)
	for distance, ok := p.operator(op); ok; distance, ok = p.operator(op) {
		right := p.expression(op + 1)
		if op == Phrase {
			left = left.followedBy(right, distance)
		} else {
			left = left.joined(op, right)
		}
	}
	return left
}

func (l padded) followedBy(r padded, distance int) padded {
	gap := min(l.after+distance+r.before, maxDistance)
	out := padded{Join(l.Query, Phrase, gap, r.Query), l.before, r.after}
	if l.Query == nil {
		out.before = gap
	}
	if r.Query == nil {
		out.after = gap
	}
	return out
}

func (l padded) joined(op Operator, r padded) padded {
	switch {
	case l == r, l.Query != nil && r.Query == nil:
		return l
	case l.Query == nil && r.Query != nil:
		return r
	}
	return padded{Query: Join(l.Query, op, 0, r.Query)}
}

// operator reads op if that comes next.
func (p *queryParser) operator(op Operator) (distance int, ok bool) {
	if p.web {
		return 0, p.webOperator(op)
	}
	if !p.skipSpace() || !p.take("|&<"[op:op+1]) {
		return 0, false
	}
	if op != Phrase || p.take("->") {
		return 1, true
	}
	distance = p.number()
	if err := CheckDistance(max(distance, 0)); err != nil {
		p.abort(err)
	} else if distance < 0 || !p.take(">") {
		p.fail("syntax error")
	}
	return distance, true
}

func (p *queryParser) operand() (q padded) {
	p.count()
	switch {
	case p.web:
		q.Query = p.webOperand()
	case !p.skipSpace():
		p.fail("no operand")
	case p.take("!"):
		q = p.operand()
		q.Query = q.Negated()
	case p.take("("):
		q = p.expression(Or)
		if !p.take(")") {
			p.fail("syntax error")
		}
	case p.take(":"):
		p.fail("syntax error")
	default:
		q.Query = p.term()
	}
	return q
}

func (p *queryParser) term() *Query {
	term := Query{Op: Term, Lexeme: p.lexeme(operatorCharacters)}
	if p.take(":") {
		for _, c := range []byte(p.takeBytes(len(p.rest) - len(strings.TrimLeft(p.rest, "*abcdABCD")))) {
			if w, ok := WeightOf(c); ok {
				term.weights |= 1 << w
			} else {
				term.Prefix = true
			}
		}
	}
	if p.config != nil {
		return p.words(term, Phrase)
	}
	p.checkLength(term.Lexeme)
	return &term
}

// words returns a copy of term for each lexeme in its text.
func (p *queryParser) words(term Query, op Operator) (q *Query) {
	distance := 0
	for lexeme := range p.config.lexemes(term.Lexeme, p.meter) {
		distance++
		if lexeme != "" && p.err == nil {
			p.count()
			p.checkLength(lexeme)
			term.Op, term.Lexeme = Term, lexeme
			q, distance = Join(q, op, min(distance, maxDistance), new(term)), 0
		}
	}
	return q
}

// skipOperators skips what a web query ignores, and reports whether anything follows.
func (p *queryParser) skipOperators() bool {
	p.rest = strings.TrimLeftFunc(p.rest, func(r rune) bool { return isSpace(r) || isOneOf(r, operatorCharacters) })
	return p.rest != ""
}

func (p *queryParser) webOperator(op Operator) bool {
	if op == Phrase || !p.skipOperators() || beginsWithOr(p.rest) != (op == Or) {
		return false
	}
	if op == Or {
		p.takeBytes(len("or"))
	}
	return true
}

// beginsWithOr reports whether a text begins with the word "or", and does not end with it.
func beginsWithOr(text string) bool {
	if len(text) < 2 || !strings.EqualFold(text[:2], "or") {
		return false
	}
	r, size := utf8.DecodeRuneInString(text[2:])
	return !isOneOf(r, "-_") && !IsAlphanumeric(r) && strings.TrimLeftFunc(text[2+size:], isSpace) != ""
}

func (p *queryParser) webOperand() *Query {
	var text string
	switch {
	case !p.skipOperators():
	case p.take("-"):
		return p.operand().Negated()
	case p.take(`"`):
		text, p.rest, _ = strings.Cut(p.rest, `"`)
	default:
		text = p.character() + p.until(operatorCharacters+`":`)
	}
	return p.words(Query{Lexeme: text}, Phrase)
}
