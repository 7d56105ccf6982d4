package datum

import "kalamlog.dev/kalam/internal/sql/numeric"

// A DECIMAL that holds long values has one of these scales. So has a plain NUMERIC column that has grown
// in release 0.4.
const (
	WideScale = 18 // leaves room for any 64-bit integer
	FineScale = 21 // is enough for the 17 digits of a floating-point number that is at least 1e-5
)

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

// CanGrow reports whether release 0.4 could give t, a plain NUMERIC or a list of it, more decimal places.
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
	t := Type{Kind: Decimal, Precision: numeric.MaxPrecision, Scale: WideScale, Width: 1}
	if places > WideScale {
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

// WithScale gives a decimal, or the elements of a list, another scale.
func (t Type) WithScale(scale uint8) Type {
	if t.Elem != nil {
		t.Elem = new(t.Elem.WithScale(scale))
	} else {
		t.Scale = scale
	}
	return t
}
