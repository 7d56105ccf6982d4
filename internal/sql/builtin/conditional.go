package builtin

import (
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/typing"
)

// conditionalFunctions returns the functions that choose among their arguments.
func conditionalFunctions() []function {
	return []function{
		{
			call: "coalesce(value, ...)", about: "the first value that is not NULL", gives: "the common type of the arguments", example: "coalesce(NULL, 2, 3)",
			bind: atLeast(1, func(c *operand.Builder, _ string, xs []operand.Operand) (operand.Operand, error) {
				return coalesce(c, xs)
			}),
		},
		{
			call: "ifnull(value, other)", about: "`value` if it is not NULL, otherwise `other`", gives: "the common type of the arguments", example: "ifnull(NULL, 'a')",
			bind: exactly(2, func(c *operand.Builder, _ string, xs []operand.Operand) (operand.Operand, error) {
				return coalesce(c, xs)
			}),
		},
		{
			call: "nullif(value, other)", about: "NULL if the arguments are equal, otherwise `value`", gives: "the first argument's type", example: "nullif(1, 2)",
			bind: exactly(2, func(c *operand.Builder, _ string, xs []operand.Operand) (operand.Operand, error) {
				return nullif(c, xs[0], xs[1])
			}),
		},
		{
			call: "try(value)", about: "the value, or NULL if its evaluation fails, like `TRY_CAST` for a cast", gives: "the argument's type", example: "try(decode(encode('a')))",
			bind: exactly(1, func(_ *operand.Builder, _ string, xs []operand.Operand) (operand.Operand, error) {
				return OrNull(xs[0]), nil
			}),
		},
		{
			call: "greatest(value, ...)", about: "the largest value; NULLs are ignored", gives: "the common type of the arguments", example: "greatest(1, 3, NULL)",
			bind: atLeast(1, func(c *operand.Builder, _ string, xs []operand.Operand) (operand.Operand, error) {
				return extreme(c, xs, true)
			}),
		},
		{
			call: "least(value, ...)", about: "the smallest value; NULLs are ignored", gives: "the common type of the arguments", example: "least('b', 'a')",
			bind: atLeast(1, func(c *operand.Builder, _ string, xs []operand.Operand) (operand.Operand, error) {
				return extreme(c, xs, false)
			}),
		},
	}
}

// Conditional builds CASE. results begins with the result of ELSE.
func Conditional(c *operand.Builder, conds, results []operand.Operand) (operand.Operand, error) {
	t, err := unify(c, results, "CASE")
	if err != nil {
		return operand.Operand{}, err
	}
	return choose(conds, results[1:], results[0], t), nil
}

// unify casts operands to their common type, which it determines from left to right.
func unify(c *operand.Builder, xs []operand.Operand, what string) (datum.Type, error) {
	t := xs[0].Static()
	for _, x := range xs[1:] {
		next, ok := typing.Common(t, x.Static(), false)
		if !ok {
			return datum.Type{}, problem.New(problem.TypeMismatch, "cannot mix %s and %s in %s", t.Type, x.Type, what).
				WithHint("add an explicit cast")
		}
		t = typing.Static{Type: next}
	}
	return t.Type, c.CastAll(xs, t.Type)
}

// choose evaluates conditions until one is true, and then only the result that belongs to it.
func choose(conds, results []operand.Operand, otherwise operand.Operand, t datum.Type) operand.Operand {
	type arm struct{ cond, then operand.Func }
	arms := make([]arm, 0, len(conds))
	partial := !otherwise.Constant || otherwise.Partial
	for i := range conds {
		for _, x := range [...]operand.Operand{conds[i], results[i]} {
			partial = partial || !x.Constant || x.Partial
		}
	}
	for i := range conds {
		if conds[i].Constant && (conds[i].Value.IsNull() || conds[i].Value.RawInt() == 0) {
			continue
		}
		if conds[i].Constant {
			otherwise = results[i]
			break
		}
		arms = append(arms, arm{conds[i].Run(), results[i].Run()})
	}
	if len(arms) == 0 {
		otherwise.Type, otherwise.Literal, otherwise.Partial, otherwise.Column = t, false, partial, -1
		return otherwise
	}
	last := otherwise.Run()
	return operand.Computed(t, func(row datum.Row) (datum.Value, error) {
		for i := range arms {
			v, err := arms[i].cond(row)
			if err != nil {
				return datum.Value{}, err
			}
			if v.Kind() == datum.Bool && v.RawInt() != 0 {
				return arms[i].then(row)
			}
		}
		return last(row)
	})
}

