package expr

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/sql/suggest"
)

func (c *compiler) compile(n Node, filter bool) (_ *Program, err error) {
	defer operand.Catch(&err)
	var x operand.Operand
	before := c.Budget.Spent()
	if filter {
		x, err = c.bindFilter(n)
	} else {
		x, err = c.bind(n)
	}
	if err == nil {
		x, err = c.ColumnKind(x)
	}
	if c.Budget.Exceeded() {
		err = c.Budget.Err()
	}
	if err != nil {
		return nil, err
	}
	p, after := c.program(x), c.Budget.Spent()
	p.compiling = datum.Cost{Steps: after.Steps - before.Steps, Bytes: after.Bytes - before.Bytes}
	return p, nil
}

func (c *compiler) program(x operand.Operand) *Program {
	slices.Sort(c.Columns)
	return &Program{
		typ: x.Type, eval: x.Run(), columns: c.Columns, limit: x.Limit, misread: c.Misread, marks: c.Marks,
		fixed: c.Fixed, costly: c.Costly(),
	}
}

// compiler walks the tree of one expression, and builds an operand for each node.
type compiler struct {
	operand.Builder
	depth   int
	inInput bool // within a call of postgresInput
	again   bool // the nodes may have been bound before, so their literals are no new input

	scope *variable // the visible variables
	bound int       // the variables that have values while the current node is evaluated
}

// bindNode is bind without the limits on depth and cost.
func (c *compiler) bindNode(n Node) (operand.Operand, error) {
	switch n := n.(type) {
	case Literal:
		return c.bindLiteral(n)
	case *textUse:
		x, err := c.bindLiteral(Literal{Value: n.text})
		x.Use = n.castTo
		return x, err
	case Column:
		return c.bindColumn(n)
	case Param:
		return operand.Operand{}, problem.New(problem.BadRequest, "parameter $%d is not given", n.Number)
	case Unary:
		return c.bindUnary(n)
	case Binary:
		return c.bindBinary(n)
	case In:
		return c.bindIn(n)
	case Between:
		return c.bindBetween(n)
	case Case:
		return c.bindCase(n)
	case Cast:
		return c.bindCast(n)
	case Call:
		return c.bindCall(n)
	case Array:
		return c.bindArray(n)
	case Probe:
		return c.bindProbe(n)
	}
	return operand.Operand{}, problem.New(problem.Unsupported, "this kind of expression is not supported")
}

func (c *compiler) bindAll(ns []Node) ([]operand.Operand, error) {
	xs := make([]operand.Operand, len(ns))
	for i, n := range ns {
		var err error
		if xs[i], err = c.bind(n); err != nil {
			return nil, err
		}
	}
	return xs, nil
}

func (c *compiler) bindTwo(l, r Node) (a, b operand.Operand, err error) {
	if a, err = c.bind(l); err == nil {
		b, err = c.bind(r)
	}
	return a, b, err
}

// bindLiteral gives a constant the type that DuckDB gives its SQL text: 5 is an INTEGER, larger
// whole numbers are BIGINT or HUGEINT, and 0.5 is DECIMAL(2,1).
func (c *compiler) bindLiteral(n Literal) (operand.Operand, error) {
	v := n.Value
	t := datum.TypeOf(v)
	switch {
	case v.Kind().IsInteger():
		v = datum.IntegerLiteral(numeric.Int128Of(v.RawInt()))
		t = datum.TypeOfKind(v.Kind())
	case v.Kind() == datum.List:
		t = c.listLiteralType(v)
	case v.Kind() == datum.Decimal && datum.IsWholeLiteral(v):
		v, t = datum.HugeOf(v.Unscaled()), datum.TypeOfKind(datum.HugeInt)
	case v.Kind() == datum.Decimal && t.Precision == t.Scale && t.Precision < numeric.MaxPrecision:
		t.Precision++
	}
	x := operand.ConstantOf(v, t)
	x.Literal = true
	return x, nil
}

func (c *compiler) bindColumn(n Column) (operand.Operand, error) {
	i := c.find(n.Name)
	if i < 0 {
		return operand.Operand{}, c.unknownColumn(n.Name)
	}
	if !slices.Contains(c.Columns, i) {
		c.Columns = append(c.Columns, i)
	}
	x := operand.Computed(c.Fields[i].Type.Plain(), func(row datum.Row) (datum.Value, error) { return row.Column(i), nil })
	x.Column, x.Source = i, i+1
	if c.inInput && x.Type.HoldsJSONB() {
		return c.inputDocument(x), nil
	}
	return x, nil
}

