package builtin

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/typing"
)

// decimalArithmetic follows DuckDB's rules for the result's precision and scale.
func decimalArithmetic(c *operand.Builder, op string, a, b operand.Operand) (operand.Operand, error) {
	if x, ok := nullArgument(datum.Type{}, a, b); ok {
		return x, nil
	}
	ap, as, _ := typing.DecimalProperties(a.Type)
	bp, bs, _ := typing.DecimalProperties(b.Type)
	if op == "*" {
		return decimalProduct(c, a, b, datum.DecimalType(ap, as), datum.DecimalType(bp, bs))
	}
	t := datum.DecimalType(max(max(as, bs)+max(ap-as, bp-bs), ap, bp), max(as, bs))
	checked := false
	if op != "%" {
		t.Precision++
	}
	if t.Precision > numeric.MaxPrecision {
		if op == "%" {
			return numericArithmetic(c, op, a, b, datum.Double)
		}
		t.Precision, checked = numeric.MaxPrecision, true
	}
	xs := []operand.Operand{a, b}
	for i := range xs {
		p, s, _ := typing.DecimalProperties(xs[i].Type)
		to := t
		if xs[i].Type.Kind == datum.Decimal && s == t.Scale && numeric.StoreWidth(p) == numeric.StoreWidth(t.Precision) {
			to = xs[i].Type
		}
		var err error
		if xs[i], err = c.CastTo(xs[i], to); err != nil {
			return operand.Operand{}, err
		}
	}
	return operand.Strict2(xs[0], xs[1], t, decimalOperation(op, t, checked)), nil
}

func decimalOperation(op string, t datum.Type, checked bool) func(a, b datum.Value) (datum.Value, error) {
	return func(a, b datum.Value) (datum.Value, error) {
		if a.IsLong() || b.IsLong() {
			return longOperation(op, a.Exact(), b.Exact(), t)
		}
		x, y := a.Unscaled(), b.Unscaled()
		var r numeric.Int128
		ok := true
		switch op {
		case "+":
			r, ok = x.Add(y)
		case "-":
			r, ok = x.Sub(y)
		default:
			if y.IsZero() {
				return datum.Value{}, nil
			}
			_, r = x.QuoRem(y)
		}
		if !ok || checked && !numeric.FitsPrecision(r, t.Precision) {
			return datum.Value{}, overflow(op, a, b, t)
		}
		return datum.ScaledOf(r, t.Scale), nil
	}
}

// longOperation is decimalOperation for the values of a plain NUMERIC that exceed its scale.
func longOperation(op string, x, y datum.Exact, t datum.Type) (datum.Value, error) {
	switch {
	case op == "+":
		return x.Plus(y).In(t)
	case op == "-":
		return x.Minus(y).In(t)
	case y.IsZero():
		return datum.Value{}, nil
	}
	return x.Rem(y).In(t)
}

func decimalProduct(c *operand.Builder, a, b operand.Operand, at, bt datum.Type) (operand.Operand, error) {
	scale := at.Scale + bt.Scale
	if scale > numeric.MaxPrecision {
		return operand.Operand{}, problem.New(problem.OutOfRange, "%s * %s needs %d digits after the point, more than %d",
			at, bt, scale, numeric.MaxPrecision).WithHint("cast a side to DOUBLE or to a smaller scale")
	}
	t := datum.DecimalType(at.Precision+bt.Precision, scale)
	checked := false
	if t.Precision > 18 && max(at.Precision, bt.Precision) <= 18 && scale < 18 {
		t.Precision, checked = 18, true
	}
	if t.Precision > numeric.MaxPrecision {
		t.Precision, checked = numeric.MaxPrecision, true
	}
	a, b, err := castPair(c, a, b, factorType(a.Type, at, t), factorType(b.Type, bt, t))
	if err != nil {
		return operand.Operand{}, err
	}
	return operand.Strict2(a, b, t, func(x, y datum.Value) (datum.Value, error) {
		if x.IsLong() || y.IsLong() {
			return x.Exact().Times(y.Exact()).In(t)
		}
		r, ok := x.Unscaled().Mul(y.Unscaled())
		if !ok || checked && !numeric.FitsPrecision(r, t.Precision) {
			return datum.Value{}, overflow("*", x, y, t)
		}
		return datum.ScaledOf(r, t.Scale), nil
	}), nil
}

// factorType returns the type that a factor of a product of type t is cast to. It keeps the scale
// of the factor.
func factorType(from, as, t datum.Type) datum.Type {
	if from.Kind == datum.Decimal && numeric.StoreWidth(from.Precision) == numeric.StoreWidth(t.Precision) {
		return from
	}
	return datum.DecimalType(t.Precision, as.Scale)
}

// UnroundedPrefix starts the names of the numeric functions whose results keep their digits in a cast to a
// DECIMAL, as the values of a plain NUMERIC do. Only DuckDB rounds them.
const UnroundedPrefix = "pg_unrounded_"
