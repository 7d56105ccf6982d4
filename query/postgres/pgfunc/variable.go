package pgfunc

import (
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// Variable is Parameter for a variable of a routine. The type of a number has the digits of its value.
func Variable(name *sqltree.Node, t *pgvalue.Type) Expr {
	if t.OID == pgvalue.Numeric {
		return castAs(name, *t)
	}
	x := Parameter(name, t)
	if base := baseOf(*t); base.OID == pgvalue.Numeric && scaleOf(base) > inputScale {
		x = fitNumeric(name, withBase(*t, numericOf(maxDigits, scaleOf(base), true)), "exact")
	}
	x.fromVector, x.Type.FromZero = t.FromZero, false
	return x
}

// LongVariable converts the text of a variable that has more decimal places than a quotient.
func LongVariable(text *sqltree.Node) Expr {
	return Unrounded(text, numericOf(maxDigits, computedScale, true))
}

// WithBase records in the type of an array whether its subscripts begin at 0.
func (x Expr) WithBase() Expr {
	x.Type.FromZero = x.fromVector
	return x
}

// Assignable reports whether there is an assignment cast between two types.
func Assignable(from, to pgvalue.Type) bool { return canCast(from, to, Assignment) }
