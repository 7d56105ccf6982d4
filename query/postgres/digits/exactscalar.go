package digits

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

const maxDigits = numeric.MaxPrecision

// form is a rewritten expression.
type form struct {
	node *sqltree.Node
	// parts is positive for a long number. It estimates its decimal places, in units of pgeval.LongPartDigits.
	parts int
}

func (f form) isLong() bool { return f.parts > 0 }

// maxParts is the greatest estimate for which a sum adds the parts of its terms.
const maxParts = 4

func long(name string, args ...*sqltree.Node) *sqltree.Node {
	return sqltree.Call.With("pg_long_"+name, args...)
}

// natural rewrites n to a long number if it has such an input, and otherwise keeps its type.
func (r *rewriter) natural(n *sqltree.Node) form {
	if len(n.Args) == 0 {
		return form{node: n}
	}
	f, ok := r.forms[n]
	if ok {
		return f
	}
	if f = r.special(n); f.node == nil {
		f.node = n.MapArgs(r.fixed)
	}
	r.forms[n] = f
	return f
}

// special returns the zero form if n needs its arguments in their own types.
func (r *rewriter) special(n *sqltree.Node) form {
	switch n.Kind {
	case sqltree.Path:
		if parts := r.long[n]; parts > 0 {
			return form{long("column", n, sqltree.Int(r.scaleOf(n))), parts}
		}
		if from, i := r.column(n); from != nil && from.view != nil {
			return form{n, from.view.Parts[i]}
		} else if from != nil {
			return form{n, r.columns(from.query)[i]}
		}
	case sqltree.Group:
		if len(n.Args) == 1 {
			f := r.natural(n.Args[0])
			return form{n.MapArgs(func(*sqltree.Node) *sqltree.Node { return f.node }), f.parts}
		}
	case sqltree.Query:
		if columns := r.columns(n); len(columns) == 1 {
			return form{r.delivered(n, columns, r.fixed), columns[0]}
		}
		return form{node: r.delivered(n, nil, r.fixed)}
	case sqltree.Cast:
		return r.cast(n)
	case sqltree.Prefix:
		if n.Text == "-" {
			return r.ifLong("neg", n.Args...)
		}
	case sqltree.Infix:
		return r.infix(n)
	case sqltree.Postfix:
		return form{node: n.MapArgs(r.key)}
	case sqltree.Case:
		return r.choice(n)
	case sqltree.Call:
		return r.call(n)
	case sqltree.Aggregate, sqltree.Filter, sqltree.Over:
		return r.aggregate(n)
	default:
		return form{node: r.structure(n)}
	}
	return form{}
}

// fixed rewrites n to its own type.
func (r *rewriter) fixed(n *sqltree.Node) *sqltree.Node { return r.rounded(n, "round") }

// rounded is fixed with a mode of pg_long_fit.
func (r *rewriter) rounded(n *sqltree.Node, mode string) *sqltree.Node {
	again := func(n *sqltree.Node) *sqltree.Node { return r.rounded(n, mode) }
	f := r.natural(n)
	if mode == "round" && f.isLong() && r.IsStored(n) && (!r.hasQuotient || r.long[n] > 0) { // only a quotient may be rounded
		mode = "exact"
	}
	switch {
	case !f.isLong():
		return f.node
	case r.long[n] > 0 && mode != "exact": // each executor gives it an odd last digit, or all digits
		return n
	case n.Is(sqltree.Group):
		return n.MapArgs(again)
	case n.Is(sqltree.Query) && (mode != "odd" || clause(n, sqltree.Select) != nil):
		return r.delivered(n, nil, again)
	case n.Is(sqltree.Query):
		f.node = sqltree.Group.Of(f.node)
	case n.Is(sqltree.Path) && mode == "odd" && r.hasTwin(n):
		return sqltree.Path.Of(n.Args[0], twinOf(n.Args[1]))
	}
	t, _ := r.typeOf(n)
	if mode == "round" && isLongVariable(n) {
		return keepingDigits(f.node, t, true)
	}
	return fit(f.node, t, mode)
}

func fit(number *sqltree.Node, t datum.Type, mode string) *sqltree.Node {
	if mode == "exact" {
		number, mode = long("round", number, sqltree.Int(int(t.Scale)), sqltree.String.With(mode)), "round"
	}
	return sqltree.Cast.With(t.String(), long("fit", number, sqltree.Int(int(t.Precision)), sqltree.Int(int(t.Scale)), sqltree.String.With(mode)))
}

