package expr

import "slices"

// litClass says how a literal adapts to the type of the other operand.
type litClass uint8

const (
	typed     litClass = iota // no literal: keeps its type
	stringLit                 // a string literal: takes the other operand's type
	intLit                    // an integer literal: takes any integer type that holds it
)

// staticType is the type of an operand, with what else the choice of overloads and common types
// depends on.
type staticType struct {
	Type
	lit litClass
	val int128 // the value of an intLit
}

// normal returns the type that a literal has if nothing else decides on it.
func (s staticType) normal() Type { return s.Type }

// targetCost returns the cost of an implicit cast to a kind. The kind with the lowest cost is
// preferred.
func targetCost(k Kind) int {
	if cost := entries[k].cost; cost != 0 {
		return cost
	}
	return 110
}

// literalFits reports whether the integer literal u is in the range of k.
func literalFits(u int128, k Kind) bool {
	switch {
	case isFloat(k) || k == hugeInt:
		return true
	case k == ubigInt:
		return u.hi == 0
	case k == uhugeInt:
		return !u.negative()
	case isInteger(k) || k == utinyInt || k == usmallInt || k == uinteger:
		low, high := intRange(k)
		i, ok := u.int64()
		return ok && i >= low && i <= high
	}
	return false
}

// implicitCost returns the cost of an implicit cast, or -1 if there is none. The rules and the
// numbers are DuckDB's.
func implicitCost(from staticType, to Kind) int {
	switch {
	case from.Kind == Null:
		if to == JSON {
			return targetCost(Text) + 1
		}
		return targetCost(to)
	case from.Enum != nil:
		return -1
	case from.lit == stringLit:
		if to == Decimal || to == List || to == anyList || to == structKind {
			return -1
		}
		if to == Text {
			return 1
		}
		return 20
	case from.lit == intLit:
		if from.Kind == to {
			return 0
		}
		if literalFits(from.val, to) {
			return targetCost(to) - 90
		}
	}
	return implicitKindCost(from.Kind, to)
}

func implicitKindCost(from, to Kind) int {
	switch {
	case from == to || from == List && to == anyList:
		return 0
	case from == JSON && to == Text:
		return 1
	case from == Text && to == JSON:
		return 161
	case slices.Contains(entries[from].becomes, to):
		return targetCost(to)
	}
	return -1
}

// decimalProperties returns the precision and scale that hold every value of a type, by DuckDB's
// rules.
func decimalProperties(t Type) (precision, scale uint8, ok bool) {
	if t.Kind == Decimal {
		return t.Precision, t.Scale, true
	}
	digits := entries[t.Kind].digits
	return digits, 0, digits > 0 || t.Kind == Null
}

// widenDecimal returns the decimal type d with enough precision for the whole digits of t.
func widenDecimal(t Type, d Type) Type {
	p, _, _ := decimalProperties(t)
	if p > d.Precision-d.Scale {
		d.Precision = min(p+d.Scale, maxPrecision)
	}
	return d
}

// maxType returns the common type of two operands, as in CASE or a comparison. force is set for
// equality: then there is a result even if no implicit cast joins the types.
func maxType(a, b staticType, force bool) (Type, bool) {
	if a.Enum != nil || b.Enum != nil {
		return commonEnum(a, b)
	}
	if a.Kind.IsJSON() && a.lit == typed {
		return a.Type, true
	}
	if b.Kind.IsJSON() && b.lit == typed {
		return b.Type, true
	}
	var t Type
	var ok bool
	if a.Kind == b.Kind && a.lit == b.lit && a.lit != intLit {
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

func maxOfSameKind(a, b Type, force bool) (Type, bool) {
	if a.Kind == Decimal {
		whole := max(a.Precision-a.Scale, b.Precision-b.Scale)
		scale := max(a.Scale, b.Scale)
		p := whole + scale
		if p > maxPrecision {
			p, scale = maxPrecision, maxPrecision-whole
		}
		return decimalType(p, scale), true
	}
	if a.Kind == List {
		if b.Elem.Enum != nil {
			a, b = b, a
		}
		if a.Elem.Enum != nil && b.Elem.Equal(typeOf(Text)) { // as in ARRAY['a']
			return a, true
		}
		elem, ok := maxType(staticType{Type: *a.Elem}, staticType{Type: *b.Elem}, force)
		return listType(elem), ok
	}
	return a, true
}

func maxOfUnequal(a, b staticType, force bool) (Type, bool) {
	switch {
	case a.Kind == Null:
		return b.normal(), true
	case b.Kind == Null:
		return a.normal(), true
	case a.lit == stringLit:
		return b.normal(), true
	case b.lit == stringLit:
		return a.normal(), true
	case a.lit == intLit && b.lit == intLit:
		return maxType(staticType{Type: a.Type}, staticType{Type: b.Type}, force)
	}
	toB, toA := literalCost(a, b), literalCost(b, a)
	if toB >= 0 && (toB < toA || toA < 0) {
		return grown(a.Type, b.Type), true
	}
	if toA >= 0 {
		return grown(b.Type, a.Type), true
	}
	if a.lit == intLit || b.lit == intLit {
		return maxType(staticType{Type: a.Type}, staticType{Type: b.Type}, force)
	}
	if a.Kind == Bool && isInteger(b.Kind) {
		return b.Type, true
	}
	if b.Kind == Bool && isInteger(a.Kind) {
		return a.Type, true
	}
	return Type{}, false
}

// literalCost is implicitCost, but returns -1 if to is a literal that adapts itself, because
// nothing is cast to the type of such a literal.
func literalCost(from, to staticType) int {
	if to.lit != typed {
		return -1
	}
	if from.Kind == List && to.Kind == List {
		return -1
	}
	return implicitCost(from, to.Kind)
}

func grown(from, to Type) Type {
	if to.Kind == Decimal {
		return widenDecimal(from, to)
	}
	return to
}

// typeScore ranks types that no implicit cast joins. The type with the higher score becomes the
// common one.
func typeScore(s staticType) int {
	if s.lit != typed {
		return 0
	}
	return entries[s.Kind].rank
}

// comparisonType returns the type to which both sides of a comparison are cast.
func comparisonType(a, b staticType, equality bool) (Type, bool) {
	if a.Kind == JSON && b.Kind == JSONB {
		return b.Type, true
	}
	t, ok := maxType(a, b, equality)
	if !ok {
		return Type{}, false
	}
	if t.Kind == Decimal {
		return comparedDecimal(t, a.Type, b.Type), true
	}
	if t.Kind == Text || t.Kind == JSON {
		// If one side is a text but no literal, the type of the other side decides.
		if !isText(a) && decidesText(a.Kind) {
			return a.normal(), true
		}
		if !isText(b) && decidesText(b.Kind) {
			return b.normal(), true
		}
	}
	return t, true
}

func isText(s staticType) bool { return s.lit != stringLit && (s.Kind == Text || s.Kind == JSON) }

func decidesText(k Kind) bool {
	return k == Bool || isNumeric(k) || k == Date || k == Time || k == Interval || isTimestamp(k)
}

func comparedDecimal(t, a, b Type) Type {
	ap, as, ok1 := decimalProperties(a)
	bp, bs, ok2 := decimalProperties(b)
	if !ok1 || !ok2 {
		return t
	}
	scale := max(as, bs)
	p := max(scale+max(ap-as, bp-bs), ap, bp)
	return decimalType(min(p, maxPrecision), scale)
}
