package datum

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/numeric"
)

// FineScale is enough for the 17 digits of a floating-point number that is at least 1e-5.
const FineScale = 21

// WideDecimal returns the type that holds a NUMERIC whose declared precision exceeds 38 digits. It
// refuses the values that do not fit. ok is false for other declarations.
func WideDecimal(precision, scale int) (_ Type, ok bool) {
	const most = 1000 // as in PostgreSQL
	held := min(scale, max(numeric.MaxPrecision-(precision-scale), FineScale))
	t := DecimalType(numeric.MaxPrecision, uint8(held))
	t.Alias = &Alias{Name: "numeric", Modifiers: []int{precision, scale}}
	if held < scale {
		t.Width = 1
	}
	return t, precision > numeric.MaxPrecision && precision <= most && scale >= 0 && scale <= precision
}

// CanGrow reports whether t is a plain NUMERIC, or a list of it, whose column can get more decimal places.
func (t Type) CanGrow() bool {
	if t.Elem != nil {
		return t.Alias == nil && t.Elem.CanGrow()
	}
	return t.Kind == Decimal && t.Width != 0 && t.Alias == nil && t.Scale < FineScale
}

// GrownFrom reports whether t is the plain NUMERIC old with more decimal places.
func (t Type) GrownFrom(old Type) bool {
	if t.Elem != nil || old.Elem != nil {
		return t.Elem != nil && old.Elem != nil && old.CanGrow() && t.Alias == nil && t.Elem.GrownFrom(*old.Elem)
	}
	return old.CanGrow() && t.Kind == Decimal && t.Width != 0 && t.Alias == nil && t.Scale > old.Scale
}

// FinerThan reports whether t and old are decimals, or lists of them, and t has more decimal places.
func (t Type) FinerThan(old Type) bool {
	if t.Elem != nil && old.Elem != nil {
		return t.Elem.FinerThan(*old.Elem)
	}
	return t.Kind == Decimal && old.Kind == Decimal && t.Scale > old.Scale
}

// GrownTo returns the plain NUMERIC with at least the given decimal places, which must not exceed FineScale.
func GrownTo(places int) Type {
	const besideBigInt = 18 // leaves room for any 64-bit integer
	t := Type{Kind: Decimal, Precision: numeric.MaxPrecision, Scale: besideBigInt, Width: 1}
	if places > besideBigInt {
		t.Scale = FineScale
	}
	return t
}

// Grown gives t or its elements a result of GrownTo, if they can grow to that. Otherwise it returns t.
func (t Type) Grown(to Type) Type {
	switch {
	case t.Elem != nil && t.CanGrow():
		return ListType(t.Elem.Grown(to))
	case to.GrownFrom(t):
		return to
	}
	return t
}

// WholeDigits returns how many digits a Decimal has before the point, or the greatest such number in a
// list. It is 0 for other values.
func (v Value) WholeDigits() (most int) {
	if v.kind == List {
		for _, e := range v.List() {
			most = max(most, e.WholeDigits())
		}
	}
	if v.kind != Decimal {
		return most
	}
	return max(0, v.Unscaled().Digits10()-int(v.scale))
}

// Places returns the scale of a Decimal without its trailing zeros. It is 0 for other values.
func (v Value) Places() int {
	if v.kind != Decimal {
		return 0
	}
	_, fraction, _ := strings.Cut(v.String(), ".")
	return len(strings.TrimRight(fraction, "0"))
}