// asLong rewrites any number to a long one.
func (r *rewriter) asLong(n *sqltree.Node) *sqltree.Node {
	if f := r.natural(n); f.isLong() {
		return f.node
	}
	return long("of", r.operand(n)...)
}

// operand returns the two arguments that stand for a number. It omits the casts that have given the number
// the scale of another.
func (r *rewriter) operand(n *sqltree.Node) []*sqltree.Node {
	scale := sqltree.Int(0)
	if !r.natural(n).isLong() || n.Is(sqltree.Cast) { // other long numbers have their scales
		scale = sqltree.Int(r.scaleOf(n))
	}
	n = r.uncast(n)
	if isParameter(n) {
		n = n.Args[0].Args[0]
	}
	return []*sqltree.Node{r.natural(n).node, scale}
}

// isParameter reports whether n only gives a parameter a type, which may have too few places for it.
func isParameter(n *sqltree.Node) bool {
	x := n.Arg(0)
	return n.Is(sqltree.Cast) && x.IsCall("pg_numeric_fit") && x.Args[0].Is(sqltree.Param) && x.Args[2].Text != "round" && x.Args[2].Text != "trunc"
}

// uncast removes the implied casts of a DECIMAL.
func (r *rewriter) uncast(n *sqltree.Node) *sqltree.Node {
	for n.Implied && !r.widened[n] {
		if _, known := r.typeOf(n.Args[0]); !known {
			break
		}
		n = n.Args[0]
	}
	return n
}

// partsOf returns the greatest estimate of some expressions.
func (r *rewriter) partsOf(all ...*sqltree.Node) (most int) {
	for _, n := range all {
		most = max(most, r.natural(n).parts)
	}
	return most
}

// operation calls a function of long numbers.
func (r *rewriter) operation(name string, operands ...*sqltree.Node) form {
	var args []*sqltree.Node
	for _, n := range operands {
		args = append(args, r.operand(n)...)
	}
	parts := max(1, r.partsOf(operands...))
	switch name {
	case "mul":
		parts = max(1, r.partsOf(operands[0])+r.partsOf(operands[1]))
	case "exp":
		parts = maxParts + 1
	}
	return form{long(name, args...), min(parts, maxParts+1)}
}

// ifLong is operation if an operand is a long number.
func (r *rewriter) ifLong(name string, operands ...*sqltree.Node) form {
	if r.partsOf(operands...) == 0 {
		return form{}
	}
	return r.operation(name, operands...)
}

func (r *rewriter) cast(n *sqltree.Node) form {
	x := n.Args[0]
	switch {
	case isInexactCast(n):
		return r.inexact(x)
	case isResult(n) && x.Target() != "":
		return form{long("column", asText(r.fixed(x)), sqltree.Int(0)), maxParts + 1}
	case isResult(n), isLongVariable(n), isRowField(n):
		return form{long("column", r.fixed(x.Args[0]), sqltree.Int(0)), maxParts + 1}
	case isLongText(n) && x.Args[0].Is(sqltree.Cast):
		return form{long("column", r.fixed(x.Args[0]), sqltree.Int(0)), maxParts}
	case isLongText(n):
		return form{long("column", x.Args[0], sqltree.Int(0)), min(len(x.Args[0].Text)/pgeval.LongPartDigits+1, maxParts+1)}
	case r.widened[n]:
		return form{r.asLong(x), max(1, r.partsOf(x))}
	case x.IsCall("pg_numeric_mod"):
		return r.ifLong("mod", x.Args[:2]...)
	case x.IsCall("pg_numeric_fit") && r.natural(x.Args[0]).isLong():
		f := r.natural(x.Args[0])
		return form{long("round", f.node, r.fixed(x.Args[1]), x.Args[2]), f.parts}
	}
	if name, isArray := strings.CutSuffix(n.Text, "[]"); isArray && !n.Implied {
		t, _ := datum.ParseType(name) // another type is left to the caller
		if t.Kind == datum.Decimal && !t.MayHaveDigits() {
			return form{node: replaced(n, r.numberArray(x, func(number *sqltree.Node) *sqltree.Node { return fit(number, t, "round") }))}
		}
	}
	f := r.natural(x)
	if !f.isLong() || n.Implied {
		return form{when(f.isLong(), f.node), f.parts}
	}
	switch t, _ := datum.ParseType(n.Text); { // another type is left to the caller
	case t.Kind == datum.Decimal:
		return form{node: fit(f.node, t, "round")}
	case t.Kind.IsInteger():
		return form{node: sqltree.Cast.With(n.Text, fit(f.node, datum.DecimalType(maxDigits, 0), "round"))}
	case t.Kind == datum.Text, t.Kind.IsFloat():
		return form{node: sqltree.Cast.With(n.Text, long("text", f.node, sqltree.False))}
	}
	return form{}
}