// find returns the index of the field called name, or -1. It prefers an exact match, then ignores
// case as DuckDB does.
func (c *compiler) find(name string) int {
	for i := range c.Fields {
		if c.Fields[i].Name == name {
			return i
		}
	}
	for i := range c.Fields {
		if strings.EqualFold(c.Fields[i].Name, name) {
			return i
		}
	}
	return -1
}

func (c *compiler) unknownColumn(name string) error {
	p := problem.New(problem.UnknownColumn, "column %q does not exist", problem.Shorten(name)).About(problem.Shorten(name))
	names := make([]string, len(c.Fields))
	for i, f := range c.Fields {
		names[i] = f.Name
	}
	if near := suggest.Closest(name, names); near != "" {
		return p.WithHint("did you mean %q?", near)
	}
	return p
}

func (c *compiler) bindCast(n Cast) (operand.Operand, error) {
	if !n.Type.Valid() {
		return operand.Operand{}, problem.New(problem.Unsupported, "cannot cast to %s", n.Type)
	}
	if x, ok, err := c.bindLongCast(n); ok {
		return x, err
	}
	if n.Type.Kind == datum.Blob && !c.PlainCasts {
		n.X, _ = joiningBytes(n.X)
	}
	x, err := c.bind(n.X)
	if err != nil {
		return operand.Operand{}, err
	}
	return c.ExplicitCast(x, n.Type, n.Try)
}

// postgresInput is the function with which PostgreSQL's dialect casts a text.
const postgresInput = "pg_input"

// inputDocument adapts a JSONB column from which postgresInput gets its text. An older definition
// such as (doc->>'n')::int reads it without scales, so that it continues to accept 2.0.
func (c *compiler) inputDocument(x operand.Operand) operand.Operand {
	c.Marks.Exact = true
	if !c.Inexact {
		return x
	}
	return operand.Strict1(x, x.Type, func(v datum.Value) (datum.Value, error) { return datum.WithoutScales(v), nil })
}

// listLiteralType returns the type of a list that is a parameter. In expressions that earlier
// releases have stored it is the type of the first element.
func (c *compiler) listLiteralType(v datum.Value) datum.Type {
	first, common := datum.TypeOf(v), datum.CommonType(v)
	if c.PlainCasts {
		return first
	}
	c.Marks.Casts = c.Marks.Casts || !first.Equal(common)
	return common
}

// bind binds a node and adds its cost to that of the program.
func (c *compiler) bind(n Node) (operand.Operand, error) {
	if c.depth++; c.depth > datum.MaxDepth {
		return operand.Operand{}, tooDeep()
	}
	defer func() { c.depth-- }()
	if c.Budget == nil {
		return c.bindNode(n)
	}
	if l, ok := n.(Literal); ok && !c.again {
		c.Budget.Grant(8 + int(datum.CostOf(l.Value).Steps/datum.StepsToPass))
	}
	if !c.Budget.Take(costToBind) {
		return operand.Operand{}, c.Budget.Err()
	}
	outer := c.Fixed
	c.Fixed = datum.Cost{}
	x, err := c.bindNode(n)
	if err == nil {
		if x.Type.IsRich() {
			c.Marks.Rich++
		}
		x = c.account(n, x)
	}
	c.Fixed = c.Fixed.Plus(outer)
	if c.Budget.Exceeded() {
		return operand.Operand{}, c.Budget.Err()
	}
	return x, err
}

// account completes c.fixed, which has the cost of the operands of n, and makes the operator that
// gets x pay for its size.
func (c *compiler) account(n Node, x operand.Operand) operand.Operand {
	if x.Constant {
		c.Fixed = datum.Cost{Steps: datum.StepsOfConstant}
	} else {
		c.Fixed.Steps += datum.StepsOfNode
		if evaluatesTwice(n) {
			c.Twice(datum.Cost{})
		}
	}
	if k := x.Type.Kind; c.depth == 1 || k != datum.Text && !k.IsJSON() && k != datum.Blob && k != datum.List {
		return x
	}
	if !x.Constant {
		c.Passed++
	}
	return c.Charge(x, datum.CostOf)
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

var costToBind = datum.Cost{Steps: 256, Bytes: 32}
