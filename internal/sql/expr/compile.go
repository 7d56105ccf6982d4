package expr

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// Bind replaces each parameter $n by params[n-1]. The error is a *problem.Error if there are too
// few params.
func Bind(n Node, params []datum.Value) (Node, error) {
	var failed error
	bound := Rewrite(n, func(n Node) Node {
		if cast, ok := n.(Cast); ok && cast.Type.Kind.IsJSON() {
			cast.X = asDocument(cast.X)
			return cast
		}
		p, ok := n.(Param)
		if !ok {
			return n
		}
		if p.Number < 1 || p.Number > len(params) {
			failed = problem.New(problem.BadRequest, "parameter $%d is not given", p.Number).
				WithHint("the request gives %d values in params", len(params))
			return n
		}
		if p.document {
			return asDocument(Literal{Value: params[p.Number-1]})
		}
		return Literal{Value: occurrence(params[p.Number-1])}
	})
	if failed != nil {
		return nil, failed
	}
	return bound, nil
}

// Compile resolves names, checks types and folds constants. It refuses what it cannot evaluate
// exactly as DuckDB does. The error is a *problem.Error: UnknownColumn, with a hint if a column has
// a similar name, UnknownFunction, TypeMismatch, InvalidValue, Unsupported or TooExpensive.
//
// The program evaluates the operands of AND, OR, CASE and COALESCE from left to right, and no more
// of them than it needs.
func Compile(n Node, fields []datum.Field) (*Program, error) {
	return CompileWithin(meter.DefaultBudget(), n, fields)
}

// CompileOutputWithin is CompileWithin for a column of a reply. An integer beyond BIGINT stays a
// HUGEINT, where Compile makes a DECIMAL of it. As in the reply of a SELECT, the values of this
// type are of kind BigInt if they fit, else of kind Decimal without digits after the point, else
// text.
func CompileOutputWithin(b *meter.Budget, n Node, fields []datum.Field) (*Program, error) {
	c := compiler{Builder: operand.Builder{Fields: fields, Budget: b}}
	x, err := c.bind(n)
	if err != nil {
		return nil, err
	}
	if x.Type.Kind != datum.HugeInt {
		return CompileWithin(b, n, fields)
	}
	shown := operand.Strict1(x, x.Type, func(v datum.Value) (datum.Value, error) { return datum.Shown(v), nil })
	return c.program(shown), nil
}

// CompileFilter is Compile for a WHERE clause. The result is cast to Bool, as in DuckDB.
func CompileFilter(n Node, fields []datum.Field) (*Program, error) {
	return CompileFilterWithin(meter.DefaultBudget(), n, fields)
}

// CompileWithin is Compile, but charges b for compiling and for folding constants. The
// expressions of one statement share a Budget in this way.
func CompileWithin(b *meter.Budget, n Node, fields []datum.Field) (*Program, error) {
	return (&compiler{Builder: operand.Builder{Fields: fields, Budget: b}}).compile(n, false)
}

// CompileFilterWithin is CompileFilter, but charges b.
func CompileFilterWithin(b *meter.Budget, n Node, fields []datum.Field) (*Program, error) {
	return (&compiler{Builder: operand.Builder{Fields: fields, Budget: b}}).compile(n, true)
}

// CompileStoredWithin is CompileStored, but charges b.
func CompileStoredWithin(b *meter.Budget, n Node, fields []datum.Field) (*Program, error) {
	return (&compiler{Builder: operand.Builder{Fields: fields, Stored: true, PlainCasts: true, Inexact: true, Budget: b}}).compile(n, false)
}

// CompileLocal is Compile for an expression that only this node evaluates.
func CompileLocal(n Node, fields []datum.Field) (*Program, error) {
	return CompileLocalWithin(meter.DefaultBudget(), n, fields)
}

// CompileLocalWithin is CompileLocal, but charges b.
func CompileLocalWithin(b *meter.Budget, n Node, fields []datum.Field) (*Program, error) {
	return (&compiler{Builder: operand.Builder{Fields: fields, Local: true, Budget: b}}).compile(n, false)
}

// CompileStoredLocal is CompileStored for an expression that was first compiled with CompileLocal.
func CompileStoredLocal(n Node, fields []datum.Field) (*Program, error) {
	b := operand.Builder{Fields: fields, Local: true, Stored: true, PlainCasts: true, Inexact: true, Budget: meter.DefaultBudget()}
	return (&compiler{Builder: b}).compile(n, false)
}

// Input is Constant for a value that a new statement gives: it also returns the error of
// Program.Misread.
func Input(b *meter.Budget, n Node) (datum.Value, error) { return evalConstant(b, n, true) }

func evalConstant(b *meter.Budget, n Node, input bool) (datum.Value, error) {
	if l, ok := n.(Literal); ok {
		return l.Value, nil
	}
	p, err := CompileWithin(b, n, nil)
	if err == nil && input {
		err = p.Misread()
	}
	switch {
	case err != nil:
		return datum.Value{}, err
	case b == nil:
		return p.Eval(datum.Values(nil))
	}
	return runWithin(b, p)
}

// CompileJSONB returns a program that calls f with the columns of its row. An argument that is not NULL
// in constants has that value in every row.
func CompileJSONB(f builtin.JSONBFunction, types []datum.Type, constants []datum.Value) (*Program, error) {
	c := compiler{Builder: operand.Builder{Budget: meter.DefaultBudget()}}
	xs := make([]operand.Operand, len(types))
	for i, t := range types {
		if v := constants[i]; v.Kind() != datum.Null {
			c.Budget.Grant(v.Size())
			xs[i] = operand.ConstantOf(v, t)
		} else {
			xs[i], c.Columns = operand.Computed(t, func(row datum.Row) (datum.Value, error) { return row.Column(i), nil }), append(c.Columns, i)
		}
	}
	x, err := f.Bind(&c.Builder, f.Name, xs)
	return c.program(x), err
}

// CompileInQuery compiles an expression or a condition of a query that only this node evaluates. The
// result may be a HUGEINT, which can be the type of a field, and which Shown converts for a reply.
func CompileInQuery(b *meter.Budget, n Node, fields []datum.Field, filter bool) (_ *Program, err error) {
	c := &compiler{Builder: operand.Builder{Fields: fields, Local: true, Budget: b}}
	if filter {
		return c.compile(n, true)
	}
	defer operand.Catch(&err)
	x, err := c.bind(n)
	if err != nil {
		return nil, err
	}
	if k := x.Type.Base().Kind; k == datum.TinyInt || k == datum.HugeInt && x.Type.Kind == datum.List {
		return nil, problem.New(problem.Unsupported, "the type %s is not supported here", x.Type)
	}
	return c.program(x), nil
}

// Constant evaluates an expression that refers to no column.
func Constant(n Node) (datum.Value, error) {
	if l, ok := n.(Literal); ok {
		return l.Value, nil
	}
	return evalConstant(meter.DefaultBudget(), n, false)
}
