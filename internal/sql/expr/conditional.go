package expr

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
)

// conditionalFunctions returns the functions that choose among their arguments.
func conditionalFunctions() []function {
	return []function{
		{
			call: "coalesce(value, ...)", about: "the first value that is not NULL", gives: "the common type of the arguments", example: "coalesce(NULL, 2, 3)",
			bind: atLeast(1, func(c *compiler, _ string, xs []operand) (operand, error) { return c.coalesce(xs) }),
		},
		{
			call: "ifnull(value, other)", about: "`value` if it is not NULL, otherwise `other`", gives: "the common type of the arguments", example: "ifnull(NULL, 'a')",
			bind: exactly(2, func(c *compiler, _ string, xs []operand) (operand, error) { return c.coalesce(xs) }),
		},
		{
			call: "nullif(value, other)", about: "NULL if the arguments are equal, otherwise `value`", gives: "the first argument's type", example: "nullif(1, 2)",
			bind: exactly(2, func(c *compiler, _ string, xs []operand) (operand, error) { return c.nullif(xs[0], xs[1]) }),
		},
		{
			call: "try(value)", about: "the value, or NULL if its evaluation fails, like `TRY_CAST` for a cast", gives: "the argument's type", example: "try(decode(encode('a')))",
			bind: exactly(1, func(_ *compiler, _ string, xs []operand) (operand, error) { return orNull(xs[0]), nil }),
		},
		{
			call: "greatest(value, ...)", about: "the largest value; NULLs are ignored", gives: "the common type of the arguments", example: "greatest(1, 3, NULL)",
			bind: atLeast(1, func(c *compiler, _ string, xs []operand) (operand, error) { return c.extreme(xs, true) }),
		},
		{
			call: "least(value, ...)", about: "the smallest value; NULLs are ignored", gives: "the common type of the arguments", example: "least('b', 'a')",
			bind: atLeast(1, func(c *compiler, _ string, xs []operand) (operand, error) { return c.extreme(xs, false) }),
		},
	}
}

func (c *compiler) bindCase(n Case) (operand, error) {
	conds := make([]operand, len(n.Whens))
	results := make([]operand, 1, len(n.Whens)+1)
	var err error
	for i, w := range n.Whens {
		cond := w.Cond
		if n.Operand != nil {
			cond = Binary{Op: "=", L: n.Operand, R: w.Cond}
		}
		again := c.again
		c.again = again || n.Operand != nil && i > 0
		if conds[i], err = c.bindFilter(cond); err != nil {
			return operand{}, err
		}
		c.again = again
		then, err := c.bind(w.Then)
		if err != nil {
			return operand{}, err
		}
		results = append(results, then)
	}
	results[0] = constantOf(Value{}, Type{})
	if n.Else != nil {
		if results[0], err = c.bind(n.Else); err != nil {
			return operand{}, err
		}
	}
	t, err := c.unify(results, "CASE")
	if err != nil {
		return operand{}, err
	}
	return choose(conds, results[1:], results[0], t), nil
}

// unify casts operands to their common type, which it determines from left to right.
func (c *compiler) unify(xs []operand, what string) (Type, error) {
	t := xs[0].static()
	for _, x := range xs[1:] {
		next, ok := maxType(t, x.static(), false)
		if !ok {
			return Type{}, problem.New(problem.TypeMismatch, "cannot mix %s and %s in %s", t.Type, x.typ, what).
				WithHint("add an explicit cast")
		}
		t = staticType{Type: next}
	}
	return t.Type, c.castAll(xs, t.Type)
}

// choose evaluates conditions until one is true, and then only the result that belongs to it.
func choose(conds, results []operand, otherwise operand, t Type) operand {
	type arm struct{ cond, then evalFn }
	arms := make([]arm, 0, len(conds))
	partial := !otherwise.constant || otherwise.partial
	for i := range conds {
		for _, x := range [...]operand{conds[i], results[i]} {
			partial = partial || !x.constant || x.partial
		}
	}
	for i := range conds {
		if conds[i].constant && (conds[i].val.kind == Null || conds[i].val.lo == 0) {
			continue
		}
		if conds[i].constant {
			otherwise = results[i]
			break
		}
		arms = append(arms, arm{conds[i].run(), results[i].run()})
	}
	if len(arms) == 0 {
		otherwise.typ, otherwise.literal, otherwise.partial, otherwise.column = t, false, partial, -1
		return otherwise
	}
	last := otherwise.run()
	return computed(t, func(row Row) (Value, error) {
		for i := range arms {
			v, err := arms[i].cond(row)
			if err != nil {
				return Value{}, err
			}
			if v.kind == Bool && v.lo != 0 {
				return arms[i].then(row)
			}
		}
		return last(row)
	})
}

// coalesce evaluates its operands until one is not NULL.
func (c *compiler) coalesce(xs []operand) (operand, error) {
	if len(xs) == 1 {
		return xs[0], nil
	}
	t, err := c.unify(xs, "COALESCE")
	if err != nil {
		return operand{}, err
	}
	if xs[0].constant && xs[0].val.kind != Null {
		x := folded(xs[0].val, t, xs...)
		for _, y := range xs {
			x.partial = x.partial || !y.constant
		}
		return x, nil
	}
	evals := make([]evalFn, len(xs))
	for i, x := range xs {
		evals[i] = x.run()
	}
	return computed(t, func(row Row) (Value, error) {
		for _, eval := range evals {
			if v, err := eval(row); err != nil || v.kind != Null {
				return v, err
			}
		}
		return Value{}, nil
	}), nil
}

// nullif binds NULLIF(a, b) as CASE WHEN a = b THEN NULL ELSE a END.
func (c *compiler) nullif(a, b operand) (operand, error) {
	equal, err := c.compare(2, a, b)
	if err != nil {
		return operand{}, err
	}
	null := constantOf(Value{}, a.typ)
	return choose([]operand{equal}, []operand{null}, a, a.typ), nil
}

// extreme binds greatest and least, which ignore NULLs.
func (c *compiler) extreme(xs []operand, greatest bool) (operand, error) {
	t, err := c.unify(xs, "GREATEST or LEAST")
	if err != nil {
		return operand{}, err
	}
	if len(xs) == 1 {
		xs[0].literal = false
		return xs[0], nil
	}
	// DuckDB compares the fields of intervals one by one here. Queries correct that for columns only.
	if t.Kind == Interval && !slices.ContainsFunc(c.columns, func(i int) bool { return c.fields[i].Type.Kind == Interval }) {
		return operand{}, selectOnlyError("GREATEST or LEAST of computed intervals")
	}
	want, compare := -1, t.Comparer()
	if greatest {
		want = 1
	}
	return applyN(xs, t, func(vs []Value) (Value, error) {
		best := Value{}
		for _, v := range vs {
			if v.kind != Null && (best.kind == Null || compare(v, best) == want) {
				best = v
			}
		}
		if best.kind == Real && best.float() == 0 {
			best.lo = 0 // DuckDB compares REALs by sort keys, which lose the sign of -0
		}
		return best, nil
	}), nil
}
