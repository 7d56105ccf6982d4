package datum

import (
	"math"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// CastValue converts v to t by DuckDB's rules for explicit casts, in a session whose time zone is
// UTC. Its results never change, because stored rows and log entries depend on them; for new values
// see Convert. NULL stays NULL. The error is a *problem.Error (InvalidValue, OutOfRange,
// TypeMismatch).
func CastValue(v Value, t Type) (Value, error) { return castValue(v, t, CastOptions{}) }

// CastTyped is CastValue for a value of a known type, which can affect the text of a decimal.
func CastTyped(v Value, from, to Type) (Value, error) {
	if v.kind == Null {
		return v, nil
	}
	return CastWith(v, from, to, CastOptions{})
}

// CastOptions holds the options of a cast.
type CastOptions struct {
	try bool // elements of a list that cannot be cast become NULL
	Own bool // use the casts of owncast.go

	Exact       bool // use the rules of exactcast.go
	ZoneHistory bool // named time zones also have their past rules
	inArray     bool // the value is in a JSON array, where DuckDB reads no names of time zones
}

func castValue(v Value, t Type, how CastOptions) (Value, error) {
	if v.kind == Null {
		return v, nil
	}
	if v.kind == List && t.Kind == List {
		return castEach(*v.list, *t.Elem, how)
	}
	from := TypeOf(v)
	if v.kind == List && how.Own {
		from = CommonType(v)
	}
	if err := CheckCastable(from, t); err != nil {
		return Value{}, err
	}
	return CastWith(v, from, t, how)
}

// castEach casts the elements of a list, each from its narrowest type.
func castEach(vs []Value, elem Type, how CastOptions) (Value, error) {
	out := make([]Value, len(vs))
	for i, v := range vs {
		var err error
		if out[i], err = castValue(v, elem, how); err != nil {
			return Value{}, err
		}
	}
	return ListOf(out), nil
}

// TypeOf returns the narrowest type that has the value v. The element type of a list is that of its
// first element that is not NULL.
func TypeOf(v Value) Type {
	if v.IsLong() {
		return DecimalType(numeric.MaxPrecision, v.scale)
	}
	if v.kind == Decimal {
		return DecimalType(uint8(max(v.Unscaled().Digits10(), int(v.scale), 1)), v.scale)
	}
	if v.kind == List {
		elem := Type{}
		for _, e := range *v.list {
			if e.kind != Null {
				elem = TypeOf(e)
				break
			}
		}
		return ListType(elem)
	}
	return TypeOfKind(v.kind)
}

// CheckCastable returns nil if there is an explicit cast from one type to the other, Unsupported if only
// DuckDB has it, and TypeMismatch if there is none.
func CheckCastable(from, to Type) error {
	f, t := from.Kind, to.Kind
	ok := false
	switch {
	case f != Null && (to.Enum != nil && f != Text || from.Enum != nil && t != Text):
	case f == Null || f == t && f != List:
		ok = true
	case f == List && t == List:
		return CheckCastable(*from.Elem, *to.Elem)
	case t == Null:
	case f == Text || t == Text:
		ok = true
	case f.IsJSON() || t.IsJSON():
		ok = true
	case f.IsNumeric() || f == Bool:
		ok = t.IsNumeric() || t == Bool
	case f == Date:
		ok = t.IsTimestamp()
	case f == Timestamp:
		ok = t == TimestampTZ || t == Date || t == Time
	case f == TimestampTZ:
		ok = t == Timestamp || t == Date
	case f == UUID && t == Blob || f == Blob && t == UUID:
		return funckind.SelectOnlyError("a cast of " + from.String() + " to " + to.String())
	}
	if !ok {
		return problem.New(problem.TypeMismatch, "cannot cast %s to %s", from.Plain().Declared(), to.Plain().Declared())
	}
	return nil
}

// TryCast is CastWith, but returns NULL for an invalid value, also for elements of lists.
func TryCast(v Value, from, to Type, how CastOptions) (Value, error) {
	how.try = true
	return castElement(v, from, to, how)
}

// CastWith is CastTyped with options.
func CastWith(v Value, from, to Type, how CastOptions) (Value, error) {
	if to.Enum != nil && v.kind == Text {
		return to.Enum.check(v)
	}
	if v.kind == Null || v.kind == to.Kind && v.kind != Decimal && v.kind != List {
		return v, nil
	}
	switch {
	case how.Own && isOwnCast(v.kind, to.Kind):
		return ownCast(v, to)
	case to.Kind == JSONB:
		return how.scaled(CastToJSONB(v))
	case v.kind == JSONB:
		return castFromJSONB(v, to, how)
	case v.kind == JSON && to.Kind == Text:
		return TextOf(v.str), nil
	case v.kind == JSON:
		return castFromJSON(v.str, to, how)
	case how.Exact && to.Kind == Text && from.Base().Kind == JSON:
		return TextOf(joinDocuments(v, "NULL")), nil
	case how.Exact && to.Kind == JSON && from.Elem != nil && from.Elem.Kind.IsJSON():
		return JSONOf(joinDocuments(v, "null")), nil
	case to.Kind == Text:
		return TextOf(string(AppendTextAs(nil, v, from))), nil
	case to.Kind == JSON:
		return castToJSON(v, from)
	case v.kind == Text && to.Kind == List:
		return castTextToList(v.str, to, how)
	case v.kind == Text:
		return how.fromText(v.str, to)
	case v.kind == List:
		return castList(v, from, to, how)
	case v.kind.IsNumeric() || v.kind == Bool:
		return castNumber(v, to)
	}
	return castTime(v, to)
}

// castElement casts an element of a list. If that fails and how.try is set, it returns NULL.
func castElement(v Value, from, to Type, how CastOptions) (Value, error) {
	r, err := CastWith(v, from, to, how)
	if how.ignores(err) {
		return Value{}, nil
	}
	return r, err
}

func castList(v Value, from, to Type, how CastOptions) (Value, error) {
	if from.Elem != nil && from.Elem.Equal(*to.Elem) && !v.HasOwnDigits() {
		return v, nil
	}
	src, elem := *v.list, elementType(v, from)
	out := make([]Value, len(src))
	for i, e := range src {
		var err error
		if out[i], err = castElement(e, elem, *to.Elem, how); err != nil {
			return Value{}, err
		}
	}
	return ListOf(out), nil
}

func castNumber(v Value, to Type) (Value, error) {
	switch k := to.Kind; {
	case k == Bool:
		if v.kind.IsFloat() {
			return BoolOf(v.RawFloat() != 0), nil
		}
		return BoolOf(v.lo != 0 || v.hi != 0 || v.IsLong()), nil
	case k == HugeInt:
		return castHuge(v, to)
	case k.IsInteger():
		return castInteger(v, to)
	case k.IsFloat():
		return castFloat(v, to)
	}
	return castDecimal(v, to)
}

// wholeOf rounds a number to a 128-bit integer: a float half to even, a decimal half away from
// zero.
func wholeOf(v Value) (numeric.Int128, bool) {
	switch {
	case v.kind.IsFloat():
		return numeric.Int128OfFloat(math.RoundToEven(v.RawFloat()))
	case v.IsLong():
		return numeralOf(v).rounded(DecimalType(numeric.MaxPrecision, 0))
	case v.kind == Decimal:
		u, ok := numeric.Rescale(v.Unscaled(), v.scale, 0)
		return u, ok
	case v.kind == HugeInt:
		return v.Unscaled(), true
	}
	return numeric.Int128Of(int64(v.lo)), true
}

func castHuge(v Value, to Type) (Value, error) {
	u, ok := wholeOf(v)
	if !ok {
		return Value{}, outOfRange(v, to)
	}
	return HugeOf(u), nil
}

func castInteger(v Value, to Type) (Value, error) {
	low, high := IntRange(to.Kind)
	if v.kind.IsFloat() {
		// As in DuckDB, the range is checked before the number is rounded, and its upper end is
		// exclusive.
		f := v.RawFloat()
		if !(f >= float64(low) && f < -float64(low)) {
			return Value{}, outOfRange(v, to)
		}
		r := math.RoundToEven(f)
		if r > float64(high) && to.Kind != BigInt {
			return Value{}, outOfRange(v, to)
		}
		return IntOf(to.Kind, int64(r)), nil
	}
	u, ok := wholeOf(v)
	i, small := u.Int64()
	if !ok || !small || i < low || i > high {
		return Value{}, outOfRange(v, to)
	}
	return IntOf(to.Kind, i), nil
}

func castFloat(v Value, to Type) (Value, error) {
	var f float64
	switch {
	case v.kind.IsFloat():
		f = v.RawFloat()
		if to.Kind == Real && !math.IsInf(f, 0) && math.IsInf(float64(float32(f)), 0) {
			return Value{}, outOfRange(v, to)
		}
	case v.IsLong():
		f, _ = strconv.ParseFloat(v.str, 64) // it is less than 1e38
	case v.kind == Decimal:
		f = numeric.DecimalToFloat(v.Unscaled(), v.scale, to.Kind == Real)
	case v.kind == HugeInt:
		f = numeric.DecimalToFloat(v.Unscaled(), 0, to.Kind == Real)
	case to.Kind == Real:
		f = float64(float32(int64(v.lo)))
	default:
		f = float64(int64(v.lo))
	}
	return FloatOf(to.Kind, f), nil
}

func castDecimal(v Value, to Type) (Value, error) {
	var u numeric.Int128
	var ok bool
	switch {
	case v.kind.IsFloat():
		u, ok = floatToDecimal(v, to)
	case v.IsLong():
		u, ok = numeralOf(v).rounded(to)
	case v.kind == Decimal:
		u, ok = numeric.Rescale(v.Unscaled(), v.scale, to.Scale)
	case v.kind == HugeInt:
		u, ok = v.Unscaled().Mul(numeric.Pow10(int(to.Scale)))
	default:
		u, ok = numeric.Int128Of(int64(v.lo)).Mul(numeric.Pow10(int(to.Scale)))
	}
	if !ok || !numeric.FitsPrecision(u, to.Precision) {
		return Value{}, outOfRange(v, to)
	}
	return ScaledOf(u, to.Scale), nil
}

func floatToDecimal(v Value, to Type) (numeric.Int128, bool) {
	f := math.Round(v.RawFloat() * numeric.Pow10Float(int(to.Scale)))
	limit := numeric.Pow10Float(int(to.Precision))
	if !(f > -limit && f < limit) {
		return numeric.Int128{}, false
	}
	return numeric.Int128OfFloat(f)
}

// castTime converts among dates, times and timestamps.
func castTime(v Value, to Type) (Value, error) {
	i := int64(v.lo)
	switch {
	case to.Kind == Date:
		if !calendar.FiniteTimestamp(i) {
			return IntOf(Date, calendar.InfinityAsDate(i)), nil
		}
		days, _ := calendar.SplitTimestamp(i)
		return IntOf(Date, days), nil
	case to.Kind == Time:
		if !calendar.FiniteTimestamp(i) {
			return Value{}, problem.New(problem.InvalidValue, "an infinite timestamp has no time of day")
		}
		_, us := calendar.SplitTimestamp(i)
		return IntOf(Time, us), nil
	case v.kind != Date:
		return IntOf(to.Kind, i), nil
	}
	us, ok := calendar.TimestampOfDate(i)
	if !ok {
		return Value{}, outOfRange(v, to)
	}
	return IntOf(to.Kind, us), nil
}

func outOfRange(v Value, to Type) error {
	return problem.New(problem.OutOfRange, "%s is out of the range of %s", problem.Shorten(v.String()), to)
}

func invalidText(s string, to Type) *problem.Error {
	return problem.New(problem.InvalidValue, "%q is not a valid %s", problem.Shorten(s), to).About(problem.Shorten(s))
}