func when(condition bool, n *sqltree.Node) *sqltree.Node {
	if !condition {
		return nil
	}
	return n
}

// inexact rewrites a call that IsInexact. Its last two arguments are the least and the greatest scale.
func (r *rewriter) inexact(call *sqltree.Node) form {
	name, operands := strings.TrimPrefix(call.Text, "pg_numeric_"), call.Args[:len(call.Args)-2]
	f := r.operation(name, operands...)
	if name == "variance" || name == "stddev" { // no type has been noted for the sum of the squares
		args := slices.Clone(f.node.Args)
		args[4] = cmp.Or(r.sumOfSquares(operands[2]), args[4])
		args[5] = sqltree.Int(2 * r.scaleOf(operands[1]))
		f.node = long(name, args...)
	}
	return f
}

func (r *rewriter) call(n *sqltree.Node) form {
	if n.Text == storeMarker {
		return form{node: r.stored(n)}
	}
	if n.Text == "GROUPING" {
		return form{node: n.MapArgs(r.key)}
	}
	if f := r.takenApart(n); f.node != nil {
		return f
	}
	parts := r.partsOf(n.Args...)
	if parts == 0 {
		return form{node: r.printed(n)}
	}
	if n.Text == "pg_row" {
		return form{node: n.MapArgs(r.packed)}
	}
	if n.Target() != "" || buildsArray(n) {
		return form{node: n.MapArgs(r.contained)}
	}
	x := r.natural(n.Args[0])
	switch n.Text {
	case "coalesce", "greatest", "least", "nullif":
		return form{n.MapArgs(r.asLong), parts}
	case "abs", "sign":
		return r.operation(n.Text, n.Args[0])
	case "floor", "ceil", "trunc":
		return form{long("round", x.node, sqltree.Int(0), sqltree.String.With(n.Text)), 1}
	case "pg_numeric_quotient", "pg_numeric_bucket":
		return r.operation(strings.TrimPrefix(n.Text, "pg_numeric_"), n.Args[:len(n.Args)-2]...)
	case "pg_long_of": // see WithZeros
		return form{long("of", x.node, r.fixed(n.Args[1])), parts}
	case "pg_long_text":
		return form{node: long("text", x.node, n.Args[1])}
	case "pg_output":
		return form{node: long("text", x.node, n.Args[2])}
	case "pg_to_json":
		t, known := r.types[ungrouped(n.Args[0]).String()]
		return form{node: sqltree.Cast.With("JSON", long("text", x.node, sqltree.Bool(!known || t.Held.Width != 0)))}
	}
	return form{}
}

// stored rewrites a result of Exact.Store.
func (r *rewriter) stored(marker *sqltree.Node) *sqltree.Node {
	f := r.natural(marker.Args[0])
	scale, _ := strconv.Atoi(marker.Args[1].Text)
	switch {
	case !f.isLong() && marker.Args[3].Equal(sqltree.True):
		return sqltree.Call.With("pg_numeric_scaled", f.node, r.ownScale(marker.Args[0]))
	case !f.isLong():
		return f.node
	case marker.Args[2].Equal(sqltree.False):
		return fit(f.node, datum.DecimalType(maxDigits, uint8(scale)), "round")
	case scale >= 0:
		f.node = long("round", f.node, marker.Args[1], sqltree.String.With("round"))
	}
	isComputed := !f.node.IsCall("pg_long_column") && !f.node.Is(sqltree.Path)
	return sqltree.Call.With("pg_input", long("text", f.node, sqltree.Bool(isComputed)), sqltree.Int(pgvalue.Numeric))
}

