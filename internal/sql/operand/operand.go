// Package operand represents typed subexpressions as constants or closures, and casts, folds and
// meters them. Package builtin combines them.
package operand

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/typing"
)

// Func computes the value of an operand for a row.
type Func func(datum.Row) (datum.Value, error)

// Operand is an expression whose names and types are resolved, and whose casts are explicit.
type Operand struct {
	Type     datum.Type
	Eval     Func        // nil for a constant
	Value    datum.Value // of a constant
	Literal  bool        // written as a constant: adapts to the other operand's type
	Constant bool
	Partial  bool // constant although an operand is not, as in x AND FALSE
	Column   int  // index of the field if it is a plain column, else -1
	Source   int  // 1 + index of the field whose value it is, maybe in a wider type; 0: none
	Whole    bool // that field has integers, while typ has fractions too
	Limit    *Limit
	Use      func(to datum.Type) datum.Value // if not nil, observes the implicit cast of a literal and replaces its value
}

// ConstantOf returns a constant of type t.
func ConstantOf(v datum.Value, t datum.Type) Operand {
	return Operand{Type: t, Value: v, Constant: true, Column: -1}
}

// Folded returns a constant that was computed from the constants of.
func Folded(v datum.Value, t datum.Type, of ...Operand) Operand {
	x := ConstantOf(v, t)
	for _, y := range of {
		x.Partial = x.Partial || y.Partial
	}
	return x
}

// Computed returns an operand that is evaluated for each row.
func Computed(t datum.Type, eval Func) Operand { return Operand{Type: t, Eval: eval, Column: -1} }

// Run returns the function that computes x.
func (x Operand) Run() Func {
	if x.Constant {
		v := x.Value
		return func(datum.Row) (datum.Value, error) { return v, nil }
	}
	return x.Eval
}

// Static returns x's type in the form that the choice of overloads needs.
func (x Operand) Static() typing.Static {
	s := typing.Static{Type: x.Type}
	if !x.Literal {
		return s
	}
	switch k := x.Type.Kind; {
	case k == datum.Text:
		s.Literal = typing.StringLiteral
	case x.Value.IsNull():
	case k == datum.HugeInt:
		s.Literal, s.Value = typing.IntLiteral, x.Value.Unscaled()
	case k.IsInteger():
		s.Literal, s.Value = typing.IntLiteral, numeric.Int128Of(x.Value.RawInt())
	}
	return s
}

// Arguments holds the values of a call with up to three arguments.
type Arguments [3]datum.Value
