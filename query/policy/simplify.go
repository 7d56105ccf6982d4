package policy

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
)

// simplified evaluates the constant parts of a condition. A setting is text, so policies convert it, as in
// trim(current_setting('app.tenant'))::uuid. Only the result can select a range of an index.
// As in PostgreSQL, it fails for an invalid setting that the result depends on.
func simplified(t *catalog.Table, n expr.Node) (expr.Node, error) {
	b, binary := n.(expr.Binary)
	if b.Op == "AND" || b.Op == "OR" {
		l, errLeft := simplified(t, b.L)
		r, errRight := simplified(t, b.R)
		joined := join(b.Op, b.Op == "AND", []expr.Node{l, r})
		if isTruth(joined, b.Op == "OR") {
			return joined, nil
		}
		return joined, cmp.Or(errLeft, errRight)
	}
	v, of, err := constantOf(t, n)
	if of.Kind == datum.Bool {
		return truth(!v.IsNull() && v.Bool()), nil
	}
	if binary {
		_, _, errLeft := constantOf(t, b.L)
		_, _, errRight := constantOf(t, b.R)
		err = cmp.Or(err, errLeft, errRight)
	}
	return folded(t, n), err
}

// folded replaces the constant operands of n that have the usual types of keys with their values.
func folded(t *catalog.Table, n expr.Node) expr.Node {
	if _, ok := n.(expr.Literal); ok {
		return n
	}
	v, of, _ := constantOf(t, n) // it may be in a branch that is not taken
	if of.Kind == datum.Null {
		return expr.MapChildren(n, func(n expr.Node) expr.Node { return folded(t, n) })
	}
	if of.Kind.IsInteger() || of.Kind == datum.UUID || of.Kind == datum.Text && of.Enum == nil {
		return expr.Cast{X: expr.Literal{Value: v}, Type: of}
	}
	return n
}

// constantOf evaluates n. Its type is zero if it depends on the row or the time, or fails.
func constantOf(t *catalog.Table, n expr.Node) (v datum.Value, of datum.Type, _ error) {
	if contains(n, varies) {
		return v, of, nil
	}
	p, err := expr.Compile(n, t.Fields())
	if err != nil {
		return v, of, err
	}
	if v, err = p.Eval(datum.Values(nil)); err != nil {
		return v, of, err
	}
	return v.Clone(), p.Type(), nil
}

func varies(n expr.Node) bool {
	switch n.(type) {
	case expr.Column, expr.Probe:
		return true
	}
	return isClock(n)
}

func readsSetting(n expr.Node) bool { return expr.CallsNamed(n, builtin.SettingFunction) }

// withoutDeadBranches replaces with NULL the parts of CASE that read a setting and that constant
// conditions exclude.
func withoutDeadBranches(t *catalog.Table, n expr.Case) expr.Node {
	drop := func(dead bool, part *expr.Node) {
		if dead && readsSetting(*part) {
			*part = expr.Literal{}
		}
	}
	taken := false
	n.Whens = slices.Clone(n.Whens)
	for i := range n.Whens {
		w := &n.Whens[i]
		drop(taken, &w.Cond)
		test := w.Cond
		if n.Operand != nil {
			test = expr.Binary{Op: "=", L: n.Operand, R: w.Cond}
		}
		v, of, _ := constantOf(t, test) // it fails for a setting that is not set
		holds := v.Kind() == datum.Bool && v.Bool()
		drop(taken || of.Kind == datum.Bool && !holds, &w.Then)
		taken = taken || holds
	}
	drop(taken, &n.Else)
	return n
}