// coalesce evaluates its operands until one is not NULL.
func coalesce(c *operand.Builder, xs []operand.Operand) (operand.Operand, error) {
	if len(xs) == 1 {
		return xs[0], nil
	}
	t, err := unify(c, xs, "COALESCE")
	if err != nil {
		return operand.Operand{}, err
	}
	if xs[0].Constant && xs[0].Value.Kind() != datum.Null {
		x := operand.Folded(xs[0].Value, t, xs...)
		for _, y := range xs {
			x.Partial = x.Partial || !y.Constant
		}
		return x, nil
	}
	evals := make([]operand.Func, len(xs))
	for i, x := range xs {
		evals[i] = x.Run()
	}
	return operand.Computed(t, func(row datum.Row) (datum.Value, error) {
		for _, eval := range evals {
			if v, err := eval(row); err != nil || v.Kind() != datum.Null {
				return v, err
			}
		}
		return datum.Value{}, nil
	}), nil
}

// nullif binds NULLIF(a, b) as CASE WHEN a = b THEN NULL ELSE a END.
func nullif(c *operand.Builder, a, b operand.Operand) (operand.Operand, error) {
	equal, err := buildCompare(c, 2, a, b)
	if err != nil {
		return operand.Operand{}, err
	}
	null := operand.ConstantOf(datum.Value{}, a.Type)
	return choose([]operand.Operand{equal}, []operand.Operand{null}, a, a.Type), nil
}

// extreme binds greatest and least, which ignore NULLs.
func extreme(c *operand.Builder, xs []operand.Operand, greatest bool) (operand.Operand, error) {
	t, err := unify(c, xs, "GREATEST or LEAST")
	if err != nil {
		return operand.Operand{}, err
	}
	if len(xs) == 1 {
		xs[0].Literal = false
		return xs[0], nil
	}
	// DuckDB compares the fields of intervals one by one here. Queries correct that for columns only.
	if t.Kind == datum.Interval && !slices.ContainsFunc(c.Columns, func(i int) bool { return c.Fields[i].Type.Kind == datum.Interval }) {
		return operand.Operand{}, funckind.SelectOnlyError("GREATEST or LEAST of computed intervals")
	}
	want, compare := -1, t.Comparer()
	if greatest {
		want = 1
	}
	return operand.ApplyN(xs, t, func(vs []datum.Value) (datum.Value, error) {
		best := datum.Value{}
		for _, v := range vs {
			if v.Kind() != datum.Null && (best.IsNull() || compare(v, best) == want) {
				best = v
			}
		}
		if best.Kind() == datum.Real && best.RawFloat() == 0 {
			best = datum.FloatOf(datum.Real, 0) // DuckDB compares REALs by sort keys, which lose the sign of -0
		}
		return best, nil
	}), nil
}

// OrNull returns an operand that is NULL where x fails.
func OrNull(x operand.Operand) operand.Operand {
	if x.Constant {
		x.Literal = false
		return x
	}
	eval := x.Eval
	return operand.Computed(x.Type, func(row datum.Row) (datum.Value, error) {
		v, err := eval(row)
		if b, ok := row.(*meter.Budget); ok && b.Exceeded() {
			return datum.Value{}, b.Err()
		}
		if err != nil && errors.As(err, new(ProbeError)) {
			return datum.Value{}, err
		}
		if err != nil {
			return datum.Value{}, nil //nolint:nilerr // that is what it is for
		}
		return v, nil
	})
}

// ProbeError reports that a ProbeSet could not be read. Attempt does not turn it into NULL.
type ProbeError struct{ Err error }

func (e ProbeError) Error() string { return e.Err.Error() }

func (e ProbeError) Unwrap() error { return e.Err }
