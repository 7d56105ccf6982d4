package viewplan

import (
	"reflect"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

var (
	bigint       = datum.Type{Kind: datum.BigInt}
	timestampTZ  = datum.Type{Kind: datum.TimestampTZ}
	intervalType = datum.Type{Kind: datum.Interval}
)

func text(s string) expr.Node { return expr.Literal{Value: datum.TextOf(s)} }

func boolean(b bool) expr.Node { return expr.Literal{Value: datum.BoolOf(b)} }

func integer(n int) expr.Node { return expr.Literal{Value: datum.IntOf(datum.BigInt, int64(n))} }

func call(function string, args ...expr.Node) expr.Node { return expr.Call{Name: function, Args: args} }

func binary(l expr.Node, op string, r expr.Node) expr.Node { return expr.Binary{Op: op, L: l, R: r} }

// onlyIf is NULL unless the condition holds.
func onlyIf(condition, value expr.Node) expr.Node {
	return expr.Case{Whens: []expr.When{{Cond: condition, Then: value}}}
}

// chain combines one or more operands with AND or OR.
func chain(op string, operands []expr.Node) expr.Node {
	n := operands[0]
	for _, next := range operands[1:] {
		n = binary(n, op, next)
	}
	return n
}

// isNull tests whether any of the values is NULL.
func isNull(values ...expr.Node) expr.Node {
	tests := make([]expr.Node, len(values))
	for i, x := range values {
		tests[i] = expr.Unary{Op: "IS NULL", X: x}
	}
	return chain("OR", tests)
}

func same(a, b expr.Node) bool { return reflect.DeepEqual(a, b) }

func ref(symbol string) expr.Node { return expr.Column{Name: symbol} }

func visit(n expr.Node, f func(expr.Node)) {
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		f(n)
		return n
	})
}

// symbolsIn returns the columns that the expressions read.
func symbolsIn(nodes ...expr.Node) (all []string) {
	for _, n := range nodes {
		visit(n, func(n expr.Node) {
			if c, ok := n.(expr.Column); ok {
				all = union(all, c.Name)
			}
		})
	}
	return all
}