func (r *rewriter) choice(n *sqltree.Node) form {
	parts := 0
	for _, arm := range n.Args {
		if arm.Is(sqltree.When) || arm.Is(sqltree.Else) {
			parts = max(parts, r.partsOf(arm.Args[len(arm.Args)-1]))
		}
	}
	if parts == 0 {
		return form{}
	}
	return form{n.MapArgs(func(arm *sqltree.Node) *sqltree.Node {
		switch {
		case arm.Is(sqltree.When):
			return sqltree.When.Of(r.fixed(arm.Args[0]), r.asLong(arm.Args[1]))
		case arm.Is(sqltree.Else):
			return arm.MapArgs(r.asLong)
		}
		return r.fixed(arm)
	}), parts}
}

// passesArgument reports whether an aggregate or a window function returns a value of its first argument.
func passesArgument(name string) bool {
	return slices.Contains([]string{"min", "max", "any_value", "first", "last", "lag", "lead", "first_value", "last_value", "nth_value"}, name)
}

// aggregateOf returns n without its FILTER and OVER.
func aggregateOf(n *sqltree.Node) *sqltree.Node {
	for n.Is(sqltree.Filter) || n.Is(sqltree.Over) {
		n = n.Args[0]
	}
	return n
}

// aggregate rewrites a call together with its FILTER and OVER.
func (r *rewriter) aggregate(n *sqltree.Node) form {
	call := aggregateOf(n)
	list := clause(call, sqltree.List)
	if !call.Is(sqltree.Aggregate) || list.Arg(0) == nil {
		return form{}
	}
	x, args := r.natural(list.Args[0]), slices.Clone(list.MapArgs(r.fixed).Args)
	switch {
	case passesArgument(call.Text) && len(args) == 3 && r.partsOf(list.Args[0], list.Args[2]) > 0: // with a default
		args[0], args[2] = r.asLong(list.Args[0]), r.asLong(list.Args[2])
		return form{r.called(n, call.Text, args...), r.partsOf(list.Args[0], list.Args[2])}
	case !x.isLong() && call.Text == "count":
		args[0] = cmp.Or(r.container(list.Args[0], trimmedText), args[0])
	case !x.isLong():
	case passesArgument(call.Text):
		args[0] = x.node
		return form{r.called(n, call.Text, args...), x.parts}
	case collects(call):
		args[0] = r.contained(list.Args[0])
	case call.Text == "count":
		args[0] = x.node
	case call.Text == "sum" && (x.parts > maxParts || clause(call, sqltree.Distinct) != nil || r.isUnrepeatable(n)):
		return form{long("sum", r.called(n, "array_agg", x.node)), x.parts}
	case call.Text == "sum":
		all := []*sqltree.Node{r.called(n, "max", long("scale", x.node, sqltree.Int(x.parts+1)))}
		for i := range x.parts + 2 {
			all = append(all, r.called(n, "sum", long("part", x.node, sqltree.Int(i))))
		}
		return form{long("join", all...), x.parts}
	}
	return form{node: r.called(n, call.Text, args...)}
}

func (r *rewriter) isUnrepeatable(n *sqltree.Node) bool { return n.HasEffects() || r.IsVolatile(n) }

// called returns a call of an aggregate with the clauses of n.
func (r *rewriter) called(n *sqltree.Node, name string, args ...*sqltree.Node) *sqltree.Node {
	if !n.Is(sqltree.Aggregate) {
		return n.Kind.With(n.Text, r.called(n.Args[0], name, args...), r.fixed(n.Args[1]))
	}
	distinct, order := clause(n, sqltree.Distinct), clause(n, sqltree.OrderBy)
	argument := clause(n, sqltree.List).Args[0]
	switch x := r.natural(argument); {
	case order == nil:
	case distinct == nil, x.isLong() && args[0] == x.node:
		order = r.fixed(order)
	default: // the keys of DISTINCT must equal its arguments
		order = order.Replace(func(key *sqltree.Node) *sqltree.Node {
			if key.Equal(argument) {
				return args[0]
			}
			return when(!key.Is(sqltree.OrderBy) && !key.Is(sqltree.Desc) && !key.Is(sqltree.NullsFirst), r.fixed(key))
		})
	}
	return sqltree.Aggregate.With(name, distinct, sqltree.List.Of(args...), order)
}

