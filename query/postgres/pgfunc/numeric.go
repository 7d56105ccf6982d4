package pgfunc

import (
	"cmp"
	"math/big"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/digits"
)

// Each value of PostgreSQL's numeric has its own scale, while a DECIMAL expression has one for all
// rows. Where the scale depends on the value, the type is unscaled: it has one of the scales below,
// and is shown without trailing zeros.
const (
	maxDigits     = 38
	narrowDigits  = 18 // a DECIMAL of up to this precision has 64 bits
	inputScale    = 18 // of parameters and of casts from text; leaves room for any bigint
	computedScale = 20 // of quotients, roots, powers and logarithms
	productScale  = 24 // a product that needs more is rounded to computedScale
)

func numericOf(precision, scale int, unscaled bool) pgvalue.Type {
	held := datum.Type{Kind: datum.Decimal, Precision: uint8(min(max(precision, 1), maxDigits)), Scale: uint8(scale)}
	if unscaled {
		held.Width = 1
	}
	return pgvalue.Type{OID: pgvalue.Numeric, Held: held}
}

// Widened gives a numeric the greatest precision, for a value that grows in a recursive query.
func Widened(x Expr) Expr {
	if x.Type.OID != pgvalue.Numeric {
		return x
	}
	return implied(castAs(x.Node, numericOf(maxDigits, scaleOf(x.Type), isUnscaled(x.Type))))
}

func isUnscaled(t pgvalue.Type) bool { return t.OID == pgvalue.Numeric && t.Held.Width != 0 }

func scaleOf(t pgvalue.Type) int { return int(t.Held.Scale) }

// wholeDigits returns the number of digits before the decimal point of an exact type.
func wholeDigits(t pgvalue.Type) int {
	switch t.OID {
	case pgvalue.Int2:
		return 5
	case pgvalue.Int4:
		return 10
	case pgvalue.Int8:
		return 19
	}
	return int(t.Held.Precision) - scaleOf(t)
}

// inputType returns the type of a cast to t if the digits of its operand are unknown.
func inputType(t pgvalue.Type) pgvalue.Type {
	switch {
	case isUnscaled(t):
		return numericOf(maxDigits, max(inputScale, scaleOf(t)), true)
	case t.OID == pgvalue.Numeric:
		return t
	}
	return withoutModifier(t)
}

// implied marks the cast at the root of x if its type is a numeric without a scale.
func implied(x Expr) Expr {
	if isUnscaled(x.Type) {
		x.Node = sqltree.ImpliedCast(x.Node.Text, x.Node.Arg(0))
	}
	return x
}

// exactNumeric converts a number to the scale of t, or fails.
func exactNumeric(x Expr, t pgvalue.Type) Expr {
	if x.Type.IsArray() {
		return fitNumeric(x.plain(), t, "exact")
	}
	return fitNumeric(cmp.Or(digits.Stored(x.Node), x.plain()), t, "exact")
}

// fitNumeric converts a number or an array to the scale of t. If it would lose digits, the mode exact
// fails, and match returns a number that no narrower type has. The other modes are floor and ceil.
func fitNumeric(n *sqltree.Node, t pgvalue.Type, mode string) Expr {
	return castAs(sqltree.Call.With("pg_numeric_fit", n, sqltree.Int(scaleOf(baseOf(t))), sqltree.String.With(mode)), t)
}

// computeNumeric calls a function of pgeval that chooses the scale of its result.
func computeNumeric(name string, args ...Expr) Expr {
	return computeAtScale(computedScale, name, args...)
}

func computeAtScale(most int, name string, args ...Expr) Expr {
	least, list := 0, make([]*sqltree.Node, 0, len(args)+2)
	for _, x := range args {
		list = append(list, x.plain())
		if !isUnscaled(x.Type) {
			least = max(least, scaleOf(x.Type))
		} else if isFine(x.Type) {
			most = max(most, datum.FineScale)
		}
	}
	most = max(most, least)
	return castAs(sqltree.Call.With("pg_numeric_"+name, append(list, sqltree.Int(least), sqltree.Int(most))...), numericOf(maxDigits, most, true))
}

