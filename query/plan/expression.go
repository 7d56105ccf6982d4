package plan

import (
	"strconv"

	"kalamlog.dev/kalam/internal/sql/expr"
)

// Ref returns the node by which a bound expression reads c.
func Ref(c Column) expr.Node { return expr.Column{Name: strconv.Itoa(int(c))} }

// ColumnOf is the inverse of Ref.
func ColumnOf(n expr.Node) (Column, bool) {
	c, ok := n.(expr.Column)
	if !ok {
		return 0, false
	}
	id, _ := strconv.Atoi(c.Name)
	return Column(id), true
}

// LazyOf returns the definition of n if that is a lazy column, and otherwise nil.
func (q *Query) LazyOf(n expr.Node) *Lazy {
	if c, ok := ColumnOf(n); ok {
		return q.Lazy[c]
	}
	return nil
}

// Expand returns a bound expression with the inputs as they were written. by replaces its other columns.
func (q *Query) Expand(n expr.Node, by func(Column) expr.Node) expr.Node {
	return expr.Replace(n, func(n expr.Node) expr.Node {
		c, ok := ColumnOf(n)
		if !ok {
			return nil
		}
		for _, in := range q.Inputs {
			switch {
			case in.Column != c:
			case in.Call != nil:
				return *in.Call
			case in.Value != nil:
				return q.Expand(in.Value.Node, by)
			default:
				return expr.Param{Number: in.Param}
			}
		}
		return by(c)
	})
}
