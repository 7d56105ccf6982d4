package sqltree

import (
	"regexp"
	"strings"
	"sync"
	"unicode"
)

// Fill returns the expression of a template, in which $1 stands for the first argument and $* for all.
// An omitted argument is NULL.
func Fill(template string, args ...*Node) *Node {
	return Template(template).Rewrite(func(n *Node) *Node { return n.Filled(args) })
}

// Filled returns the replacement for one node of a template, as Fill does.
func (n *Node) Filled(args []*Node) *Node {
	switch {
	case !n.Is(Hole):
		return n
	case n.Text == "*":
		return splice.With("", args...)
	case int(n.Text[0]-'1') < len(args):
		return args[n.Text[0]-'1']
	}
	return Null
}

var templates sync.Map // of *Node, by text

// Template returns the tree of an expression in which $ and a character is a Hole, and name$(...$) is an
// Aggregate. Each text is parsed once and kept, so it must not contain anything that a client chooses.
// Template panics unless the text is spelled as String would print it.
func Template(text string) *Node {
	if n, ok := templates.Load(text); ok {
		return n.(*Node)
	}
	p := templateParser(templateToken.FindAllString(text, -1))
	n := p.expression(0)
	if n.String() != strings.NewReplacer("$(", "(", "$)", ")").Replace(text) {
		panic("invalid template: " + text)
	}
	templates.Store(text, n)
	return n
}

var templateToken = regexp.MustCompile(`'[^']*'|\$.|IS (NOT )?\w+|NOT I?LIKE|-\d+|\w+(\[\])*|[<>=|]+|\S`)

var precedence = map[string]int{
	"OR": 1, "AND": 2, "IS NULL": 3, "IS NOT NULL": 3, "IS NOT TRUE": 3, "=": 4, "<>": 4, "<": 4, "<=": 4, ">": 4, ">=": 4,
	"IN": 5, "LIKE": 5, "ILIKE": 5, "NOT LIKE": 5, "NOT ILIKE": 5, "ESCAPE": 6, "||": 7, "&": 7, "|": 7, "+": 8, "-": 8, "*": 9, "/": 9,
}

// templateParser holds the remaining tokens. It need not check them, because Template prints the result.
type templateParser []string

func (p *templateParser) next() string {
	t := (*p)[0]
	*p = (*p)[1:]
	return t
}

func (p *templateParser) at(token string) bool { return len(*p) > 0 && (*p)[0] == token }

func (p *templateParser) accept(token string) bool { return p.at(token) && p.next() == token }

// expression reads the operators whose precedence is above a level.
func (p *templateParser) expression(above int) *Node {
	n := p.operand()
	for len(*p) > 0 && precedence[(*p)[0]] > above {
		switch op := p.next(); {
		case strings.HasPrefix(op, "IS "):
			n = Postfix.With(op, n)
		case op == "ESCAPE":
			n = Escape.Of(n, p.operand())
		default:
			n = Infix.With(op, n, p.expression(precedence[op]))
		}
	}
	return n
}

func (p *templateParser) list(end string) (all []*Node) {
	for !p.accept(end) {
		all = append(all, p.expression(0))
		p.accept(",")
	}
	return all
}

// after reads the expression after a keyword, or returns nil if that does not follow.
func (p *templateParser) after(keyword string) *Node {
	if !p.accept(keyword) {
		return nil
	}
	return p.expression(0)
}

func (p *templateParser) operand() *Node {
	switch t := p.next(); {
	case t == "(":
		return Group.Of(p.list(")")...)
	case t == "NOT", t == "-", t == "~":
		return Prefix.With(t, p.expression(map[string]int{"NOT": precedence["AND"], "~": precedence["|"], "-": precedence["*"]}[t]))
	case t == "CASE":
		return p.caseExpression()
	case t == "CAST":
		x, to := p.after("("), p.after("AS")
		p.accept(")")
		return Cast.With(to.Text, x)
	case t[0] == '$':
		return Hole.With(t[1:])
	case t[0] == '\'':
		return String.With(t[1 : len(t)-1])
	case t == "NULL", t == "true", t == "false", t[0] == '-', unicode.IsDigit(rune(t[0])):
		return Constant.With(t)
	case p.accept("["):
		return Array.With("", p.list("]")...)
	case p.accept("("):
		return Call.With(t, p.list(")")...)
	case p.accept("$("):
		return Aggregate.With(t, List.With("", p.list("$)")...))
	default:
		return Word.With(t)
	}
}

func (p *templateParser) caseExpression() *Node {
	var parts []*Node
	for !p.accept("END") {
		switch {
		case p.at("WHEN"):
			parts = append(parts, When.Of(p.after("WHEN"), p.after("THEN")))
		case p.at("ELSE"):
			parts = append(parts, Else.Of(p.after("ELSE")))
		default:
			parts = append(parts, p.expression(0))
		}
	}
	return Case.Of(parts...)
}
