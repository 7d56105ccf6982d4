package sqltree

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
)

func (c *converter) scalars(list []*Node) []expr.Node {
	all := make([]expr.Node, len(list))
	for i, n := range list {
		all[i] = c.scalar(n)
	}
	return all
}

// scalar converts an optional expression.
func (c *converter) scalar(n *Node) expr.Node {
	if n = n.ungrouped(); n == nil {
		return nil
	}
	if n.IsVariable() {
		return expr.Variable(n.Text)
	}
	switch n.Kind {
	case Constant, String:
		return c.constant(n)
	case Param:
		return expr.Param{Number: n.ParamNumber()}
	case Path, Name:
		return c.column(n)
	case Prefix, Postfix:
		if number := n.signed(); number.Is(Constant) {
			return c.constant(number)
		}
		return expr.Unary{Op: n.Text, X: c.scalar(n.Args[0])}
	case Infix:
		return c.infix(n)
	case Escape:
		return c.call("like_escape", n.Args)
	case Cast:
		return c.cast(n)
	case Array:
		return expr.Array{Elems: c.scalars(n.Args)}
	case Case:
		return c.choice(n)
	case Call:
		if lambda := n.Arg(1); lambda.Is(Lambda) && n.Text == "list_transform" {
			return expr.Each(c.scalar(n.Args[0]), lambda.Text, c.scalar(lambda.Args[0]))
		}
		return c.call(n.Text, n.Args)
	case Field:
		return c.scalar(n.Args[0])
	default:
		return c.current.AddTerm(c.term(n))
	}
}

// term converts an expression that package expr cannot represent.
func (c *converter) term(n *Node) parse.Term {
	switch n.Kind {
	case Aggregate, WithinGroup, Filter, Over:
		return c.aggregate(n)
	case Query:
		return parse.Term{Kind: parse.ScalarTerm, Query: c.query(n)}
	case Exists:
		return parse.Term{Kind: parse.ExistsTerm, Query: c.query(n.Args[0])}
	case ArrayQuery:
		return parse.Term{Kind: parse.ArrayTerm, Query: c.query(n.Args[0])}
	case GroupingSet:
		c.lacks("ROLLUP, CUBE or GROUPING SETS")
	case Group:
		c.lacks("this comparison of rows")
	default:
		c.lacks("syntax beyond PostgreSQL's")
	}
	return parse.Term{}
}

// literal returns the value of a number or a string.
func (n *Node) literal() (v datum.Value, ok bool) {
	if n.Is(Constant) {
		return parse.LiteralAt(n.Text, 0)
	}
	return datum.TextOf(n.Text), n.Is(String)
}

// signed makes minus signs a part of the number that they precede.
func (n *Node) signed() *Node {
	if !n.Is(Prefix) || n.Text != "-" {
		return n
	}
	if x := n.Args[0].ungrouped().signed(); x.Is(Constant) && !x.Equal(Null) {
		return Constant.With(strings.TrimPrefix("-"+x.Text, "--"))
	}
	return n
}

func (c *converter) constant(n *Node) expr.Node {
	v, ok := n.literal()
	switch {
	case ok:
		return expr.Literal{Value: v}
	case n.Equal(True), n.Equal(False):
		return expr.Literal{Value: datum.BoolOf(n.Equal(True))}
	case !n.Equal(Null):
		c.lacks("this literal")
	}
	return expr.Literal{}
}

func (c *converter) call(name string, args []*Node) expr.Call {
	switch name {
	case "trim":
		name = "btrim" // as the parser names it in the expressions of indexes
	case "GROUPING":
		c.lacks(name)
	}
	return expr.Call{Name: name, Args: c.scalars(args)}
}

func (c *converter) infix(n *Node) expr.Node {
	if n.Text == "AND" || n.Text == "OR" {
		return parse.Balanced(n.Text, c.scalars(n.chained()))
	}
	isQuery := n.Args[1].ungrouped().Is(Query)
	if row := n.Args[0]; n.Text == "IN" && isQuery && row.Is(Group) && len(row.Args) > 1 {
		return c.current.AddTerm(parse.Term{Kind: parse.InTerm, Args: c.scalars(row.Args), Query: c.query(n.Args[1])})
	}
	x := c.scalar(n.Args[0])
	switch op, not := strings.CutPrefix(n.Text, "NOT "); {
	case op == "IN" && !isQuery:
		return expr.In{X: x, List: c.scalars(n.Args[1].Args), Not: not}
	case not && op == "IN":
		return expr.Unary{Op: "NOT", X: c.quantified(parse.InTerm, "", x, n.Args[1])}
	case op == "IN", op == "= ANY" && isQuery:
		return c.quantified(parse.InTerm, "", x, n.Args[1])
	case isQuery && (strings.HasSuffix(op, " ANY") || strings.HasSuffix(op, " ALL")):
		return c.quantified(parse.QuantifiedTerm, op, x, n.Args[1])
	}
	for _, operand := range n.Args[1:] {
		x = expr.Binary{Op: n.Text, L: x, R: c.scalar(operand)}
	}
	return x
}

func (c *converter) quantified(kind parse.TermKind, op string, x expr.Node, query *Node) expr.Node {
	return c.current.AddTerm(parse.Term{Kind: kind, Name: op, Args: []expr.Node{x}, Query: c.query(query)})
}

// chained returns the operands of AND or OR. The parser merges those of the first operand with them, and
// the expressions of indexes have that shape.
func (n *Node) chained() []*Node {
	if first := n.Args[0].ungrouped(); first.Is(Infix) && first.Text == n.Text {
		return slices.Concat(first.chained(), n.Args[1:])
	}
	return n.Args
}

func (c *converter) choice(n *Node) expr.Node {
	var out expr.Case
	if !n.Args[0].Is(When) {
		out.Operand = c.scalar(n.Args[0])
	}
	out.Else = c.scalar(n.part(Else).Arg(0))
	for _, arm := range n.Args {
		if arm.Is(When) {
			out.Whens = append(out.Whens, expr.When{Cond: c.scalar(arm.Args[0]), Then: c.scalar(arm.Args[1])})
		}
	}
	return out
}

func (c *converter) cast(n *Node) expr.Node {
	x, to := c.scalar(n.Args[0]), c.typeOf(n)
	if text := n.Args[0].ungrouped(); text.Is(String) {
		if to.Kind == datum.Interval {
			return c.call("interval", n.Args)
		}
		if p := datum.CheckCast(text.Text, to); p != nil {
			c.err = cmp.Or[error](c.err, p)
		}
	}
	return expr.Cast{X: x, Type: to}
}

// typeOf returns the type of a cast. An enum has only its name.
func (c *converter) typeOf(cast *Node) datum.Type {
	if t, err := datum.ParseType(cast.Text); err == nil {
		return t
	}
	if element, ok := strings.CutSuffix(cast.Text, "[]"); ok {
		return datum.Type{Kind: datum.List, Elem: new(c.typeOf(Cast.With(element)))}
	}
	name, err := parse.NameIn(cast.Text)
	c.err = cmp.Or(c.err, err)
	return datum.Type{Kind: datum.Text, Enum: &datum.Enum{Namespace: name.Namespace, Name: name.Name}}
}
