package call

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// Fix binds the parameters of an expression and replaces what differs from call to call or from
// node to node (now(), generated ids, the caller) by values: what is proposed must mean the same
// wherever and whenever it is applied.
func (c *Call) Fix(n expr.Node) (expr.Node, error) {
	if n == nil {
		return nil, nil
	}
	bound, err := expr.Bind(n, c.Params)
	if err != nil {
		return nil, err
	}
	return c.FixCalls(bound)
}

// Widen is expr.Widen with the parameters of the call. It comes before Fix.
func (c *Call) Widen(n expr.Node, fields []datum.Field) expr.Node {
	return expr.Widen(n, c.Params, fields, c.Fix)
}

// FixCalls is Fix for an expression whose parameters are bound.
func (c *Call) FixCalls(n expr.Node) (expr.Node, error) {
	var failed error
	out := expr.Rewrite(n, func(n expr.Node) expr.Node {
		call, ok := n.(expr.Call)
		if !ok {
			return c.ResolveCast(n)
		}
		v, ok, err := c.Functions().Call(call)
		if err != nil {
			failed = err
		}
		if !ok {
			return n
		}
		return expr.Literal{Value: v}
	})
	return out, failed
}

// Functions returns the context of the functions that depend on the caller or the clock.
func (c *Call) Functions() expr.Session {
	s := expr.SessionOf(&c.Caller)
	s.Now, s.IDs = c.Now, c.IDs
	return s
}

// Constant evaluates an expression that reads no column.
func (c *Call) Constant(n expr.Node) (datum.Value, error) {
	return c.ConstantWithin(meter.DefaultBudget(), n)
}

// ConstantWithin is Constant for expressions that share a budget.
func (c *Call) ConstantWithin(b *meter.Budget, n expr.Node) (datum.Value, error) {
	fixed, err := c.Fix(c.Widen(n, nil))
	if err != nil {
		return datum.Value{}, err
	}
	return expr.Input(b, fixed)
}

// PlainValue returns the value of a literal or parameter without compiling it. n may cast it to its own
// type, or to a wider integer. Otherwise, and for JSON and lists, ok is false.
func (c *Call) PlainValue(n expr.Node) (v datum.Value, ok bool) {
	switch n := n.(type) {
	case expr.Literal:
		v = n.Value
	case expr.Param:
		if n.Number >= 1 && n.Number <= len(c.Params) {
			v = c.Params[n.Number-1]
		}
	case expr.Cast:
		if v, ok = c.PlainValue(n.X); ok && v.Kind().IsInteger() && n.Type.Kind == datum.BigInt {
			v = datum.IntOf(datum.BigInt, v.Int())
		}
		return v, ok && v.Fits(n.Type)
	}
	return v, !v.IsNull() && !v.Kind().IsJSON() && v.Kind() != datum.List
}
