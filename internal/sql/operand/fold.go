package operand

import "kalamlog.dev/kalam/internal/sql/datum"

// Fold1 applies fn to x, also if x is NULL. If x is constant and fn does not fail, the result is a
// constant.
func Fold1(x Operand, t datum.Type, fn func(datum.Value) (datum.Value, error)) Operand {
	if x.Constant {
		if v, err := fn(x.Value); err == nil {
			return Folded(v, t, x)
		}
		v := x.Value
		return Computed(t, func(datum.Row) (datum.Value, error) { return fn(v) })
	}
	eval := x.Eval
	return Computed(t, func(row datum.Row) (datum.Value, error) {
		v, err := eval(row)
		if err != nil {
			return datum.Value{}, err
		}
		return fn(v)
	})
}

// Strict1 is fold1 for a function that returns NULL for NULL.
func Strict1(x Operand, t datum.Type, fn func(datum.Value) (datum.Value, error)) Operand {
	return Fold1(x, t, func(v datum.Value) (datum.Value, error) {
		if v.IsNull() {
			return datum.Value{}, nil
		}
		return fn(v)
	})
}

// Strict2 applies fn to two operands. The result is NULL if an operand is.
func Strict2(a, b Operand, t datum.Type, fn func(a, b datum.Value) (datum.Value, error)) Operand {
	both := func(x, y datum.Value) (datum.Value, error) {
		if x.IsNull() || y.IsNull() {
			return datum.Value{}, nil
		}
		return fn(x, y)
	}
	switch {
	case a.Constant && b.Constant:
		if v, err := both(a.Value, b.Value); err == nil {
			return Folded(v, t, a, b)
		}
	case b.Constant && b.Value.Kind() != datum.Null:
		return rightConstant(a.Eval, b.Value, t, fn)
	}
	f, g := a.Run(), b.Run()
	return Computed(t, func(row datum.Row) (datum.Value, error) {
		x, err := f(row)
		if err != nil {
			return datum.Value{}, err
		}
		y, err := g(row)
		if err != nil {
			return datum.Value{}, err
		}
		return both(x, y)
	})
}

func rightConstant(eval Func, y datum.Value, t datum.Type, fn func(a, b datum.Value) (datum.Value, error)) Operand {
	return Computed(t, func(row datum.Row) (datum.Value, error) {
		x, err := eval(row)
		if err != nil || x.IsNull() {
			return datum.Value{}, err
		}
		return fn(x, y)
	})
}

// StrictN applies fn to any number of operands. The result is NULL if an operand is.
func StrictN(xs []Operand, t datum.Type, fn func([]datum.Value) (datum.Value, error)) Operand {
	return ApplyN(xs, t, func(vs []datum.Value) (datum.Value, error) {
		for _, v := range vs {
			if v.IsNull() {
				return datum.Value{}, nil
			}
		}
		return fn(vs)
	})
}

// ApplyN applies fn to any number of operands, also if they are NULL. fn must not keep the slice.
func ApplyN(xs []Operand, t datum.Type, fn func([]datum.Value) (datum.Value, error)) Operand {
	if v, ok := foldN(xs, fn); ok {
		return Folded(v, t, xs...)
	}
	evals := make([]Func, len(xs))
	for i, x := range xs {
		evals[i] = x.Run()
	}
	return Computed(t, func(row datum.Row) (datum.Value, error) {
		var buf [4]datum.Value
		vs := buf[:0]
		for _, eval := range evals {
			v, err := eval(row)
			if err != nil {
				return datum.Value{}, err
			}
			vs = append(vs, v)
		}
		return fn(vs)
	})
}

func foldN(xs []Operand, fn func([]datum.Value) (datum.Value, error)) (datum.Value, bool) {
	vs := make([]datum.Value, len(xs))
	for i, x := range xs {
		if !x.Constant {
			return datum.Value{}, false
		}
		vs[i] = x.Value
	}
	v, err := fn(vs)
	return v, err == nil
}
