package datum

import (
	"errors"
	"strings"

	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
)

// These rules of casts need feature.Safeguards:
//
//   - A number in JSONB keeps its scale.
//   - A JSON number becomes a DECIMAL by its digits, not by way of a DOUBLE.
//   - Any JSON can become a BLOB, and an array a list of JSON. The text of such a list is an array.
//   - TRY_CAST of a list makes only the invalid elements NULL.
//   - The name of a time zone may follow a timestamp.
//
// A stored expression follows them only if ToStore has marked it.

// CastExact casts a value as a new expression does.
func CastExact(v Value, t Type) (Value, error) {
	return castValue(v, t, CastOptions{Own: true, Exact: true})
}

// HasExactCast reports whether these rules can affect a cast from one type to another.
func HasExactCast(from, to Type) bool {
	f, t := from.Base().Kind, to.Base().Kind
	switch {
	case f == Null || from.Plain().Equal(to.Plain()):
		return false
	case t == JSONB, f.IsJSON() && (t == Decimal || t == Blob || from.Kind == List):
		return true
	}
	return (f == Text || f.IsJSON()) && (HoldsDates(to) || t == Time || t == JSON && to.Kind == List)
}

// scaled completes a cast to JSONB.
func (how CastOptions) scaled(v Value, err error) (Value, error) {
	if !how.Exact {
		v = WithoutScales(v)
	}
	return v, err
}

// fromText casts a text to a scalar.
func (how CastOptions) fromText(s string, to Type) (Value, error) {
	if how.Exact && how.try {
		if p := CheckCast(s, to); p != nil {
			return Value{}, p
		}
	}
	v, err := CastText(TextOf(s), to)
	if err != nil && how.Exact && (HoldsDates(to) && !how.inArray || to.Kind == Time) {
		return how.castZoned(s, to)
	}
	return v, err
}

// documentsOf casts the text of a JSON array to a list of JSON.
func documentsOf(array string) Value {
	var all []Value
	for _, m := range jsonscan.MembersOf(array) {
		all = append(all, JSONOf(string(AppendCompact(nil, m.Raw))))
	}
	return ListOf(all)
}

// joinDocuments returns the text of a list of JSON, whose elements are not quoted.
func joinDocuments(v Value, null string) string {
	if v.kind == Null {
		return null
	} else if v.kind != List {
		return v.str
	}
	parts := make([]string, len(*v.list))
	for i, e := range *v.list {
		parts[i] = joinDocuments(e, null)
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

// blobOfJSON casts a JSON value that is not a string.
func blobOfJSON(raw string) Value {
	text := JSONText(raw)
	if v, ok := JSONScalar(raw); ok {
		text = v.String()
	}
	return StringOf(Blob, text)
}

// WithNullElements is TRY_CAST between types that have no cast.
func WithNullElements(v Value, to Type) Value {
	if v.kind != List || to.Kind != List {
		return Value{}
	}
	out := make([]Value, len(*v.list))
	for i, e := range *v.list {
		out[i] = WithNullElements(e, *to.Elem)
	}
	return ListOf(out)
}

// ignores reports whether an error becomes NULL. It does not if a query could cast the value.
func (how CastOptions) ignores(err error) bool {
	return err != nil && how.try && !errors.Is(err, calendar.ErrZoneRules)
}
