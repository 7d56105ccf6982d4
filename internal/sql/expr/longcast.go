package expr

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// PostgreSQL's dialect casts the results of some functions to a scale that suffices for the declared types of
// their operands. A definition or a live query keeps that translation when a column gets long values. These
// casts therefore keep the further digits, which only such values can cause. So do those of the functions
// with builtin.UnroundedPrefix.

// bindLongCast binds such a cast. ok is false for any other.
func (c *compiler) bindLongCast(n Cast) (_ operand.Operand, ok bool, _ error) {
	call, _ := n.X.(Call)
	t := n.Type.Plain()
	if n.Try || t.Kind != datum.Decimal || !t.MayHaveDigits() || t.Scale < t.AsColumn().Scale {
		return operand.Operand{}, false, nil
	}
	switch {
	case call.Name == "pg_long_guard" && len(call.Args) > 0: // only DuckDB needs the guard
		n.X = call.Args[0]
	case call.Name != "pg_numeric_mod" && call.Name != "pg_numeric_fit" && !strings.HasPrefix(call.Name, builtin.UnroundedPrefix):
		return operand.Operand{}, false, nil
	}
	x, err := c.bind(n.X)
	if err != nil {
		return x, true, err
	}
	exact := func(text datum.Value) (datum.Value, error) {
		v, err := datum.CastValue(text, t)
		if err == nil && text.Kind() == datum.Text {
			if own, err := datum.ParseOwn(text.Str(), t); err != nil {
				return own, err
			} else if own.IsLong() {
				return own.WithOwnDigits(0, own.String()), nil
			}
		}
		return v, err
	}
	if x = c.ChargedCast(x, t); !isComparand(call) {
		return operand.Fold1(x, t, exact), true, nil
	}
	given, err := c.bindNode(call.Args[0]) // without a charge, so that logged writes keep their cost
	if err != nil {
		return x, true, err
	}
	return operand.Strict2(x, given, t, func(rounded, given datum.Value) (datum.Value, error) {
		if given.Kind() == datum.Decimal {
			return datum.CastKeepingDigits(given, t)
		}
		return exact(rounded)
	}), true, nil
}

// isComparand reports whether a call rounds a parameter for a comparison with a column. That would misplace it
// among long values.
func isComparand(call Call) bool {
	if call.Name != "pg_numeric_fit" || len(call.Args) != 3 {
		return false
	}
	_, isParam := call.Args[0].(Param)
	_, isLiteral := call.Args[0].(Literal)
	mode, _ := call.Args[2].(Literal)
	return (isParam || isLiteral) && mode.Value.Kind() == datum.Text && (mode.Value.Str() == "floor" || mode.Value.Str() == "ceil")
}