func numericProduct(l, r Expr) Expr {
	scale := scaleOf(l.Type) + scaleOf(r.Type)
	precision := wholeDigits(l.Type) + wholeDigits(r.Type) + scale
	if precision > maxDigits && scale > productScale {
		return implied(computeNumeric("mul", l, r))
	}
	t := numericOf(precision, scale, isUnscaled(l.Type) || isUnscaled(r.Type))
	if precision > narrowDigits && max(l.Type.Held.Precision, r.Type.Held.Precision) <= narrowDigits {
		// Otherwise the product would be limited to 64 bits.
		l = heldAs(l, numericOf(narrowDigits+1, scaleOf(l.Type), false))
		return castAs(infix(l.Node, "*", r.Node), t)
	}
	product := sqltree.Infix.With("*", l.Node, r.Node)
	product.Narrow = precision > maxDigits && isUnscaled(t) && scale > max(scaleOf(l.Type), scaleOf(r.Type))
	return Expr{Node: sqltree.Group.Of(product), Type: t}
}

// numericQuotient multiplies by the reciprocal of a constant such as 100, which is much faster, if
// PostgreSQL would not round any quotient.
func numericQuotient(l, r Expr) Expr {
	if !r.Bare.Is(sqltree.Constant) {
		return computeNumeric("div", l, r)
	}
	divisor, ok := new(big.Rat).SetString(r.Bare.Text)
	if !ok || divisor.Cmp(big.NewRat(1, 1)) < 0 {
		return computeNumeric("div", l, r)
	}
	places, finite := divisor.Inv(divisor).FloatPrec()
	if kept := 16 - (wholeDigits(l.Type)-1)/4*4; !finite || scaleOf(l.Type)+places > kept {
		return computeNumeric("div", l, r)
	}
	return numericProduct(l, castAs(sqltree.Constant.With(divisor.FloatString(places)), numericOf(places+1, places, true)))
}

// isFine reports whether t has the greatest scale with which a plain numeric column is read.
func isFine(t pgvalue.Type) bool {
	return isUnscaled(t) && t.Held.Precision == maxDigits && scaleOf(t) == datum.FineScale
}

func numericArithmetic(op string, l, r Expr) Expr {
	if r.Param != nil && isFine(l.Type) && (op == "+" || op == "-") {
		r = fitNumeric(r.Bare, pgvalue.Of(datum.GrownTo(datum.FineScale)), "exact")
	}
	t := covering([]pgvalue.Type{l.Type, r.Type})
	switch op {
	case "*":
		return numericProduct(l, r)
	case "/":
		return numericQuotient(l, r)
	case "%":
		return castAs(sqltree.Fill("pg_numeric_mod($1, $2, 0, $3)", l.Node, r.Node, sqltree.Int(scaleOf(t))), t)
	}
	return Expr{Node: infix(l.Node, op, r.Node), Type: numericOf(int(t.Held.Precision)+1, scaleOf(t), isUnscaled(t))}
}

// wouldKeepDigits reports whether a cast of x to a declared type might not round it. Package expr takes a cast
// that only adds decimal places for padding, and lets the long value of a column pass.
func wouldKeepDigits(x Expr, to pgvalue.Type) bool {
	isColumn := func(n *sqltree.Node) bool { return n.Is(sqltree.Path) || n.Is(sqltree.Name) }
	isComputed := x.Node.Is(sqltree.Cast) && x.Node.Arg(0).Is(sqltree.Call)
	return isUnscaled(baseOf(x.Type)) && !isUnscaled(to) && to.Held.MayHaveDigits() && to.Held.Scale >= to.Held.AsColumn().Scale &&
		!isComputed && x.Node.Contains(isColumn)
}

// roundNumeric translates round, trunc, floor and ceil.
func roundNumeric(c Call) Expr {
	x := rounded(c)
	x.Node.Narrow = true
	return x
}

// rounded returns a new cast.
func rounded(c Call) Expr {
	x, name, places, constant := c.Args[0], strings.TrimSuffix(c.Name, "ing"), 0, true
	second, whole := sqltree.Int(0), wholeDigits(x.Type)+1
	if len(c.Args) > 1 {
		second = c.Args[1].Node
		places, constant = c.Args[1].integer()
	}
	t := numericOf(whole+max(places, 0), max(places, 0), false)
	switch {
	case !constant || places > max(productScale, maxDigits-whole):
		t = numericOf(whole+scaleOf(x.Type), scaleOf(x.Type), true)
	case name == "round" && places >= 0 && !wouldKeepDigits(x, t):
		return castAs(x.plain(), t)
	case places == 0:
		return castAs(sqltree.Call.With(name, x.Node), t)
	}
	return castAs(sqltree.Call.With("pg_numeric_fit", x.plain(), second, sqltree.String.With(name)), t)
}
