package sqltree

import (
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// Let returns an expression that evaluates value once, and then body, in which the variable stands for
// the result. DuckDB allows no subquery in body.
func Let(variable, value, body *Node) *Node {
	return Fill("list_extract(list_transform(ARRAY[$1], $2), 1)", value, Lambda.With(variable.Text, body))
}

// IsVariable reports whether n, which is an expression, is the variable of a Lambda.
func (n *Node) IsVariable() bool {
	return n.Is(Word) && strings.HasPrefix(n.Text, parse.VariablePrefix)
}
