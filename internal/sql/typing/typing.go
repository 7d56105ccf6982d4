// Package typing has DuckDB's rules for implicit casts, common types and the choice of overloads.
package typing

import (
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// LiteralClass says how a literal adapts to the type of the other operand.
type LiteralClass uint8

// The classes of literals.
const (
	NoLiteral     LiteralClass = iota // no literal: keeps its type
	StringLiteral                     // a string literal: takes the other operand's type
	IntLiteral                        // an integer literal: takes any integer type that holds it
)

// Static is the type of an operand, with what else the choice of overloads and common types
// depends on.
type Static struct {
	datum.Type
	Literal LiteralClass
	Value   numeric.Int128 // the value of an IntLiteral
}

// targetCost returns the cost of an implicit cast to a kind. The kind with the lowest cost is
// preferred.
func targetCost(k datum.Kind) int {
	if cost, _, _ := k.Implicit(); cost != 0 {
		return cost
	}
	return 110
}

// literalFits reports whether the integer literal u is in the range of k.
func literalFits(u numeric.Int128, k datum.Kind) bool {
	switch {
	case k.IsFloat() || k == datum.HugeInt:
		return true
	case k == datum.UBigInt:
		return u.Hi == 0
	case k == datum.UHugeInt:
		return !u.Negative()
	case k.IsInteger() || k == datum.UTinyInt || k == datum.USmallInt || k == datum.UInteger:
		low, high := datum.IntRange(k)
		i, ok := u.Int64()
		return ok && i >= low && i <= high
	}
	return false
}

// ImplicitCost returns the cost of an implicit cast, or -1 if there is none. The rules and the
// numbers are DuckDB's.
func ImplicitCost(from Static, to datum.Kind) int {
	switch {
	case from.Kind == datum.Null:
		if to == datum.JSON {
			return targetCost(datum.Text) + 1
		}
		return targetCost(to)
	case from.Enum != nil:
		return -1
	case from.Literal == StringLiteral:
		if to == datum.Decimal || to == datum.List || to == datum.AnyList || to == datum.Struct {
			return -1
		}
		if to == datum.Text {
			return 1
		}
		return 20
	case from.Literal == IntLiteral:
		if from.Kind == to {
			return 0
		}
		if literalFits(from.Value, to) {
			return targetCost(to) - 90
		}
	}
	return implicitKindCost(from.Kind, to)
}

func implicitKindCost(from, to datum.Kind) int {
	switch _, _, becomes := from.Implicit(); {
	case from == to || from == datum.List && to == datum.AnyList:
		return 0
	case from == datum.JSON && to == datum.Text:
		return 1
	case from == datum.Text && to == datum.JSON:
		return 161
	case slices.Contains(becomes, to):
		return targetCost(to)
	}
	return -1
}

// DecimalProperties returns the precision and scale that hold every value of a type, by DuckDB's
// rules.
func DecimalProperties(t datum.Type) (precision, scale uint8, ok bool) {
	if t.Kind == datum.Decimal {
		return t.Precision, t.Scale, true
	}
	digits := uint8(t.Kind.Digits())
	if t.Kind == datum.Bool {
		digits = 1
	}
	return digits, 0, digits > 0 || t.Kind == datum.Null
}

// widenDecimal returns the decimal type d with enough precision for the whole digits of t.
func widenDecimal(t datum.Type, d datum.Type) datum.Type {
	p, _, _ := DecimalProperties(t)
	if p > d.Precision-d.Scale {
		d.Precision = min(p+d.Scale, numeric.MaxPrecision)
	}
	return d
}

// Common returns the common type of two operands, as in CASE or a comparison. force is set for
// equality: then there is a result even if no implicit cast joins the types.
func Common(a, b Static, force bool) (datum.Type, bool) {
	if a.Enum != nil || b.Enum != nil {
		return commonEnum(a, b)
	}
	if a.Kind.IsJSON() && a.Literal == NoLiteral {
		return a.Type, true
	}
	if b.Kind.IsJSON() && b.Literal == NoLiteral {
		return b.Type, true
	}
	var t datum.Type
	var ok bool
	if a.Kind == b.Kind && a.Literal == b.Literal && a.Literal != IntLiteral {
		t, ok = maxOfSameKind(a.Type, b.Type, force)
	} else {
		t, ok = maxOfUnequal(a, b, force)
	}
	if ok || !force {
		return t, ok
	}
	if typeScore(a) < typeScore(b) {
		return b.Type, true
	}
	return a.Type, true
}

func maxOfSameKind(a, b datum.Type, force bool) (datum.Type, bool) {
	if a.Kind == datum.Decimal {
		return datum.CommonDecimal(a, b), true
	}
	if a.Kind == datum.List {
		if b.Elem.Enum != nil {
			a, b = b, a
		}
		if a.Elem.Enum != nil && b.Elem.Equal(datum.TypeOfKind(datum.Text)) { // as in ARRAY['a']
			return a, true
		}
		elem, ok := Common(Static{Type: *a.Elem}, Static{Type: *b.Elem}, force)
		return datum.ListType(elem), ok
	}
	return a, true
}

func maxOfUnequal(a, b Static, force bool) (datum.Type, bool) {
	switch {
	case a.Kind == datum.Null:
		return b.Type, true
	case b.Kind == datum.Null:
		return a.Type, true
	case a.Literal == StringLiteral:
		return b.Type, true
	case b.Literal == StringLiteral:
		return a.Type, true
	case a.Literal == IntLiteral && b.Literal == IntLiteral:
		return Common(Static{Type: a.Type}, Static{Type: b.Type}, force)
	}
	toB, toA := literalCost(a, b), literalCost(b, a)
	if toB >= 0 && (toB < toA || toA < 0) {
		return grown(a.Type, b.Type), true
	}
	if toA >= 0 {
		return grown(b.Type, a.Type), true
	}
	if a.Literal == IntLiteral || b.Literal == IntLiteral {
		return Common(Static{Type: a.Type}, Static{Type: b.Type}, force)
	}
	if a.Kind == datum.Bool && b.Kind.IsInteger() {
		return b.Type, true
	}
	if b.Kind == datum.Bool && a.Kind.IsInteger() {
		return a.Type, true
	}
	return datum.Type{}, false
}

// literalCost is ImplicitCost, but returns -1 if to is a literal that adapts itself, because
// nothing is cast to the type of such a literal.
func literalCost(from, to Static) int {
	if to.Literal != NoLiteral {
		return -1
	}
	if from.Kind == datum.List && to.Kind == datum.List {
		return -1
	}
	return ImplicitCost(from, to.Kind)
}

func grown(from, to datum.Type) datum.Type {
	if to.Kind == datum.Decimal {
		return widenDecimal(from, to)
	}
	return to
}

// typeScore ranks types that no implicit cast joins. The type with the higher score becomes the
// common one.
func typeScore(s Static) int {
	if s.Literal != NoLiteral {
		return 0
	}
	_, rank, _ := s.Kind.Implicit()
	return rank
}

// ForComparison returns the type to which both sides of a comparison are cast.
func ForComparison(a, b Static, equality bool) (datum.Type, bool) {
	if a.Kind == datum.JSON && b.Kind == datum.JSONB {
		return b.Type, true
	}
	t, ok := Common(a, b, equality)
	if !ok {
		return datum.Type{}, false
	}
	if t.Kind == datum.Decimal {
		return comparedDecimal(t, a.Type, b.Type), true
	}
	if t.Kind == datum.Text || t.Kind == datum.JSON {
		// If one side is a text but no literal, the type of the other side decides.
		if !isText(a) && decidesText(a.Kind) {
			return a.Type, true
		}
		if !isText(b) && decidesText(b.Kind) {
			return b.Type, true
		}
	}
	return t, true
}

func isText(s Static) bool {
	return s.Literal != StringLiteral && (s.Kind == datum.Text || s.Kind == datum.JSON)
}

func decidesText(k datum.Kind) bool {
	return k == datum.Bool || k.IsNumeric() || k == datum.Date || k == datum.Time || k == datum.Interval || k.IsTimestamp()
}

func comparedDecimal(t, a, b datum.Type) datum.Type {
	ap, as, ok1 := DecimalProperties(a)
	bp, bs, ok2 := DecimalProperties(b)
	if !ok1 || !ok2 {
		return t
	}
	scale := max(as, bs)
	p := max(scale+max(ap-as, bp-bs), ap, bp)
	return datum.DecimalType(min(p, numeric.MaxPrecision), scale)
}

// Signature holds the kinds of the two parameters of an overload.
type Signature struct{ A, B datum.Kind }

// ChooseOverload returns the overload with the lowest cost of casts. It returns false if none fits,
// or if several have the lowest cost.
func ChooseOverload(a, b Static, overloads []Signature) (Signature, bool) {
	best, lowest, ties := Signature{}, math.MaxInt, 0
	for _, s := range overloads {
		x := ImplicitCost(a, s.A)
		if x < 0 {
			continue
		}
		y := ImplicitCost(b, s.B)
		if y < 0 {
			continue
		}
		switch cost := x + y; {
		case cost < lowest:
			best, lowest, ties = s, cost, 0
		case cost == lowest:
			ties++
		}
	}
	return best, lowest < math.MaxInt && ties == 0
}

// commonEnum is Common for two operands of which at least one is an enum.
func commonEnum(a, b Static) (datum.Type, bool) {
	if a.Enum == nil {
		a, b = b, a
	}
	return a.Type, a.Enum.Is(b.Enum) || b.Kind == datum.Null || b.Literal == StringLiteral
}