func (r *rewriter) infix(n *sqltree.Node) form {
	if len(n.Args) != 2 {
		return form{}
	}
	left, right := n.Args[0], n.Args[1]
	switch n.Text {
	case "+":
		return r.ifLong("add", left, right)
	case "-":
		return r.ifLong("sub", left, right)
	case "*":
		return r.ifLong("mul", left, right)
	case "=", "<>", "<", "<=", ">", ">=", "IS DISTINCT FROM", "IS NOT DISTINCT FROM":
		if isEquality(n) && r.partsOf(left, right) == 0 && !r.isUnrepeatable(n) {
			return form{node: r.bracketed(n)}
		}
		return form{node: r.comparison(n.Text, left, right)}
	}
	isIn, isQuantified := n.Text == "IN" || n.Text == "NOT IN", strings.HasSuffix(n.Text, " ANY") || strings.HasSuffix(n.Text, " ALL")
	switch {
	case right.Is(sqltree.Group) && right.Arg(0).Is(sqltree.Query) && (isIn || isQuantified):
		columns := slices.Clone(r.columns(right))
		for i, x := range fields(left)[:min(len(fields(left)), len(columns))] {
			columns[i] = max(columns[i], r.partsOf(x))
		}
		return form{node: sqltree.Infix.With(n.Text, r.row(left, columns), r.delivered(right, columns, r.fixed))}
	case isIn && right.Is(sqltree.Group) && r.partsOf(left)+r.partsOf(right.Args...) > 0:
		return form{node: sqltree.Infix.With(n.Text, r.asLong(left), right.MapArgs(r.asLong))}
	case isQuantified && r.long[left] == 0 && r.hasOwnScale(left):
		t, _ := r.typeOf(left)
		return form{node: sqltree.Infix.With(n.Text, keepingDigits(r.asLong(left), t, false), r.fixed(right))}
	case isMembership(n) && !r.isUnrepeatable(n):
		return form{node: r.membership(n)}
	}
	return form{}
}

// fields returns those of a row, or any other expression by itself.
func fields(n *sqltree.Node) []*sqltree.Node {
	if n.Is(sqltree.Group) && len(n.Args) > 1 {
		return n.Args
	}
	return []*sqltree.Node{n}
}

// row rewrites the fields of n, to long numbers where columns has an estimate.
func (r *rewriter) row(n *sqltree.Node, columns []int) *sqltree.Node {
	all := slices.Clone(fields(n))
	for i, x := range all {
		all[i] = r.item(x, columns, i, r.fixed)
	}
	if len(all) == 1 {
		return all[0]
	}
	return sqltree.Group.Of(all...)
}

// comparison returns nil if it has no long number.
func (r *rewriter) comparison(op string, left, right *sqltree.Node) *sqltree.Node {
	if left.IsCall("pg_numeric_compare") && r.partsOf(left.Args...) > 0 {
		return sqltree.Infix.With(op, r.asLong(left.Args[0]), r.asLong(left.Args[1]))
	}
	lefts, rights := fields(left), fields(right)
	if len(lefts) != len(rights) || r.partsOf(lefts...)+r.partsOf(rights...) == 0 {
		return nil
	}
	if len(lefts) == 1 && (r.isCoarser(left, right) || r.isCoarser(right, left)) {
		return sqltree.Infix.With(op, r.odd(left), r.odd(right))
	}
	columns := make([]int, len(lefts))
	for i := range columns {
		columns[i] = r.partsOf(lefts[i], rights[i])
	}
	return sqltree.Infix.With(op, r.row(left, columns), r.row(right, columns))
}

// odd rounds n to an odd last digit before the casts that a comparison has added.
func (r *rewriter) odd(n *sqltree.Node) *sqltree.Node {
	if r.uncast(n) != n {
		return n.MapArgs(r.odd)
	}
	return r.rounded(n, "odd")
}

// isCoarser reports whether x is a DECIMAL with fewer places than the type of the long number y. Rounding y
// to an odd last digit then preserves their order, so that x, which may be a column of many rows, needs no
// conversion.
func (r *rewriter) isCoarser(x, y *sqltree.Node) bool {
	if r.natural(x).isLong() || isParameter(r.uncast(x)) {
		return false
	}
	coarse, known := r.typeOf(r.uncast(x))
	if ungrouped(x).Is(sqltree.Constant) {
		coarse, known = datum.DecimalType(maxDigits, uint8(r.scaleOf(x))), true
	}
	fine, isKnown := r.typeOf(r.uncast(y))
	return known && isKnown && coarse.Scale < fine.Scale
}
