package policy

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
)

// simplified evaluates the constant parts of a condition. A setting is text, so policies convert it, as in
// trim(current_setting('app.tenant'))::uuid. Only the result can select a range of an index.
func simplified(t *catalog.Table, n expr.Node) expr.Node {
	if b, ok := n.(expr.Binary); ok && (b.Op == "AND" || b.Op == "OR") {
		return join(b.Op, b.Op == "AND", []expr.Node{simplified(t, b.L), simplified(t, b.R)})
	}
	if v, of, ok := constantOf(t, n); ok && of.Kind == datum.Bool {
		return truth(!v.IsNull() && v.Bool())
	}
	return folded(t, n)
}

// folded replaces the constant operands of n that have the usual types of keys with their values.
func folded(t *catalog.Table, n expr.Node) expr.Node {
	if _, ok := n.(expr.Literal); ok {
		return n
	}
	v, of, ok := constantOf(t, n)
	if !ok {
		return expr.MapChildren(n, func(n expr.Node) expr.Node { return folded(t, n) })
	}
	if of.Kind.IsInteger() || of.Kind == datum.UUID || of.Kind == datum.Text && of.Enum == nil {
		return expr.Cast{X: expr.Literal{Value: v}, Type: of}
	}
	return n
}

// constantOf evaluates n. ok is false if it depends on the row or fails.
func constantOf(t *catalog.Table, n expr.Node) (v datum.Value, of datum.Type, ok bool) {
	if contains(n, readsRows) {
		return v, of, false
	}
	p, err := expr.Compile(n, t.Fields())
	if err != nil {
		return v, of, false
	}
	v, err = p.Eval(datum.Values(nil))
	return v.Clone(), p.Type(), err == nil
}

func readsRows(n expr.Node) bool {
	switch n.(type) {
	case expr.Column, expr.Probe:
		return true
	}
	return false
}
