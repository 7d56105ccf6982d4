package jsonpath

import (
	"slices"
	"strings"
)

// String returns the canonical text of p.
func (p *Path) String() string {
	var b printer
	if p.strict {
		b.write("strict ")
	}
	b.enclosed(p.root, p.root.precedence() < tightest)
	return b.String()
}

// tightest is the precedence of the nodes that are no operators.
const tightest = 6

func (n *node) precedence() int {
	switch {
	case n.op == "starts with":
		return slices.IndexFunc(operators, func(level []string) bool { return slices.Contains(level, "==") })
	case len(n.args) == 1 && (n.op == "+" || n.op == "-"):
		return len(operators)
	}
	if i := slices.IndexFunc(operators, func(level []string) bool { return slices.Contains(level, n.op) }); i >= 0 {
		return i
	}
	return tightest
}

type printer struct{ strings.Builder }

// write prints strings as they are, and nodes without parentheses.
func (b *printer) write(parts ...any) {
	for _, part := range parts {
		switch part := part.(type) {
		case string:
			b.WriteString(part)
		case *node:
			b.node(part)
		}
	}
}

func (b *printer) enclosed(n *node, needed bool) {
	if needed {
		b.write("(", n, ")")
	} else {
		b.node(n)
	}
}

func (b *printer) operand(of *node, i int) {
	n := of.args[i]
	b.enclosed(n, n.precedence() <= of.precedence())
}

func (b *printer) node(n *node) {
	switch {
	case n.isAccessor():
		input := n.args[0]
		b.enclosed(input, input.precedence() < tightest || input.isPredicate() || input.op == literal && isNumber(input.text))
		b.accessor(n)
	case n.op == literal:
		b.write(n.text)
	case n.op == variable:
		b.write("$", quote(n.text))
	case n.op == "!":
		b.write("!(", n.args[0], ")")
	case n.op == "exists":
		b.write("exists (", n.args[0], ")")
	case n.op == "is unknown":
		b.write("(", n.args[0], ") is unknown")
	case n.op == span && len(n.args) == 1:
		b.node(n.args[0])
	case n.op == span:
		b.write(n.args[0], " to ", n.args[1])
	case n.op == "like_regex":
		b.enclosed(n.args[0], n.args[0].precedence() < tightest)
		b.write(" like_regex ", n.args[1])
		if n.text != "" {
			b.write(" flag ", quote(n.text))
		}
	case len(n.args) == 2:
		b.operand(n, 0)
		b.write(" ", n.op, " ")
		b.operand(n, 1)
	case len(n.args) == 1:
		b.write(n.op)
		b.operand(n, 0)
	default:
		b.write(n.op)
	}
}

func (b *printer) accessor(n *node) {
	list := func(open, end string) {
		b.write(open)
		for i, arg := range n.args[1:] {
			b.write(","[:min(i, 1)], arg)
		}
		b.write(end)
	}
	switch n.op {
	case key:
		b.write(".", quote(n.text))
	case anyKey:
		b.write(".*")
	case anyIndex:
		b.write("[*]")
	case indexes:
		list("[", "]")
	case filter:
		list("?(", ")")
	case method:
		list("."+n.text+"(", ")")
	case levels:
		switch first, last := n.args[1], n.args[2]; {
		case first.text == last.text:
			b.write(".**{", first, "}")
		case first.text == "0" && last.op == "last":
			b.write(".**")
		default:
			b.write(".**{", first, " to ", last, "}")
		}
	}
}
