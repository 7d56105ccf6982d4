package expr

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/builtin"
)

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
		return (builtin.Exists(n.Name) || isMarker(n) || n.Name == attempt && len(n.Args) == 1) && allKnown(n.Args)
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
	_, ok := builtin.ComparisonOf(op)
	return ok
}
