package operand

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// Costly reports whether the program can exceed a default Budget. One that cannot runs without.
func (c *Builder) Costly() bool {
	return c.Budget != nil && (c.Priced || c.Passed > 4 || c.Fixed.Steps > meter.StepsPerRow)
}

// Twice doubles the steps that were added to c.fixed since it was before.
func (c *Builder) Twice(before datum.Cost) {
	c.Fixed.Steps = min(2*c.Fixed.Steps-before.Steps, 1<<40)
}

// Charged returns x in a form that pays price for its value before the operator gets that value.
func (c *Builder) Charged(x Operand, price func(datum.Value) datum.Cost) Operand {
	c.Priced = c.Priced || !x.Constant
	return c.Charge(x, price)
}

// Charge is Charged for a price that is linear in the size of the value.
func (c *Builder) Charge(x Operand, price func(datum.Value) datum.Cost) Operand {
	if c.Budget == nil {
		return x
	}
	if x.Constant {
		cost := price(x.Value)
		if err := c.Budget.Spend(cost); err != nil { // the operator must not fold it
			return Computed(x.Type, func(datum.Row) (datum.Value, error) { return datum.Value{}, err })
		}
		c.Fixed = c.Fixed.Plus(cost)
		return x
	}
	eval := x.Eval
	x.Eval = func(row datum.Row) (datum.Value, error) {
		v, err := eval(row)
		if b, ok := row.(*meter.Budget); ok && err == nil && !b.Take(price(v)) {
			return datum.Value{}, b.Err()
		}
		return v, err
	}
	return x
}

// LookedUp takes back what each evaluation would pay for the elements of an IN list, if member puts
// them into a hash table.
func (c *Builder) LookedUp(list []Operand) {
	var refund datum.Cost
	for _, x := range list {
		if !x.Constant || !IsHashed(x.Type.Kind) {
			return
		}
		refund = refund.Plus(datum.CostOf(x.Value)).Plus(datum.Cost{Steps: datum.StepsOfConstant})
	}
	c.Fixed = datum.Cost{Steps: max(c.Fixed.Steps-refund.Steps, 0), Bytes: max(c.Fixed.Bytes-refund.Bytes, 0)}
}

// IsHashed reports whether finder looks values of a kind up in a hash table.
func IsHashed(k datum.Kind) bool {
	p := k.Physical()
	return p == datum.PhysicalBytes && k != datum.Interval || p == datum.PhysicalBool || p.IsInt()
}

// PayingFunc computes a value and charges b, which may be nil, before it does the work.
type PayingFunc func(b *meter.Budget, v Arguments) (datum.Value, error)

// Paying applies fn to up to three operands, also if they are NULL.
func (c *Builder) Paying(t datum.Type, fn PayingFunc, xs ...Operand) Operand {
	var constants Arguments
	evals, constant := make([]Func, len(xs)), true
	for i, x := range xs {
		evals[i], constants[i], constant = x.Run(), x.Value, constant && x.Constant
	}
	if constant {
		if v, err := fn(c.Budget, constants); err == nil {
			return Folded(v, t, xs...)
		}
	}
	c.Priced = true
	return Computed(t, func(row datum.Row) (datum.Value, error) {
		var vs Arguments
		for i, eval := range evals {
			var err error
			if vs[i], err = eval(row); err != nil {
				return datum.Value{}, err
			}
		}
		b, _ := row.(*meter.Budget)
		return fn(b, vs)
	})
}

// PayingStrict is paying for a function that returns NULL if an operand is NULL.
func (c *Builder) PayingStrict(t datum.Type, fn PayingFunc, xs ...Operand) Operand {
	n := len(xs)
	return c.Paying(t, func(b *meter.Budget, v Arguments) (datum.Value, error) {
		for i := range n {
			if v[i].IsNull() {
				return datum.Value{}, nil
			}
		}
		return fn(b, v)
	}, xs...)
}
