package bind

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
)

// comparesAge reports whether x is an inequality with an age. Outside of stored plans, only one that reads the
// clock counts, which a live query would otherwise repeat in DuckDB every second.
func (b *block) comparesAge(x expr.Binary) bool {
	isAge := func(n expr.Node) bool {
		c, _ := n.(expr.Call)
		return c.Name == "age" && (b.Stored || !b.Standing && b.Live == nil && (len(c.Args) == 1 || expr.Calls(c, funckind.Clock)))
	}
	return slices.Contains([]string{"<", "<=", ">", ">="}, x.Op) && (isAge(x.L) || isAge(x.R))
}

// comparedAge resolves an operand of such an inequality, which has pg_age instead of DuckDB's
// age. They differ for an infinite time, for which pg_age fails. DuckDB returns an age of 292,000 years if
// one of two arguments is a TIMESTAMPTZ, and NULL otherwise.
func (b *block) comparedAge(n expr.Node) expr.Node {
	c, _ := n.(expr.Call)
	if c.Name != "age" || len(c.Args) == 0 {
		return b.resolve(n)
	}
	args, zoned := b.bindAll(c.Args), false
	b.Plain = b.Plain && b.Stored // DuckDB decides which types it accepts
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
