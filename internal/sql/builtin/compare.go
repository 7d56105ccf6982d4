package builtin

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/typing"
)

// Comparison is a comparison operator, as the set of orderings that satisfy it: bit 0 is less, bit
// 1 equal, bit 2 greater.
type Comparison uint8

// ComparisonOf returns the comparison that an operator stands for.
func ComparisonOf(op string) (Comparison, bool) {
	switch op {
	case "=", "==":
		return 2, true
	case "<>", "!=":
		return 5, true
	case "<":
		return 1, true
	case "<=":
		return 3, true
	case ">":
		return 4, true
	case ">=":
		return 6, true
	}
	return 0, false
}

// of returns, as a BOOLEAN, whether the ordering -1, 0 or 1 satisfies the operator.
func (m Comparison) of(order int) datum.Value {
	return datum.RawIntOf(datum.Bool, int64(m>>(order+1)&1))
}

func (m Comparison) equality() bool { return m == 2 || m == 5 }

// mirrored returns the operator that gives the same answer with the operands exchanged.
func (m Comparison) mirrored() Comparison { return m&2 | m>>2&1 | m&1<<2 }

// align casts both sides of a comparison to their common type.
func align(c *operand.Builder, a, b operand.Operand, equality bool) (operand.Operand, operand.Operand, error) {
	t, ok := typing.ForComparison(a.Static(), b.Static(), equality)
	if !ok {
		return a, b, problem.New(problem.TypeMismatch, "cannot compare %s with %s", a.Type.Declared(), b.Type.Declared()).
			WithHint("add an explicit cast")
	}
	return castPair(c, a, b, t, t)
}

func buildCompare(c *operand.Builder, m Comparison, a, b operand.Operand) (operand.Operand, error) {
	a, b, err := align(c, a, b, m.equality())
	if err != nil {
		return operand.Operand{}, err
	}
	return compareOperands(m, a, b), nil
}

func compareOperands(m Comparison, a, b operand.Operand) operand.Operand {
	if a.Constant && !b.Constant {
		a, b, m = b, a, m.mirrored()
	}
	if !m.equality() && a.Type.BaseEnum() != nil {
		return compareEnums(m, a, b)
	}
	x := compareOrdered(m, a, b)
	x.Limit = comparedLimit(m, a, b)
	return x
}

// compareOrdered is compareOperands for operands of which only the right one may be constant.
func compareOrdered(m Comparison, a, b operand.Operand) operand.Operand {
	t := datum.TypeOfKind(datum.Bool)
	if b.Constant && b.Value.Kind() != datum.Null && !a.Constant && a.Column >= 0 {
		return operand.Computed(t, compareColumn(m, a.Column, b.Value))
	}
	return operand.Strict2(a, b, t, func(x, y datum.Value) (datum.Value, error) { return m.of(datum.CompareSame(x, y)), nil })
}

// compareColumn compares a column with a constant, with a function for each way to store a value.
func compareColumn(m Comparison, col int, k datum.Value) operand.Func {
	switch p := k.Kind().Physical(); {
	case p == datum.PhysicalBytes && !k.Kind().HasSortKey():
		return compareStringColumn(m, col, k.RawString())
	case p == datum.PhysicalFloat32 || p == datum.PhysicalFloat64:
		f := k.RawFloat()
		return func(row datum.Row) (datum.Value, error) {
			v := row.Column(col)
			if v.IsNull() {
				return datum.Value{}, nil
			}
			return m.of(datum.CompareFloat(v.RawFloat(), f)), nil
		}
	case !p.IsInt() && p != datum.PhysicalBool:
		return func(row datum.Row) (datum.Value, error) {
			v := row.Column(col)
			if v.IsNull() {
				return datum.Value{}, nil
			}
			return m.of(datum.CompareSame(v, k)), nil
		}
	}
	i := k.RawInt()
	return func(row datum.Row) (datum.Value, error) {
		v := row.Column(col)
		if v.IsNull() {
			return datum.Value{}, nil
		}
		return m.of(cmp.Compare(v.RawInt(), i)), nil
	}
}

