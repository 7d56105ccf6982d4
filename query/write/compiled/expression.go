// Package compiled keeps the programs of the expressions of a prepared write.
//
// The inputs of an expression are its parameters and its calls of functions such as now(). A kept program
// reads them as further columns, so it serves all values of the same types. This requires PostgreSQL's
// dialect, in which each parameter has a type. If the meaning of an expression may depend on the value
// of an input, no program is kept, and the caller compiles the expression with literals.
package compiled

import (
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/plan/bind"
)

const (
	maxVariants = 8
	// inputPrefix begins the name of the column of an input. Its number follows.
	inputPrefix = "$"
)

// Expression has the programs of one expression. The zero value is ready to use, and nil keeps nothing.
// It is safe for concurrent use.
type Expression struct{ newest atomic.Pointer[variant] }

// variant is an expression that is compiled for some types of inputs. It is immutable.
type variant struct {
	inputs    []expr.Node
	signature string
	node      expr.Node     // with columns in place of the inputs
	program   *expr.Program // nil if the expression needs the values
	width     int           // the number of columns before the inputs
	bound     *bound        // may be nil
	compares  bool          // with literals for its inputs, it may have a limit

	older *variant
	count int // of the older ones
}

// Compiler compiles an expression, which it may change first.
type Compiler func(n expr.Node, fields []datum.Field) (expr.Node, *expr.Program, error)

// Program is a program with the inputs of one execution. If only Program is set, it has no inputs.
type Program struct {
	*expr.Program
	of     *variant
	values []datum.Value
}

// For returns the program of n for a call. n, fields and compile must be the same in all calls. ok is false
// if the caller has to compile n itself, which also gives it the error if there is one.
func (e *Expression) For(c *call.Call, n expr.Node, fields func() []datum.Field, compile Compiler) (_ Program, ok bool) {
	if e == nil {
		return Program{}, false
	}
	newest := e.newest.Load()
	var inputs []expr.Node
	if newest != nil {
		inputs = newest.inputs
	} else {
		inputs = Inputs(n)
	}
	values := make([]datum.Value, len(inputs))
	for i, input := range inputs {
		if values[i], ok = valueOf(c, input); !ok {
			return Program{}, false
		}
	}
	signature, v := bind.AppendSignature(make([]byte, 0, 64), values), newest
	for v != nil && v.signature != string(signature) {
		v = v.older
	}
	if v == nil {
		v = &variant{inputs: inputs, signature: string(signature)}
		v.compile(c, n, fields(), values, compile)
		if newest != nil && newest.count+1 < maxVariants {
			v.older, v.count = newest, newest.count+1
		}
		e.newest.Store(v)
	}
	if v.program == nil {
		return Program{}, false
	}
	return Program{v.program, v, values}, true
}

// Inputs returns the inputs of n, which may be nil.
func Inputs(n expr.Node) (inputs []expr.Node) {
	replaceInputs(n, func(input expr.Node) expr.Node {
		inputs = append(inputs, input)
		return input
	})
	return inputs
}

func replaceInputs(n expr.Node, by func(expr.Node) expr.Node) expr.Node {
	return expr.Replace(n, func(n expr.Node) expr.Node {
		switch x := n.(type) {
		case expr.Param:
			return by(n)
		case expr.Call:
			if k := builtin.FunctionKindOf(x.Name); k == funckind.Clock || k == funckind.Random || k == funckind.Caller {
				return by(n)
			}
		}
		return nil
	})
}

// valueOf evaluates an input. ok is false if a literal of the value has rules of its own; see expr.Widen.
func valueOf(c *call.Call, input expr.Node) (v datum.Value, ok bool) {
	if p, isParam := input.(expr.Param); isParam && p.Number >= 1 && p.Number <= len(c.Params) {
		v = c.Params[p.Number-1]
	} else {
		fixed, err := c.Fix(input)
		l, isLiteral := fixed.(expr.Literal)
		if err != nil || !isLiteral {
			return v, false
		}
		v = l.Value
	}
	_, isDocument := v.Document()
	switch k := v.Kind(); {
	case isDocument, expr.IsFractionText(v):
		return v, false
	case k == datum.Text:
		return v, !isPadded(v)
	case k == datum.Decimal:
		return v, !datum.IsWholeLiteral(v)
	case k == datum.List:
		return v, datum.TypeOf(v).Equal(datum.CommonType(v)) && !slices.ContainsFunc(v.List(), isPadded)
	}
	return v, true
}

