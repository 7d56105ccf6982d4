package policy

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
)

// safe returns a condition over the rows of t that is not true where n would fail. It is false if n
// always does, as where a number is compared with the name of a user that is none.
func safe(t *catalog.Table, n expr.Node) expr.Node {
	if alwaysFails(t, n) {
		return truth(false)
	}
	parts := expr.Conjuncts(n)
	for i, part := range parts {
		parts[i] = attempted(t, part)
	}
	return all(parts)
}

// attempted makes each operand of AND, OR and NOT unknown where it fails. The result then does not
// depend on the order of evaluation, which differs between DuckDB and package expr.
func attempted(t *catalog.Table, n expr.Node) expr.Node {
	if b, ok := n.(expr.Binary); ok && (b.Op == "AND" || b.Op == "OR") {
		b.L, b.R = attempted(t, b.L), attempted(t, b.R)
		return b
	}
	if u, ok := n.(expr.Unary); ok && u.Op == "NOT" {
		u.X = attempted(t, u.X)
		return u
	}
	if mayFail(t, n) || converts(t, n, truth(true)) {
		return expr.Attempt(n)
	}
	return n
}

// assumed returns a condition in which each operand of AND, OR and NOT that fails has the value that
// favors the result want.
func assumed(t *catalog.Table, n expr.Node, want bool) expr.Node {
	if b, ok := n.(expr.Binary); ok && (b.Op == "AND" || b.Op == "OR") {
		b.L, b.R = assumed(t, b.L, want), assumed(t, b.R, want)
		return b
	}
	if u, ok := n.(expr.Unary); ok && u.Op == "NOT" {
		u.X = assumed(t, u.X, !want)
		return u
	}
	if !mayFail(t, n) && !converts(t, n, truth(true)) {
		return n
	}
	fails := expr.Unary{Op: "IS NULL", X: expr.Attempt(expr.Unary{Op: "IS NULL", X: expr.Unary{Op: "NOT", X: n}})}
	return expr.Case{Whens: []expr.When{{Cond: fails, Then: truth(want)}}, Else: expr.Attempt(n)}
}

// alwaysFails reports whether a condition has a constant that cannot be converted.
func alwaysFails(t *catalog.Table, n expr.Node) bool {
	_, err := expr.CompileFilter(n, t.Fields())
	return problem.Is(err, problem.InvalidValue) || problem.Is(err, problem.OutOfRange)
}

// mayFail reports whether an expression has anything but columns and constants that are compared
// without a conversion.
func mayFail(t *catalog.Table, n expr.Node) bool {
	return contains(n, func(n expr.Node) bool { return operatorMayFail(t, n) })
}

// operatorMayFail is mayFail for the root of n alone.
func operatorMayFail(t *catalog.Table, n expr.Node) bool {
	switch n := n.(type) {
	case expr.Column, expr.Literal, expr.Probe:
		return false
	case expr.Cast:
		_, constant := n.X.(expr.Literal)
		return !constant && !n.Try
	case expr.Unary:
		return n.Op != "IS NULL" && n.Op != "IS NOT NULL" && (n.Op == "-" || n.Op == "~" || converts(t, n.X, truth(true)))
	case expr.In:
		return converts(t, n.X, n.List...)
	case expr.Between:
		return converts(t, n.X, n.Low, n.High)
	case expr.Binary:
		switch n.Op {
		case "AND", "OR":
			return converts(t, n.L, truth(true)) || converts(t, n.R, truth(true))
		case "=", "<>", "<", "<=", ">", ">=", "IS DISTINCT FROM", "IS NOT DISTINCT FROM":
			return converts(t, n.L, n.R)
		}
	}
	return true
}

// converts reports whether comparing x with others may cast a value of the row in a way that can
// fail, as from a text to a number.
func converts(t *catalog.Table, x expr.Node, others ...expr.Node) bool {
	a := operandOf(t, x)
	return slices.ContainsFunc(others, func(other expr.Node) bool {
		b := operandOf(t, other)
		return a.failsBeside(b) || b.failsBeside(a)
	})
}

// operand describes one side of a comparison.
type operand struct {
	datum.Type
	constant bool
	adapts   bool // it is NULL or a string literal, which take the type of the other side
}

// operandOf describes an expression for which operatorMayFail is false. Any other is taken for a
// condition, because mayFail is true of it anyway.
func operandOf(t *catalog.Table, n expr.Node) operand {
	switch n := n.(type) {
	case expr.Literal:
		return operand{Type: datum.TypeOf(n.Value), constant: true, adapts: n.Value.IsNull() || n.Value.Kind() == datum.Text}
	case expr.Cast:
		_, constant := n.X.(expr.Literal)
		return operand{Type: n.Type, constant: constant}
	case expr.Unary:
		if n.Op == "+" {
			return operandOf(t, n.X)
		}
	case expr.Column:
		if p, err := expr.Compile(n, t.Fields()); err == nil {
			return operand{Type: p.Type()}
		}
	}
	return operand{Type: datum.Type{Kind: datum.Bool}}
}

// failsBeside reports whether a value of the row may fail to be cast when it is compared with b.
func (a operand) failsBeside(b operand) bool {
	same := a.Kind == b.Kind && (a.Kind != datum.Decimal && a.Kind != datum.List || a.Equal(b.Type))
	return !a.constant && !b.adapts && !same && (!a.Kind.IsInteger() || !b.Kind.IsInteger())
}
