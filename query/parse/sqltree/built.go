package sqltree

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/query/call/hosted"
	"kalamlog.dev/kalam/query/parse"
)

// Built prepares a query for package bind. text is the query as the engine receives it. Like
// parse.TemplateOf, Built turns compared literals into parameters, so that plans are shared. It returns nil
// if a part of the query is only text.
func Built(query *Node, text string) *parse.Built {
	if query.Contains(isText) {
		return nil
	}
	var t parse.Template
	query = query.Rewrite(func(n *Node) *Node {
		t.Params = max(t.Params, n.ParamNumber())
		return comparedByFields(unmarked(n))
	})
	lift := func(n *Node) *Node {
		v, ok := n.literal()
		if !ok {
			return n
		}
		t.Literals = append(t.Literals, v)
		return Param.With(strconv.Itoa(t.Params + len(t.Literals)))
	}
	query = query.Rewrite(func(n *Node) *Node { return mapCompared(n, lift) })
	t.Text = query.String()
	return &parse.Built{Text: text, Template: t, Query: func() (*parse.Relational, error) { return Relational(query) }}
}

// ParamNumber returns the number of a Param, and 0 for other nodes.
func (n *Node) ParamNumber() (number int) {
	if n.Is(Param) {
		number, _ = strconv.Atoi(n.Text) // the builder has formatted it
	}
	return number
}

var orderings = []string{"<", "<=", ">", ">="}

// mapCompared applies f to the operands of n in which a parameter can replace a literal.
func mapCompared(n *Node, f func(*Node) *Node) *Node {
	switch op := strings.TrimPrefix(n.Text, "NOT "); {
	case n.Kind == Field:
		return n.MapArgs(f)
	case n.IsCall(hosted.Function): // its arguments name objects
		return Call.With(n.Text, n.Args[0], n.Args[1].MapArgs(func(arg *Node) *Node { return mapText(arg, f) }))
	case n.Kind == Escape:
		return Escape.Of(f(n.Args[0]), n.Args[1])
	case n.Kind != Infix:
	case op == "IN":
		return Infix.With(n.Text, n.Args[0], n.Args[1].MapArgs(f))
	case op == "=", op == "<>", op == "LIKE", op == "ILIKE", slices.Contains(orderings, op):
		return Infix.With(n.Text, n.Args[0], f(n.Args[1]))
	}
	return n
}

// mapText applies f to a string within casts to text.
func mapText(n *Node, f func(*Node) *Node) *Node {
	inner := n
	for inner.Is(Cast) && inner.Text == "TEXT" {
		inner = inner.Args[0]
	}
	if inner == n || !inner.Is(String) {
		return n
	}
	return Cast.With(n.Text, f(inner))
}

var fieldConnectives = map[string]string{"=": "AND", "IS NOT DISTINCT FROM": "AND", "<>": "OR", "IS DISTINCT FROM": "OR"}

// comparedByFields replaces a comparison of rows with comparisons of their fields, as parse.Split does
// in a text. It returns other nodes unchanged.
func comparedByFields(n *Node) *Node {
	isRow := func(n *Node) bool { return n.Is(Group) && len(n.Args) > 1 }
	if n.Kind != Infix || !isRow(n.Args[0]) || !isRow(n.Args[1]) || n.Calls("random", "uuid_v7", "pg_gen_random_uuid") {
		return n
	}
	l, r := n.Args[0].Args, n.Args[1].Args
	tests := make([]*Node, len(l))
	for i := range l {
		tests[i] = Infix.With(n.Text, l[i], r[i])
	}
	if op, ok := fieldConnectives[n.Text]; ok {
		return Chain(op, tests...)
	}
	strict, rest := n.Text[:1], tests[len(l)-1]
	for i := len(l) - 2; i >= 0; i-- { // the first condition is a range of an index
		rest = Fill("$1 "+strict+"= $2 AND ($1 "+strict+" $2 OR $3)", l[i], r[i], rest)
	}
	return rest
}
