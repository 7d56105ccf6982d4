package datum

import (
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// A plain NUMERIC has the scale of its type, like every decimal, but a value can also have its own digits:
//
//   - A long value has more decimal places than its type. It carries its exact text, and its unscaled
//     number is truncated. Code that ignores the text is therefore off by less than the last place.
//   - A value can record the scale with which it was written. That affects only OwnText.

// MaxPlaces limits the decimal places of a plain NUMERIC.
const MaxPlaces = 1000

// RoomyDigits is the number of digits before the point that leaves room for FineScale. A larger value
// always records its scale, which tells the readers of its column that it exists.
const RoomyDigits = numeric.MaxPrecision - FineScale

// KeepsDigits reports whether t is a plain NUMERIC, or a list of it, whose values keep their own digits.
func (t Type) KeepsDigits() bool {
	t = t.Base()
	return t.Kind == Decimal && t.Width != 0 && t.WithoutDomain().Alias == nil
}

// MayHaveDigits reports whether values of t can have their own digits. Besides a plain NUMERIC, that applies
// to what is computed from one.
func (t Type) MayHaveDigits() bool { return t.Base().Precision == numeric.MaxPrecision }

// IsLong reports whether v is a decimal with more places than its Scale.
func (v Value) IsLong() bool { return v.kind == Decimal && v.str != "" }

// HasOwnDigits reports whether v, or one of its elements, is long or has recorded its scale.
func (v Value) HasOwnDigits() bool {
	if v.kind != List {
		return v.own != 0 || v.IsLong()
	}
	for _, e := range *v.list {
		if e.kind != Null && e.kind != Decimal && e.kind != List {
			break
		}
		if e.HasOwnDigits() {
			return true
		}
	}
	return false
}

// OwnDigits returns the stored parts of a decimal besides its DecimalParts: 1 plus its recorded scale or
// else 0, and the text of a long value.
func (v Value) OwnDigits() (recorded uint16, long string) { return v.own, v.str }

// WithOwnDigits is the inverse of OwnDigits. It does not check its arguments; see ValidOwnDigits.
func (v Value) WithOwnDigits(recorded uint16, long string) Value {
	v.own, v.str = recorded, long
	return v
}

// ValidOwnDigits reports whether OwnDigits can have returned these results for a decimal of a scale.
func ValidOwnDigits(recorded uint64, long string, scale uint8) bool {
	whole, fraction, _ := strings.Cut(strings.TrimPrefix(long, "-"), ".")
	return recorded <= MaxPlaces+1 &&
		(long == "" || whole != "" && len(fraction) > int(scale) && len(fraction) <= MaxPlaces && isDigits(whole) && isDigits(fraction))
}

func isDigits(s string) bool {
	for i := range len(s) {
		if s[i]-'0' > 9 {
			return false
		}
	}
	return true
}

// OwnText returns the text of a decimal with its recorded scale, or else without trailing zeros. The text of
// a list has those of its elements.
func (v Value) OwnText() string {
	if v.kind == List {
		texts := make([]string, len(*v.list))
		for i, e := range *v.list {
			texts[i] = e.OwnText()
		}
		return "[" + strings.Join(texts, ", ") + "]"
	}
	if v.kind != Decimal {
		return v.String()
	}
	n := numeralOf(v)
	n.fraction += strings.Repeat("0", max(0, int(v.own)-1-len(n.fraction)))
	return n.String()
}

// numeral is a number in decimal notation. Its whole part has no leading zeros.
type numeral struct {
	negative        bool
	whole, fraction string
}

// numeralOf returns an integer or a decimal without trailing zeros.
func numeralOf(v Value) numeral {
	text, negative := strings.CutPrefix(v.String(), "-")
	whole, fraction, _ := strings.Cut(text, ".")
	return numeral{negative, strings.TrimLeft(whole, "0"), strings.TrimRight(fraction, "0")}
}

// parseNumeral reads a number with an optional sign and exponent.
func parseNumeral(s string) (n numeral, ok bool) {
	const farthest = 4 * MaxPlaces // a greater exponent is out of range just the same
	if s = strings.TrimSpace(s); s != "" && (s[0] == '-' || s[0] == '+') {
		n.negative, s = s[0] == '-', s[1:]
	}
	exponent := 0
	if i := strings.IndexAny(s, "eE"); i >= 0 {
		e, err := strconv.ParseInt(s[i+1:], 10, 32)
		if err != nil {
			return n, false
		}
		s, exponent = s[:i], int(min(max(e, -farthest), farthest))
	}
	n.whole, n.fraction, _ = strings.Cut(s, ".")
	if len(n.whole)+len(n.fraction) == 0 || !isDigits(n.whole) || !isDigits(n.fraction) {
		return n, false
	}
	if point := len(n.whole) + exponent; exponent != 0 {
		all := n.whole + n.fraction
		all, point = strings.Repeat("0", max(0, -point))+all+strings.Repeat("0", max(0, point-len(all))), max(0, point)
		n.whole, n.fraction = all[:point], all[point:]
	}
	n.whole = strings.TrimLeft(n.whole, "0")
	return n, true
}

func (n numeral) String() string {
	text := n.whole
	if text == "" {
		text = "0"
	}
	if n.fraction != "" {
		text += "." + n.fraction
	}
	if n.negative {
		return "-" + text
	}
	return text
}

// truncated returns the unscaled value of n in t, and reports whether it fits.
func (n numeral) truncated(t Type) (u numeric.Int128, ok bool) {
	if len(n.whole) > int(t.Precision-t.Scale) {
		return u, false
	}
	kept := n.fraction[:min(len(n.fraction), int(t.Scale))]
	for _, part := range [...]string{n.whole, kept} {
		for i := range len(part) {
			u, _ = u.Mul(numeric.Int128{Lo: 10})
			u, _ = u.Add(numeric.Int128{Lo: uint64(part[i] - '0')})
		}
	}
	if u, _ = u.Mul(numeric.Pow10(int(t.Scale) - len(kept))); n.negative {
		u = u.Neg()
	}
	return u, true
}

// rounded is like truncated, but rounds half away from zero.
func (n numeral) rounded(t Type) (u numeric.Int128, ok bool) {
	if u, ok = n.truncated(t); ok && len(n.fraction) > int(t.Scale) && n.fraction[t.Scale] >= '5' {
		one := numeric.Int128{Lo: 1}
		if n.negative {
			one = one.Neg()
		}
		u, _ = u.Add(one)
	}
	return u, ok
}

// exact returns n as a value of t, which is long if necessary.
func (n numeral) exact(t Type) (Value, error) {
	n.fraction = strings.TrimRight(n.fraction, "0")
	u, ok := n.truncated(t)
	switch {
	case !ok:
		return Value{}, problem.New(problem.OutOfRange, "%s is out of the range of %s", problem.Shorten(n.String()), t)
	case len(n.fraction) > MaxPlaces:
		return Value{}, problem.New(problem.OutOfRange, "%s has more than the %d decimal places that NUMERIC holds", problem.Shorten(n.String()), MaxPlaces).
			WithHint("round it, or declare the column as NUMERIC(p,s), which rounds to s digits")
	case len(n.fraction) > int(t.Scale):
		return ScaledOf(u, t.Scale).WithOwnDigits(0, n.String()), nil
	}
	return ScaledOf(u, t.Scale), nil
}

// stored is like exact, and records the scale of n where that is needed.
func (n numeral) stored(t Type) (Value, error) {
	v, err := n.exact(t)
	if err == nil && (strings.HasSuffix(n.fraction, "0") || len(n.whole) > RoomyDigits) {
		v.own = uint16(min(len(n.fraction), MaxPlaces) + 1)
	}
	return v, err
}

// ParseOwn reads a number, or the text of a list of them, as a value of t with its own digits.
func ParseOwn(text string, t Type) (Value, error) {
	v, ok, err := keepDigits(TextOf(text), t)
	if !ok {
		return Value{}, invalidText(text, t)
	}
	return v, err
}

// keepDigits converts v for a plain NUMERIC column. ok is false if v is not an exact number.
func keepDigits(v Value, t Type) (_ Value, ok bool, _ error) {
	var n numeral
	switch {
	case v.kind == Null:
		return v, true, nil
	case t.Kind == List:
		return keepElements(v, t)
	case v.kind == Text, v.kind.IsJSON():
		if n, ok = parseNumeral(v.str); !ok {
			return v, false, nil
		}
	case v.kind == Decimal && v.scale == t.Scale && numeric.FitsPrecision(v.Unscaled(), min(t.Precision, t.Scale+RoomyDigits)) && v.scale >= plainScale:
		return v, true, nil
	case v.kind == Decimal:
		places := int(v.own) - 1
		if n = numeralOf(v); v.own == 0 && v.scale < plainScale { // a greater scale is that of an expression, not of the value
			places = int(v.scale)
		}
		n.fraction += strings.Repeat("0", max(0, places-len(n.fraction)))
	case v.kind.IsInteger():
		n = numeralOf(v)
	default:
		return v, false, nil
	}
	v, err := n.stored(t)
	return v, true, err
}

func keepElements(v Value, t Type) (_ Value, ok bool, err error) {
	if v.kind == Text {
		texts := t.Map(func(part Type) Type {
			if part.Kind == Decimal {
				return TypeOfKind(Text)
			}
			return part
		})
		v, _ = CastValue(v, texts.Plain()) // the caller's own cast reports the error
	}
	if v.kind != List {
		return v, false, nil
	}
	out := make([]Value, len(*v.list))
	for i, e := range *v.list {
		if out[i], ok, err = keepDigits(e, *t.Elem); !ok || err != nil {
			return v, ok, err
		}
	}
	return ListOf(out), true, nil
}

// CastKeepingDigits casts a decimal, or a list of them, without rounding. The result is long if t has too few
// decimal places.
func CastKeepingDigits(v Value, t Type) (r Value, err error) {
	switch {
	case v.kind == List && t.Kind == List:
		out := make([]Value, len(*v.list))
		for i := 0; i < len(out) && err == nil; i++ {
			out[i], err = CastKeepingDigits((*v.list)[i], *t.Elem)
		}
		return ListOf(out), err
	case v.kind != Decimal || t.Kind != Decimal:
		return CastValue(v, t)
	case v.str == "" && v.scale <= t.Scale:
		r, err = castDecimal(v, t)
	default:
		r, err = numeralOf(v).exact(t)
	}
	r.own = v.own
	return r, err
}

// CastAnyDigits is CastKeepingDigits if the values of t may have their own digits, and otherwise CastValue.
func CastAnyDigits(v Value, t Type) (Value, error) {
	if t.MayHaveDigits() {
		return CastKeepingDigits(v, t)
	}
	return CastValue(v, t)
}

// CastForColumn is CastValue, except that it does not round a decimal for a plain NUMERIC.
func CastForColumn(v Value, t Type) (Value, error) {
	if t.KeepsDigits() {
		return CastKeepingDigits(v, t.Plain())
	}
	return CastValue(v, t.Plain())
}

// WithoutOwnDigits returns v as it is stored without feature.Conversions. It refuses a long value.
func WithoutOwnDigits(v Value) (_ Value, err error) {
	switch {
	case !v.HasOwnDigits():
		return v, nil
	case v.IsLong():
		return Value{}, tooManyPlaces(v.str, v.scale)
	case v.kind == Decimal:
		return v.WithOwnDigits(0, ""), nil
	}
	out := make([]Value, len(*v.list))
	for i := 0; i < len(out) && err == nil; i++ {
		out[i], err = WithoutOwnDigits((*v.list)[i])
	}
	return ListOf(out), err
}

// Digits returns how many digits a decimal has before the point, and how many after it without trailing
// zeros. For a list, these are the greatest such numbers.
func (v Value) Digits() (whole, places int) {
	if v.kind == Decimal {
		n := numeralOf(v)
		return len(n.whole), len(n.fraction)
	}
	for i := 0; v.kind == List && i < len(*v.list); i++ {
		w, p := (*v.list)[i].Digits()
		whole, places = max(whole, w), max(places, p)
	}
	return whole, places
}

// unrounded is the Width of a result of Unrounded.
const unrounded = 9

// Unrounded returns the type for a cast in an expression that behaves as CastKeepingDigits. It cannot be stored.
func Unrounded(t Type) Type {
	t.Width = unrounded
	return t
}

// IsUnrounded reports whether t is a result of Unrounded, or a list of it.
func (t Type) IsUnrounded() bool { return t.Base().Kind == Decimal && t.Base().Width == unrounded }
