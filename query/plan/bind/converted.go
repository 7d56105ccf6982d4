package bind

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/plan"
)

// convertedBounds returns the bounds of a comparison of a column with values of another type. It casts the
// values to the type of the column. That may round them, so the bounds admit more rows than the comparison.
func (b *binder) convertedBounds(condition expr.Node) []*plan.Bound {
	switch n := condition.(type) {
	case expr.In:
		if !n.Not {
			return b.converted(n.X, "=", n.List...)
		}
	case expr.Between:
		if low, high := b.converted(n.X, ">=", n.Low), b.converted(n.X, "<=", n.High); !n.Not && low != nil && high != nil {
			return append(low, high...)
		}
	case expr.Binary:
		return append(b.converted(n.L, n.Op, n.R), b.converted(n.R, mirrored[n.Op], n.L)...)
	}
	return nil
}

// converted is like comparison for convertedBounds.
func (b *binder) converted(x expr.Node, op string, values ...expr.Node) []*plan.Bound {
	c, isColumn := b.widenedColumn(x)
	relation, ok := relations[op]
	if !isColumn || !ok {
		return nil
	}
	x, t := plan.Ref(c), b.Fields[c].Type
	if t.Kind == datum.Date {
		return b.comparison(x, op, values...)
	}
	values = slices.Clone(values)
	for i, n := range values {
		if values[i] = b.nearest(n, t, relation); values[i] == nil {
			return nil
		}
	}
	if relation != plan.Equal {
		op = op[:1] + "="
	} else if t.Kind == datum.Real { // its index serves only ranges
		return append(b.comparison(x, ">=", values...), b.comparison(x, "<=", values...)...)
	}
	return b.comparison(x, op, values...)
}

// widenedColumn is plan.ColumnOf, but also accepts a cast that changes no value.
func (b *binder) widenedColumn(n expr.Node) (plan.Column, bool) {
	cast, isCast := n.(expr.Cast)
	if !isCast {
		return plan.ColumnOf(n)
	}
	c, ok := plan.ColumnOf(cast.X)
	if !ok {
		return c, false
	}
	from, to := b.Fields[c].Type, cast.Type
	return c, isExact(from) && isExact(to) && to.Scale >= from.Scale ||
		from.Kind == datum.Real && to.Kind == datum.Double || from.Kind == datum.Date && isTimestamp(to)
}

func isExact(t datum.Type) bool {
	return t.Kind == datum.Decimal || t.Kind == datum.SmallInt || t.Kind == datum.Integer || t.Kind == datum.BigInt
}

// nearest returns the number or list n as it bounds a column of type t, or nil if it cannot. A number outside
// the range of t equals no value, and otherwise stands for the end of that range.
func (b *binder) nearest(n expr.Node, t datum.Type, relation plan.Relation) expr.Node {
	if !isExact(t) && !t.Kind.IsFloat() {
		return nil
	}
	s, err := b.compile(n, false)
	if err != nil {
		return nil
	}
	if t.Kind.IsInteger() {
		t = bigint
	}
	of, cast := s.Type(), expr.Cast{X: n, Type: t.Plain(), Try: true}
	if t.MayHaveDigits() { // a long value can lie between a number and its rounded form
		cast.Type = datum.Unrounded(t)
	}
	if of.Elem != nil {
		of, cast.Type = *of.Elem, datum.ListType(cast.Type)
	}
	switch fits := isExact(t) && isExact(of) || t.Kind.IsFloat() && (of.Kind.IsFloat() || of.Kind.IsInteger()); {
	case !fits:
		return nil
	case relation == plan.Equal:
		return cast
	}
	end := func(op, text string) expr.When {
		sign := expr.Binary{Op: op, L: castTo(datum.Double, n), R: expr.Literal{Value: datum.FloatOf(datum.Double, 0)}}
		return expr.When{Cond: sign, Then: expr.Cast{X: expr.Literal{Value: datum.TextOf(text)}, Type: t}}
	}
	least, greatest := rangeOf(t)
	return expr.Call{Name: "coalesce", Args: []expr.Node{cast, expr.Case{Whens: []expr.When{end("<", least), end(">", greatest)}}}}
}

// rangeOf returns the extreme values of BIGINT, a decimal or a floating-point type.
func rangeOf(t datum.Type) (least, greatest string) {
	switch {
	case t.Kind.IsInteger():
		return "-9223372036854775808", "9223372036854775807"
	case t.Kind.IsFloat():
		return "-inf", "inf"
	}
	greatest = "0" + strings.Repeat("9", int(t.Precision-t.Scale)) + "." + strings.Repeat("9", int(t.Scale)) + "0"
	return "-" + greatest, greatest
}

// listsReals reports whether a bound lists values of a REAL column.
func (b *binder) listsReals(bound *plan.Bound) bool {
	return listsValues(bound) && b.Fields[bound.Column].Type.Kind == datum.Real
}
