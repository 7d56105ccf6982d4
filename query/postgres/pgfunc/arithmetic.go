package pgfunc

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

func infix(l *sqltree.Node, op string, r *sqltree.Node) *sqltree.Node {
	return sqltree.Group.Of(sqltree.Infix.With(op, l, r))
}

// overloadSet collects signatures.
type overloadSet []Signature

// add declares s for each of several names, and for each of several types that replace T in its
// declaration. $n in its template stands for the name.
func (o *overloadSet) add(names, types string, s Signature) {
	for name := range strings.FieldsSeq(names) {
		for t := range strings.SplitSeq(types, " ") {
			one := s
			one.Declaration = name + strings.ReplaceAll(s.Declaration, "T", t)
			one.Template = strings.NewReplacer("$n", name, "$T", pgvalue.Named(t).Held.String()).Replace(s.Template)
			*o = append(*o, one)
		}
	}
}

func (o *overloadSet) template(names, types, declaration, template string) {
	o.add(names, types, Signature{Declaration: declaration, Template: template})
}

func (o *overloadSet) emit(names, types, declaration string, f func(Call) Expr) {
	o.add(names, types, Signature{Declaration: declaration, Emit: func(_ *Env, c Call) (Result, error) { return Result{Expr: f(c)}, nil }})
}

const (
	integerTypes = "int2 int4 int8"
	floatTypes   = "float4 float8"
	numberTypes  = integerTypes + " numeric " + floatTypes
)

func arithmeticSignatures() []Signature {
	var o overloadSet
	for _, family := range []string{integerTypes, floatTypes} {
		for right := range strings.FieldsSeq(family) {
			o.emit("+ - * /", family, "(T, "+right+") T", binaryArithmetic)
		}
	}
	o.emit("+ - * /", "numeric", "(T, T) T", binaryArithmetic)
	o.emit("% mod", integerTypes+" numeric", "(T, T) T", binaryArithmetic)
	for names, template := range map[string]string{"+": "($1)", "-": "(- $1)", "@ abs": "abs($1)"} {
		o.emit(names, numberTypes, "(T) T", func(c Call) Expr { return Expr{Node: sqltree.Fill(template, c.Args[0].Node), Type: c.Args[0].Type} })
	}
	o.template("& |", integerTypes, "(T, T) T", "($1 $n $2)")
	o.template("#", integerTypes, "(T, T) T", "xor($1, $2)")
	o.template("~", integerTypes, "(T) T", "(~ $1)")
	o.template("<< >>", integerTypes, "(T, int4) T", "CAST(pg_shift($1, $2, '$n', '$T') AS $T)")
	o.template("gcd lcm", "int4 int8", "(T, T) T", "CAST($n($1, $2) AS $T)")
	return o
}

func binaryArithmetic(c Call) Expr {
	l, r, op := c.Args[0], c.Args[1], strings.Replace(c.Name, "mod", "%", 1)
	t := l.Type
	if t.OID == pgvalue.Numeric {
		return numericArithmetic(op, l, r)
	}
	if canCast(t, r.Type, Implicit) {
		t = r.Type
	}
	left, right := heldAs(l, t).Node, heldAs(r, t).Node
	unsafe := r.Constant == nil || slices.Contains([]string{"0", "-0", "-1"}, *r.Constant)
	switch {
	case op == "%" && unsafe:
		return castAs(sqltree.Call.With("pg_integer_mod", left, right), t)
	case op != "/":
	case unsafe && isIntegerType(t):
		return castAs(sqltree.Call.With("pg_integer_div", left, right), t)
	case unsafe:
		return castAs(sqltree.Call.With("pg_float_div", left, right), t)
	case isIntegerType(t):
		op = "//"
	}
	return Expr{Node: infix(left, op, right), Type: t}
}

func mathSignatures() []Signature {
	var o overloadSet
	o.emit("round trunc", "numeric", "(T, int4?) T", roundNumeric)
	o.emit("floor ceil ceiling", "numeric", "(T) T", roundNumeric)
	o.emit("sign", "numeric", "(T) T", func(c Call) Expr { return castAs(sqltree.Call.With("sign", c.Args[0].Node), numericOf(1, 0, false)) })
	o.emit("sqrt exp ln", "numeric", "(T) T", func(c Call) Expr { return computeNumeric(c.Name, c.Args...) })
	o.emit("^ pow power", "numeric", "(T, T) T", func(c Call) Expr { return computeNumeric("power", c.Args...) })
	o.emit("log", "numeric", "(T, T) T", func(c Call) Expr { return computeNumeric("log", c.Args...) })
	o.emit("log log10", "numeric", "(T) T", func(c Call) Expr { return computeNumeric("log", Expr{Node: sqltree.Fill("10")}, c.Args[0]) })
	o.emit("div", "numeric", "(T, T) T", func(c Call) Expr {
		return castAs(sqltree.Fill("pg_numeric_quotient($1, $2, 0, 0)", c.Args[0].plain(), c.Args[1].plain()), numericOf(maxDigits, 0, false))
	})
	o.emit("trim_scale", "numeric", "(T) T", func(c Call) Expr {
		x := c.Args[0]
		return Expr{Node: x.Node, Type: numericOf(int(x.Type.Held.Precision), scaleOf(x.Type), true)}
	})
	o.template("width_bucket", "numeric float8", "(T, T, T, int4) int4", "CAST(pg_numeric_bucket($*, 0, 0) AS INTEGER)")
	for names, template := range map[string]string{
		"floor ceil ceiling trunc cbrt atan sinh cosh tanh asinh": "$n($1)",
		"ln log10 sqrt exp sin cos tan cot asin acos acosh atanh": "$n(pg_float_domain($1, '$n'))",

		"log":     "log10(pg_float_domain($1, 'ln'))",
		"|/":      "sqrt(pg_float_domain($1, 'sqrt'))",
		"||/":     "cbrt($1)",
		"round":   "pg_float_round($1)",
		"sign":    "CAST(sign($1) AS DOUBLE)",
		"degrees": "($1 / CAST('0.017453292519943295' AS DOUBLE))",
		"radians": "($1 * CAST('0.017453292519943295' AS DOUBLE))",
	} {
		o.template(names, "float8", "(T) T", template)
	}
	o.template("^ pow power", "float8", "(T, T) T", "pow(pg_float_base($1, $2), $2)")
	o.template("atan2", "float8", "(T, T) T", "atan2($*)")
	o.template("pi", "float8", "() T", "CAST('3.141592653589793' AS DOUBLE)")
	o.template("random", "float8", "() T", "random()")
	return o
}
