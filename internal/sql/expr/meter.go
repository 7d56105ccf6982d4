package expr

// meter is the part of a compiler that makes a program pay for its work. Every operator pays for
// the size of its operands, which covers all that take linear time and memory. An operator that can
// take more must use charged or paying.
type meter struct {
	budget *Budget // pays for compiling; if nil, neither compiling nor the program has a limit
	fixed  Cost    // of each evaluation, whatever the row: for its nodes and constants
	passed int     // number of computed texts and lists that operators get
	priced bool    // an operator can take more than linear time or memory
	again  bool    // the nodes may have been bound before, so their literals are no new input
}

// costly reports whether the program can exceed a default Budget. One that cannot runs without.
func (m *meter) costly() bool {
	return m.budget != nil && (m.priced || m.passed > 4 || m.fixed.Steps > stepsPerRow)
}

// bind binds a node and adds its cost to that of the program.
func (c *compiler) bind(n Node) (operand, error) {
	if c.depth++; c.depth > maxDepth {
		return operand{}, tooDeep()
	}
	defer func() { c.depth-- }()
	if c.budget == nil {
		return c.bindNode(n)
	}
	if l, ok := n.(Literal); ok && !c.again {
		c.budget.Grant(8 + int(costOf(l.Value).Steps/stepsToPass))
	}
	if !c.budget.take(costToBind) {
		return operand{}, c.budget.err()
	}
	outer := c.fixed
	c.fixed = Cost{}
	x, err := c.bindNode(n)
	if err == nil {
		if x.typ.IsRich() {
			c.marks.rich++
		}
		x = c.account(n, x)
	}
	c.fixed = c.fixed.plus(outer)
	if c.budget.exceeded {
		return operand{}, c.budget.err()
	}
	return x, err
}

// account completes c.fixed, which has the cost of the operands of n, and makes the operator that
// gets x pay for its size.
func (c *compiler) account(n Node, x operand) operand {
	if x.constant {
		c.fixed = Cost{Steps: stepsOfConstant}
	} else {
		c.fixed.Steps += stepsOfNode
		if evaluatesTwice(n) {
			c.twice(Cost{})
		}
	}
	if k := x.typ.Kind; c.depth == 1 || k != Text && !k.IsJSON() && k != Blob && k != List {
		return x
	}
	if !x.constant {
		c.passed++
	}
	return c.charge(x, costOf)
}

// twice doubles the steps that were added to c.fixed since it was before.
func (c *compiler) twice(before Cost) {
	c.fixed.Steps = min(2*c.fixed.Steps-before.Steps, 1<<40)
}

// evaluatesTwice reports whether a node evaluates an operand twice, so that nesting it doubles the
// work.
func evaluatesTwice(n Node) bool {
	switch n := n.(type) {
	case Between:
		return true
	case Call:
		return n.Name == "nullif"
	}
	return false
}

// charged returns x in a form that pays price for its value before the operator gets that value.
func (c *compiler) charged(x operand, price func(Value) Cost) operand {
	c.priced = c.priced || !x.constant
	return c.charge(x, price)
}

func (c *compiler) charge(x operand, price func(Value) Cost) operand {
	if c.budget == nil {
		return x
	}
	if x.constant {
		cost := price(x.val)
		if err := c.budget.Spend(cost); err != nil { // the operator must not fold it
			return computed(x.typ, func(Row) (Value, error) { return Value{}, err })
		}
		c.fixed = c.fixed.plus(cost)
		return x
	}
	eval := x.eval
	x.eval = func(row Row) (Value, error) {
		v, err := eval(row)
		if b, ok := row.(*Budget); ok && err == nil && !b.take(price(v)) {
			return Value{}, b.err()
		}
		return v, err
	}
	return x
}

// lookedUp takes back what each evaluation would pay for the elements of an IN list, if member puts
// them into a hash table.
func (c *compiler) lookedUp(list []operand) {
	var refund Cost
	for _, x := range list {
		if !x.constant || !isHashed(x.typ.Kind) {
			return
		}
		refund = refund.plus(costOf(x.val)).plus(Cost{Steps: stepsOfConstant})
	}
	c.fixed = Cost{max(c.fixed.Steps-refund.Steps, 0), max(c.fixed.Bytes-refund.Bytes, 0)}
}

// isHashed reports whether finder looks values of a kind up in a hash table.
func isHashed(k Kind) bool {
	p := k.Physical()
	return p == PhysicalBytes && k != Interval || p == PhysicalBool || p.isInt()
}

// payingFn computes a value and charges b, which may be nil, before it does the work.
type payingFn func(b *Budget, v arguments) (Value, error)

// paying applies fn to up to three operands, also if they are NULL.
func (c *compiler) paying(t Type, fn payingFn, xs ...operand) operand {
	var constants arguments
	evals, constant := make([]evalFn, len(xs)), true
	for i, x := range xs {
		evals[i], constants[i], constant = x.run(), x.val, constant && x.constant
	}
	if constant {
		if v, err := fn(c.budget, constants); err == nil {
			return folded(v, t, xs...)
		}
	}
	c.priced = true
	return computed(t, func(row Row) (Value, error) {
		var vs arguments
		for i, eval := range evals {
			var err error
			if vs[i], err = eval(row); err != nil {
				return Value{}, err
			}
		}
		b, _ := row.(*Budget)
		return fn(b, vs)
	})
}

// payingStrict is paying for a function that returns NULL if an operand is NULL.
func (c *compiler) payingStrict(t Type, fn payingFn, xs ...operand) operand {
	n := len(xs)
	return c.paying(t, func(b *Budget, v arguments) (Value, error) {
		for i := range n {
			if v[i].kind == Null {
				return Value{}, nil
			}
		}
		return fn(b, v)
	}, xs...)
}

// costing returns fn as a function that pays price first.
func costing(price func(arguments) Cost, fn func(arguments) (Value, error)) payingFn {
	return func(b *Budget, v arguments) (Value, error) {
		if b != nil && !b.take(price(v)) {
			return Value{}, b.err()
		}
		return fn(v)
	}
}

// priced is strict for a function that can take more than linear time or memory.
func priced(t Type, price func(arguments) Cost, fn func(arguments) (Value, error), kinds ...Kind) binder {
	return func(c *compiler, name string, xs []operand) (operand, error) {
		if err := c.parameters(name, xs, kinds...); err != nil {
			return operand{}, err
		}
		if x, ok := nullArgument(t, xs...); ok {
			return x, nil
		}
		return c.payingStrict(t, costing(price, fn), xs...), nil
	}
}
