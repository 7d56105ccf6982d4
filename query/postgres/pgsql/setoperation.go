package pgsql

import (
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// setOperation is a UNION, INTERSECT or EXCEPT whose operands still have their own types.
type setOperation struct {
	operator    string
	left, right *query
	chained     bool // left needs no parentheses if it is a set operation
	narrowed    []narrowing
}

// narrowing is the cast of a number to a common type that has fewer integer digits.
type narrowing struct {
	cast   *sqltree.Node
	digits int // of the number
}

// combined converts the operands of o to the types of targets, and combines them.
func (a queryTranslator) combined(o *setOperation, targets []target) *sqltree.Node {
	term := func(t *query, chained bool) *sqltree.Node {
		t = a.convert(t, func(i int, x typed) typed {
			coerced := a.coerce(x, targets[i].Type, pgfunc.Implicit, -1)
			common := coerced
			if !a.release04 {
				common = pgfunc.Covered(coerced, targets[i].Type)
			}
			whole := max(integerDigits(x), integerDigits(coerced))
			if common.Type.OID == pgvalue.Numeric && whole > integerDigits(common) && common.Node.Is(sqltree.Cast) {
				o.narrowed = append(o.narrowed, narrowing{common.Node, whole})
			}
			return pgfunc.Unpadded(common)
		}, false)
		if t.with == nil && t.tail == (tail{}) && len(t.order) == 0 && (t.set == nil || chained) {
			return t.node()
		}
		return t.nested()
	}
	set := sqltree.Set.With(o.operator, term(o.left, o.chained), term(o.right, false))
	numerics(a).widen(o, plainDigits)
	return set
}

func integerDigits(x typed) int { return int(x.Type.Held.Precision - x.Type.Held.Scale) }

// plainDigits is the number of integer digits that a plain numeric column can have.
const plainDigits = 28

// widen lifts the limit of the common type from those operands of a set operation that have more than some
// integer digits. It makes the operation slower, so the rows of a subquery need more than plainDigits.
func (a numerics) widen(o *setOperation, least int) {
	if o == nil || !a.isExact() {
		return
	}
	for _, c := range o.narrowed {
		if c.digits > least {
			a.staging.exact.Widen(c.cast)
		}
	}
	a.widen(o.left.operation, least)
	a.widen(o.right.operation, least)
}
