package expr

import (
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
)

func (c *compiler) bindBetween(n Between) (operand.Operand, error) {
	r, err := c.between(n, builtin.And)
	if err != nil || !n.Not {
		return r, err
	}
	return builtin.Not(r), nil
}

// between binds X BETWEEN Low AND High: it joins X >= Low and X <= High.
func (c *compiler) between(n Between, join func(a, b operand.Operand) operand.Operand) (operand.Operand, error) {
	x, err := c.bind(n.X)
	if err != nil {
		return operand.Operand{}, err
	}
	low, high, err := c.bindTwo(n.Low, n.High)
	if err != nil {
		return operand.Operand{}, err
	}
	return builtin.Range(&c.Builder, x, low, high, join)
}

func (c *compiler) bindIn(n In) (operand.Operand, error) {
	if len(n.List) == 0 {
		return operand.Operand{}, problem.New(problem.SyntaxError, "IN needs at least one value")
	}
	xs, err := c.bindAll(append([]Node{n.X}, n.List...))
	if err != nil {
		return operand.Operand{}, err
	}
	return builtin.InList(&c.Builder, xs, n.Not)
}

func (c *compiler) bindCase(n Case) (operand.Operand, error) {
	conds := make([]operand.Operand, len(n.Whens))
	results := make([]operand.Operand, 1, len(n.Whens)+1)
	var err error
	for i, w := range n.Whens {
		cond := w.Cond
		if n.Operand != nil {
			cond = Binary{Op: "=", L: n.Operand, R: w.Cond}
		}
		again := c.again
		c.again = again || n.Operand != nil && i > 0
		if conds[i], err = c.bindFilter(cond); err != nil {
			return operand.Operand{}, err
		}
		c.again = again
		then, err := c.bind(w.Then)
		if err != nil {
			return operand.Operand{}, err
		}
		results = append(results, then)
	}
	results[0] = operand.ConstantOf(datum.Value{}, datum.Type{})
	if n.Else != nil {
		if results[0], err = c.bind(n.Else); err != nil {
			return operand.Operand{}, err
		}
	}
	return builtin.Conditional(&c.Builder, conds, results)
}

// bindCall binds a function call.
func (c *compiler) bindCall(n Call) (operand.Operand, error) {
	if isMarker(n) {
		return c.bindMarked(n)
	}
	if n.Name == postgresInput && !c.inInput {
		c.inInput = true
		defer func() { c.inInput = false }()
	}
	if x, ok, err := c.bindSpecial(n); ok {
		return x, err
	}
	xs, err := c.bindArguments(n)
	if err != nil {
		return operand.Operand{}, err
	}
	if n.Name == attempt && len(xs) == 1 {
		return c.bindAttempt(xs)
	}
	return builtin.CallFunction(&c.Builder, n.Name, xs)
}

// escapedPattern returns the two operands of LIKE pattern ESCAPE escape. PostgreSQL's grammar turns
// them into like_escape(pattern, escape).
func escapedPattern(n Binary) (pattern, escape Node, ok bool) {
	call, isCall := n.R.(Call)
	if !isCall || call.Name != "like_escape" || len(call.Args) != 2 || !strings.HasSuffix(n.Op, "LIKE") {
		return nil, nil, false
	}
	return call.Args[0], call.Args[1], true
}

// likeEscaped binds LIKE with ESCAPE as a function, as DuckDB does.
func (c *compiler) likeEscaped(op string, x, pattern, escape Node) (operand.Operand, error) {
	name := strings.ToLower(strings.Replace(op, "NOT ", "not_", 1)) + "_escape"
	return c.bindCall(Call{Name: name, Args: []Node{x, pattern, escape}})
}

func (c *compiler) bindArray(n Array) (operand.Operand, error) {
	xs, err := c.bindAll(n.Elems)
	if err != nil {
		return operand.Operand{}, err
	}
	return builtin.NewList(&c.Builder, xs)
}

func (c *compiler) bindUnary(n Unary) (operand.Operand, error) {
	if (n.Op == "IS NULL" || n.Op == "IS NOT NULL") && c.recordOf(n.X) != nil {
		return operand.ConstantOf(datum.BoolOf(n.Op == "IS NOT NULL"), datum.TypeOfKind(datum.Bool)), nil
	}
	x, err := c.bind(n.X)
	if err != nil {
		return operand.Operand{}, err
	}
	return builtin.UnaryOperator(&c.Builder, n.Op, x)
}

func (c *compiler) bindBinary(n Binary) (operand.Operand, error) {
	if pattern, escape, ok := escapedPattern(n); ok {
		return c.likeEscaped(n.Op, n.L, pattern, escape)
	}
	a, b, err := c.bindTwo(n.L, n.R)
	if err != nil {
		return operand.Operand{}, err
	}
	return builtin.BinaryOperator(&c.Builder, n.Op, a, b)
}

// bindFilter binds a condition for which NULL counts as FALSE, as in WHERE and WHEN. So an AND in
// it stops at the first operand that is not TRUE.
func (c *compiler) bindFilter(n Node) (operand.Operand, error) {
	x, ok := n.(Binary)
	if b, between := n.(Between); between && !b.Not {
		defer c.Twice(c.Fixed)
		return c.between(b, builtin.Both)
	}
	if !ok || x.Op != "AND" && x.Op != "OR" {
		cond, err := c.bind(n)
		if err != nil {
			return operand.Operand{}, err
		}
		c.Marks.Truth = c.Marks.Truth || cond.Type.Kind != datum.Bool && cond.Type.Kind != datum.Null
		return c.CastTo(cond, datum.TypeOfKind(datum.Bool))
	}
	if c.depth++; c.depth > datum.MaxDepth {
		return operand.Operand{}, tooDeep()
	}
	defer func() { c.depth-- }()
	a, err := c.bindFilter(x.L)
	if err != nil {
		return operand.Operand{}, err
	}
	b, err := c.bindFilter(x.R)
	if err != nil {
		return operand.Operand{}, err
	}
	if x.Op == "OR" {
		return builtin.Or(a, b), nil
	}
	return builtin.Both(a, b), nil
}

func tooDeep() error {
	return problem.New(problem.Unsupported, "the expression is nested more than %d deep", datum.MaxDepth)
}
