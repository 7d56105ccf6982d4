package pgfunc

import (
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/sqltree"
)

// Variable is Parameter for a variable of a routine. The type of a number has the digits of its value.
func Variable(name *sqltree.Node, t *pgvalue.Type) Expr {
	if t.OID == pgvalue.Numeric {
		return castAs(name, *t)
	}
	return Parameter(name, t)
}

// FromZero returns the array x with subscripts that begin at 0.
func (x Expr) FromZero() Expr {
	x.fromVector = true
	return x
}

// Assignable reports whether there is an assignment cast between two types.
func Assignable(from, to pgvalue.Type) bool { return canCast(from, to, Assignment) }
