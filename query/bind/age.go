package bind

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
)

// comparedAge resolves an operand of an inequality in a stored plan, which has pg_age instead of DuckDB's
// age. They differ for an infinite time, for which pg_age fails. DuckDB returns an age of 292,000 years if
// one of two arguments is a TIMESTAMPTZ, and NULL otherwise.
func (b *block) comparedAge(n expr.Node) expr.Node {
	c, _ := n.(expr.Call)
	if c.Name != "age" || len(c.Args) == 0 {
		return b.resolve(n)
	}
	args, zoned := b.bindAll(c.Args), false
	for _, x := range args {
		zoned = zoned || len(args) == 2 && b.scalar(x).Type().Kind == datum.TimestampTZ
	}
	at := func(micros int64) expr.Node { return expr.Literal{Value: datum.IntOf(datum.TimestampTZ, micros)} }
	for i, x := range args {
		if b.isConstant(b.scalar(x)) && expr.Calls(c.Args[i], funckind.Clock) { // it is finite
			continue
		}
		x = expr.Cast{X: x, Type: datum.Type{Kind: datum.TimestampTZ}}
		finite := expr.Case{Whens: []expr.When{{Cond: expr.Call{Name: "isfinite", Args: []expr.Node{x}}, Then: x}}}
		if zoned {
			finite.Whens = append(finite.Whens,
				expr.When{Cond: expr.Binary{Op: ">", L: x, R: at(0)}, Then: at(1 << 62)},
				expr.When{Cond: expr.Binary{Op: "<", L: x, R: at(0)}, Then: at(-1 << 62)})
		}
		args[i] = finite
	}
	if len(args) == 1 {
		args = []expr.Node{b.resolve(expr.Call{Name: "current_date"}), args[0]}
	}
	return expr.Call{Name: "pg_age", Args: args}
}