func isPadded(v datum.Value) bool { return v.Kind() == datum.Text && strings.HasSuffix(v.Str(), " ") }

// compile sets the program, unless n needs the values of its inputs.
func (v *variant) compile(c *call.Call, n expr.Node, fields []datum.Field, values []datum.Value, compile Compiler) {
	if slices.ContainsFunc(fields, func(f datum.Field) bool { return strings.HasPrefix(f.Name, inputPrefix) }) {
		return
	}
	v.width = len(fields)
	n, fields = expr.Rewrite(c.Widen(n, fields), c.ResolveCast), slices.Clip(fields)
	n = replaceInputs(n, func(expr.Node) expr.Node {
		i := len(fields) - v.width
		f := datum.Field{Name: inputPrefix + strconv.Itoa(i+1), Type: datum.CommonType(values[i])}
		if fields = append(fields, f); values[i].IsNull() {
			return expr.Literal{}
		}
		return expr.Column{Name: f.Name}
	})
	n, program, err := compile(n, fields)
	if err == nil && program.Misread() == nil && !v.needsTexts(n, program, fields) {
		v.node, v.program = n, program
		v.findBound(fields)
	}
}

// needsTexts reports whether an expression that reads the row has a text input that must be a literal.
// Such a text becomes a label next to an enum. As a regular expression or a format, it may be one that only
// DuckDB supports, which must be known before the write is proposed.
func (v *variant) needsTexts(n expr.Node, program *expr.Program, fields []datum.Field) (needs bool) {
	if !(Program{Program: program, of: v}).ReadsRow() {
		return false
	}
	isText := func(n expr.Node) bool {
		i, ok := inputAt(n)
		return ok && fields[v.width+i].Type.Base().Kind == datum.Text
	}
	enums := slices.ContainsFunc(program.Columns(), func(i int) bool { return fields[i].Type.BaseEnum() != nil })
	var visit func(n expr.Node, interpreted bool)
	visit = func(n expr.Node, interpreted bool) {
		switch x := n.(type) {
		case expr.Column:
			needs = needs || isText(n) && (interpreted || enums)
		case expr.Cast:
			if isText(x.X) && !interpreted {
				return
			}
		case expr.Call:
			interpreted = interpreted || !expr.ReturnsArgument(x.Name) && x.Name != "like_escape"
		case expr.Binary:
			_, compares := builtin.ComparisonOf(x.Op)
			interpreted = interpreted || !compares && !isLike(x) && !slices.Contains([]string{"||", "AND", "OR", "IS DISTINCT FROM", "= ANY"}, x.Op)
		}
		expr.MapChildren(n, func(child expr.Node) expr.Node {
			visit(child, interpreted)
			return child
		})
	}
	visit(n, false)
	return needs
}

// inputAt returns the index of the input for which n stands.
func inputAt(n expr.Node) (_ int, ok bool) {
	c, _ := n.(expr.Column)
	digits, ok := strings.CutPrefix(c.Name, inputPrefix)
	if !ok {
		return 0, false
	}
	number, err := strconv.Atoi(digits)
	return number - 1, err == nil
}

// ReadsRow reports whether the program may read a column that is not an input.
func (p Program) ReadsRow() bool {
	columns := p.Columns()
	return len(columns) > 0 && (p.of == nil || columns[0] < p.of.width)
}

// HasInputs reports whether the program needs a row from Over.
func (p Program) HasInputs() bool { return len(p.values) > 0 }

// Node returns the expression of a result of For with its inputs.
func (p Program) Node() expr.Node {
	return p.with(func(i int) expr.Node { return p.of.inputs[i] })
}

// Fixed returns the expression of a result of For with the values of its inputs.
func (p Program) Fixed() expr.Node {
	return p.with(func(i int) expr.Node { return expr.Literal{Value: p.values[i]} })
}

func (p Program) with(input func(int) expr.Node) expr.Node {
	if !p.HasInputs() {
		return p.of.node
	}
	return expr.Replace(p.of.node, func(n expr.Node) expr.Node {
		if i, ok := inputAt(n); ok {
			return input(i)
		}
		return nil
	})
}

// Over returns a row with the inputs, on which the program can be evaluated.
func (p Program) Over(row datum.Row) datum.Row {
	if !p.HasInputs() {
		return row
	}
	return &extendedRow{row, p.of.width, p.values}
}

type extendedRow struct {
	datum.Row
	width  int
	values []datum.Value
}

func (r *extendedRow) Column(i int) datum.Value {
	if i < r.width {
		return r.Row.Column(i)
	}
	return r.values[i-r.width]
}