func compareStringColumn(m Comparison, col int, s string) operand.Func {
	if !m.equality() {
		return func(row datum.Row) (datum.Value, error) {
			v := row.Column(col)
			if v.IsNull() {
				return datum.Value{}, nil
			}
			return m.of(strings.Compare(v.RawString(), s)), nil
		}
	}
	want := m == 2
	return func(row datum.Row) (datum.Value, error) {
		v := row.Column(col)
		if v.IsNull() {
			return datum.Value{}, nil
		}
		return datum.BoolOf((v.RawString() == s) == want), nil
	}
}

// buildDistinct binds IS [NOT] DISTINCT FROM.
func buildDistinct(c *operand.Builder, a, b operand.Operand, not bool) (operand.Operand, error) {
	a, b, err := align(c, a, b, true)
	if err != nil {
		return operand.Operand{}, err
	}
	return applyTwo(a, b, datum.TypeOfKind(datum.Bool), func(x, y datum.Value) (datum.Value, error) {
		if x.IsNull() || y.IsNull() {
			return datum.BoolOf((x.Kind() == y.Kind()) == not), nil
		}
		return datum.BoolOf((datum.CompareSame(x, y) == 0) == not), nil
	}), nil
}

// applyTwo applies fn to two operands, also if they are NULL.
func applyTwo(a, b operand.Operand, t datum.Type, fn func(a, b datum.Value) (datum.Value, error)) operand.Operand {
	if a.Constant && b.Constant {
		if v, err := fn(a.Value, b.Value); err == nil {
			return operand.Folded(v, t, a, b)
		}
	}
	f, g := a.Run(), b.Run()
	return operand.Computed(t, func(row datum.Row) (datum.Value, error) {
		x, err := f(row)
		if err != nil {
			return datum.Value{}, err
		}
		y, err := g(row)
		if err != nil {
			return datum.Value{}, err
		}
		return fn(x, y)
	})
}

// Range builds BETWEEN. join combines its two comparisons.
func Range(c *operand.Builder, x, low, high operand.Operand, join func(a, b operand.Operand) operand.Operand) (operand.Operand, error) {
	t, ok := typing.ForComparison(x.Static(), low.Static(), false)
	if ok {
		t, ok = typing.ForComparison(typing.Static{Type: t}, high.Static(), false)
	}
	if !ok {
		return operand.Operand{}, problem.New(problem.TypeMismatch, "cannot compare %s with %s and %s", x.Type, low.Type, high.Type).
			WithHint("add an explicit cast")
	}
	xs := []operand.Operand{x, low, high}
	if t.Kind == datum.List {
		return operand.Operand{}, problem.New(problem.Unsupported, "BETWEEN of lists is not supported").WithHint("use >= and <=")
	}
	if err := c.CastAll(xs, t); err != nil {
		return operand.Operand{}, err
	}
	from, to := compareOperands(6, xs[0], xs[1]), compareOperands(3, xs[0], xs[2])
	r := join(from, to)
	if xs[0].Source > 0 && t.Enum == nil && from.Limit != nil && to.Limit != nil {
		r.Limit = &operand.Limit{
			Column: from.Limit.Column, None: from.Limit.None || to.Limit.None,
			Low: from.Limit.Low, Above: from.Limit.Above, High: to.Limit.High, Below: to.Limit.Below,
		}
	}
	return r, nil
}

