package write

import (
	"math"
	"strconv"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// A cast of a DOUBLE to a plain NUMERIC keeps 10 decimal places. For a small number, that is less than the 15
// significant digits that PostgreSQL keeps, so a write passes these as text. Apply must keep the cast, because
// it also replays the entries of earlier releases.
const (
	floatDigits = 15
	smallFloat  = 1e5
)

// keepsFloatDigits reports whether a column of type t takes the significant digits of a value.
func (s *statement) keepsFloatDigits(from datum.Kind, t datum.Type) bool {
	return from == datum.Double && t.Kind == datum.Decimal && t.KeepsDigits() && s.Writer.Has(feature.Conversions)
}

// withFloatDigits returns the value that a column of type t gets for v.
func (s *statement) withFloatDigits(v datum.Value, t datum.Type) datum.Value {
	if !s.keepsFloatDigits(v.Kind(), t) || !(math.Abs(v.Float()) < smallFloat) {
		return v
	}
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(v.Float(), 'g', floatDigits, 64), 64)
	return datum.TextOf(strconv.FormatFloat(rounded, 'f', -1, 64))
}

// floatDigitsOf is withFloatDigits for an expression that apply evaluates.
func floatDigitsOf(n expr.Node, t datum.Type) expr.Node {
	call := func(name string, args ...expr.Node) expr.Node { return expr.Call{Name: name, Args: args} }
	isSmall := expr.Binary{Op: "<", L: call("abs", n), R: expr.Literal{Value: datum.FloatOf(datum.Double, smallFloat)}}
	return expr.Case{
		Whens: []expr.When{{Cond: isSmall, Then: call("pg_float_digits", n, expr.Literal{Value: datum.BoolOf(false)})}},
		Else:  call("pg_long_text", expr.Cast{X: n, Type: t.Plain()}, expr.Literal{Value: datum.BoolOf(true)}),
	}
}
