package expr

import (
	"errors"
	"strings"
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
	return castValue(v, t, casting{own: true, exact: true})
}

// HasExactCast reports whether these rules can affect a cast from one type to another.
func HasExactCast(from, to Type) bool {
	f, t := from.base().Kind, to.base().Kind
	switch {
	case f == Null || from.Plain().Equal(to.Plain()):
		return false
	case t == JSONB, f.IsJSON() && (t == Decimal || t == Blob || from.Kind == List):
		return true
	}
	return (f == Text || f.IsJSON()) && (holdsDates(to) || t == Time || t == JSON && to.Kind == List)
}

// needsExactCast is HasExactCast, but false for the usual constants.
func needsExactCast(x operand, to Type) bool {
	switch {
	case !HasExactCast(x.typ, to):
		return false
	case !x.constant || x.val.kind != Text || to.Kind == List:
		return true
	case to.Kind == JSONB:
		return mayHaveTrailingZeros(x.val.str)
	}
	_, ok := parseScalar(x.val.str, to, false)
	return !ok
}

// WithoutExactCasts returns a result of ToStore as a release without these rules would store it.
func WithoutExactCasts(n Node) Node {
	return Rewrite(n, func(n Node) Node {
		if call, ok := n.(Call); ok && call.Name == withExactCasts && isMarker(call) {
			return call.Args[0]
		}
		if l, ok := n.(Literal); ok {
			return Literal{Value: WithoutScales(l.Value)}
		}
		return n
	})
}

// EncodedWithoutExactCasts is WithoutExactCasts for a result of Encode. It returns other bytes unchanged.
func EncodedWithoutExactCasts(encoded []byte) []byte {
	if n, err := Decode(encoded); err == nil {
		return Encode(WithoutExactCasts(n))
	}
	return encoded
}

// scaled completes a cast to JSONB.
func (how casting) scaled(v Value, err error) (Value, error) {
	if !how.exact {
		v = WithoutScales(v)
	}
	return v, err
}

// postgresInput is the function with which PostgreSQL's dialect casts a text.
const postgresInput = "pg_input"

// inputDocument adapts a JSONB column from which postgresInput gets its text. An older definition
// such as (doc->>'n')::int reads it without scales, so that it continues to accept 2.0.
func (c *compiler) inputDocument(x operand) operand {
	c.marks.exact = true
	if !c.inexact {
		return x
	}
	return strict1(x, x.typ, func(v Value) (Value, error) { return WithoutScales(v), nil })
}

// fromText casts a text to a scalar.
func (how casting) fromText(s string, to Type) (Value, error) {
	if how.exact && how.try {
		if p := CheckCast(s, to); p != nil {
			return Value{}, p
		}
	}
	v, err := castText(TextOf(s), to)
	if err != nil && how.exact && (holdsDates(to) && !how.inArray || to.Kind == Time) {
		return castZoned(s, to)
	}
	return v, err
}

// documentsOf casts the text of a JSON array to a list of JSON.
func documentsOf(array string) Value {
	var all []Value
	for _, m := range membersOf(array) {
		all = append(all, JSONOf(string(appendCompact(nil, m.raw))))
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
	text := jsonText(raw)
	if v, ok := jsonScalar(raw); ok {
		text = v.String()
	}
	return StringOf(Blob, text)
}

// withNullElements is TRY_CAST between types that have no cast.
func withNullElements(v Value, to Type) Value {
	if v.kind != List || to.Kind != List {
		return Value{}
	}
	out := make([]Value, len(*v.list))
	for i, e := range *v.list {
		out[i] = withNullElements(e, *to.Elem)
	}
	return ListOf(out)
}

// ignores reports whether an error becomes NULL. It does not if a query could cast the value.
func (how casting) ignores(err error) bool {
	return err != nil && how.try && !errors.Is(err, ErrZoneRules)
}
