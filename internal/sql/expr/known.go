package expr

import (
	"fmt"
	"slices"
)

// ErrUnknown is the ErrMalformed of an encoding with a version, node or type that this release
// never writes.
var ErrUnknown = fmt.Errorf("%w: unknown version, node or type", ErrMalformed)

// IsKnown reports whether this release has the kinds of t and of its elements.
func (t Type) IsKnown() bool { return t.Kind.isKnown() && (t.Elem == nil || t.Elem.IsKnown()) }

// isKnown is false for the numbers that later column types will get.
func (k Kind) isKnown() bool { return k == Null || k >= tinyInt || entries[k].name != "" }

// SurelyKnown is a quick check that compiling n finds all its functions and operators. If it
// returns false, only compiling can tell. n may be nil.
func SurelyKnown(n Node) bool {
	switch n := n.(type) {
	case Unary:
		return isCommonUnary(n.Op) && SurelyKnown(n.X)
	case Binary:
		return isCommonBinary(n.Op) && SurelyKnown(n.L) && SurelyKnown(n.R)
	case In:
		return SurelyKnown(n.X) && allKnown(n.List)
	case Between:
		return SurelyKnown(n.X) && SurelyKnown(n.Low) && SurelyKnown(n.High)
	case Case:
		unsure := func(w When) bool { return !SurelyKnown(w.Cond) || !SurelyKnown(w.Then) }
		return SurelyKnown(n.Operand) && SurelyKnown(n.Else) && !slices.ContainsFunc(n.Whens, unsure)
	case Cast:
		return SurelyKnown(n.X)
	case Call:
		f := functionOf(n.Name)
		return (f != nil && f.bind != nil || isMarker(n) || n.Name == attempt && len(n.Args) == 1) && allKnown(n.Args)
	case Array:
		return allKnown(n.Elems)
	}
	return true
}

func allKnown(ns []Node) bool {
	return !slices.ContainsFunc(ns, func(n Node) bool { return !SurelyKnown(n) })
}

func isCommonUnary(op string) bool {
	return op == "-" || op == "NOT" || op == "IS NULL" || op == "IS NOT NULL" || op == "IS TRUE"
}

func isCommonBinary(op string) bool {
	switch op {
	case "AND", "OR", "+", "-", "*", "/", "//", "%", "||", "LIKE", "->", "->>", "IS DISTINCT FROM", "IS NOT DISTINCT FROM":
		return true
	}
	_, ok := comparisonOf(op)
	return ok
}