// InList builds xs[0] [NOT] IN (xs[1], ...).
func InList(c *operand.Builder, xs []operand.Operand, negated bool) (operand.Operand, error) {
	t := xs[0].Static()
	for _, x := range xs[1:] {
		next, ok := typing.ForComparison(t, x.Static(), true)
		if !ok {
			return operand.Operand{}, problem.New(problem.TypeMismatch, "cannot compare %s with %s", t.Type, x.Type).
				WithHint("add an explicit cast")
		}
		t = typing.Static{Type: next}
	}
	if err := c.CastAll(xs, t.Type); err != nil {
		return operand.Operand{}, err
	}
	c.LookedUp(xs[1:])
	r := member(xs[0], xs[1:])
	if negated {
		return Not(r), nil
	}
	return r, nil
}

// member binds x IN (list): true if an element equals x, else NULL if x or an element is NULL, else
// false. As in DuckDB all elements are evaluated.
func member(x operand.Operand, list []operand.Operand) operand.Operand {
	constants, null := make([]datum.Value, 0, len(list)), false
	for _, e := range list {
		if !e.Constant {
			return memberOf(x, list)
		}
		if e.Value.IsNull() {
			null = true
		} else {
			constants = append(constants, e.Value)
		}
	}
	absent := datum.BoolOf(false)
	if null {
		absent = datum.Value{}
	}
	find := finder(constants)
	r := operand.Strict1(x, datum.TypeOfKind(datum.Bool), func(v datum.Value) (datum.Value, error) {
		if find(v) {
			return datum.BoolOf(true), nil
		}
		return absent, nil
	})
	r.Limit = listedLimit(x, constants)
	return r
}

func memberOf(x operand.Operand, list []operand.Operand) operand.Operand {
	xs := append([]operand.Operand{x}, list...)
	return operand.ApplyN(xs, datum.TypeOfKind(datum.Bool), func(vs []datum.Value) (datum.Value, error) {
		if vs[0].IsNull() {
			return datum.Value{}, nil
		}
		absent := datum.BoolOf(false)
		for _, v := range vs[1:] {
			if v.IsNull() {
				absent = datum.Value{}
			} else if datum.CompareSame(vs[0], v) == 0 {
				return datum.BoolOf(true), nil
			}
		}
		return absent, nil
	})
}

// finder returns a function that tests whether a value is among vs, which are of one kind and not
// NULL.
func finder(vs []datum.Value) func(datum.Value) bool {
	const few = 8
	if len(vs) > few {
		switch p := vs[0].Kind().Physical(); {
		case p == datum.PhysicalBytes && vs[0].Kind() != datum.Interval:
			set := make(map[string]struct{}, len(vs))
			for _, v := range vs {
				set[datum.WithoutScales(v).RawString()] = struct{}{}
			}
			return func(v datum.Value) bool { _, ok := set[datum.WithoutScales(v).RawString()]; return ok }
		case p.IsInt() || p == datum.PhysicalBool:
			set := make(map[int64]struct{}, len(vs))
			for _, v := range vs {
				set[v.RawInt()] = struct{}{}
			}
			return func(v datum.Value) bool { _, ok := set[v.RawInt()]; return ok }
		}
	}
	return func(v datum.Value) bool {
		for i := range vs {
			if datum.CompareSame(v, vs[i]) == 0 {
				return true
			}
		}
		return false
	}
}

// compareEnums binds an ordering comparison. Keys and file statistics are in the order of the bytes,
// so its limit is the set of matching labels.
func compareEnums(m Comparison, a, b operand.Operand) operand.Operand {
	compare := a.Type.Comparer()
	x := operand.Strict2(a, b, datum.TypeOfKind(datum.Bool), func(x, y datum.Value) (datum.Value, error) { return m.of(compare(x, y)), nil })
	if e := a.Type.Enum; e != nil && b.Constant && b.Value.Kind() == datum.Text {
		var matching []datum.Value
		bound := slices.Index(e.Labels, b.Value.RawString())
		for i, label := range e.Labels {
			if m.of(cmp.Compare(i, bound)).Bool() {
				matching = append(matching, datum.TextOf(label))
			}
		}
		x.Limit = listedLimit(a, matching)
	}
	return x
}
