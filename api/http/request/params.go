package request

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call/errorclass"
)

// maxDigits is the maximum precision of a DECIMAL.
const maxDigits = 38

// maxListDepth is the maximum nesting depth of a list type.
const maxListDepth = 16

// SQLParams converts the JSON values of $1, $2, ... An integer is a BIGINT, or an exact DECIMAL if
// it is out of range. A number with a decimal point is an exact DECIMAL. A number with an exponent
// or too many digits is a DOUBLE. Arrays of one type are lists; other arrays and objects are JSON.
func SQLParams(raw []json.RawMessage) ([]datum.Value, error) {
	params := make([]datum.Value, len(raw))
	for i, r := range raw {
		v, err := param(r, 0)
		if err != nil {
			p := *errorclass.Problem(err)
			p.Message = fmt.Sprintf("parameter $%d: %s", i+1, p.Message)
			return nil, &p
		}
		var document bytes.Buffer
		params[i] = v
		if v.Kind() == datum.List && respellsNumbers(v) && json.Compact(&document, r) == nil {
			params[i] = v.WithDocument(document.String())
		}
	}
	return params, nil
}

// respellsNumbers reports whether a list may format its elements differently from the array that it
// was read from. Other lists produce the same JSON as in earlier releases, so they equal stored
// values.
func respellsNumbers(v datum.Value) bool {
	if v.Kind() == datum.List {
		return slices.ContainsFunc(v.List(), respellsNumbers)
	}
	return v.Kind() == datum.Decimal || v.Kind() == datum.Double
}

// param converts a value that is nested in depth arrays.
func param(raw []byte, depth int) (datum.Value, error) {
	raw = bytes.TrimSpace(raw)
	if len(raw) == 0 {
		return datum.Value{}, problem.New(problem.BadJSON, "a value is missing")
	}
	switch raw[0] {
	case 'n':
		return datum.FromJSON(raw, datum.Type{Kind: datum.Text})
	case 't', 'f':
		return datum.FromJSON(raw, datum.Type{Kind: datum.Bool})
	case '"':
		return datum.FromJSON(raw, datum.Type{Kind: datum.Text})
	case '{':
		return datum.FromJSON(raw, datum.Type{Kind: datum.JSON})
	case '[':
		return listParam(raw, depth)
	}
	return datum.FromJSON(raw, numberType(string(raw)))
}

// numberType returns the type that represents a JSON number exactly, or DOUBLE if there is none.
func numberType(text string) datum.Type {
	if strings.ContainsAny(text, "eE") {
		return datum.Type{Kind: datum.Double}
	}
	whole, fraction, pointed := strings.Cut(strings.TrimPrefix(text, "-"), ".")
	switch digits := len(whole) + len(fraction); {
	case digits > maxDigits:
		return datum.Type{Kind: datum.Double}
	case pointed:
		return datum.Type{Kind: datum.Decimal, Precision: maxDigits, Scale: uint8(len(fraction))}
	}
	if _, err := datum.FromJSON([]byte(text), datum.Type{Kind: datum.BigInt}); problem.Is(err, problem.OutOfRange) {
		return datum.Type{Kind: datum.Decimal, Precision: maxDigits}
	}
	return datum.Type{Kind: datum.BigInt}
}

func listParam(raw []byte, depth int) (datum.Value, error) {
	if depth == maxListDepth {
		return datum.FromJSON(raw, datum.Type{Kind: datum.JSON})
	}
	var items []json.RawMessage
	if err := json.Unmarshal(raw, &items); err != nil {
		return datum.Value{}, problem.New(problem.BadJSON, "the array is not valid JSON").Because(err)
	}
	values := make([]datum.Value, len(items))
	for i, item := range items {
		v, err := param(item, depth+1)
		if err != nil {
			return datum.Value{}, err
		}
		values[i] = v
	}
	if t, ok := typeOfAll(values); ok {
		// listOf fails if the numbers together need more digits than a DECIMAL has.
		if list, err := listOf(values, t); err == nil {
			return list, nil
		}
	}
	return datum.FromJSON(raw, datum.Type{Kind: datum.JSON})
}

// typeOfAll returns the common type of values, which for numbers is the widest. ok is false for
// objects and for mixed types, which only JSON can represent.
func typeOfAll(values []datum.Value) (t datum.Type, ok bool) {
	for _, v := range values {
		if v.Kind() == datum.JSON {
			return t, false
		}
		if t, ok = widest(t, typeOf(v)); !ok {
			return t, false
		}
	}
	return t, true
}

// listOf casts each value to t and returns them as a list.
func listOf(values []datum.Value, t datum.Type) (datum.Value, error) {
	for i, v := range values {
		if v.IsNull() || typeOf(v).Equal(t) {
			continue
		}
		cast, err := datum.CastValue(v, t)
		if err != nil {
			return datum.Value{}, err
		}
		values[i] = cast
	}
	return datum.ListOf(values), nil
}

// typeOf returns the type of a value that param returned.
func typeOf(v datum.Value) datum.Type {
	t := datum.Type{Kind: v.Kind()}
	switch {
	case t.Kind == datum.Decimal:
		_, _, t.Scale = v.DecimalParts()
		t.Precision = maxDigits
	case t.Kind == datum.List:
		var elem datum.Type
		for _, e := range v.List() {
			elem, _ = widest(elem, typeOf(e))
		}
		t.Elem = &elem
	}
	return t
}

// widest returns the type that can hold the values of both a and b.
func widest(a, b datum.Type) (datum.Type, bool) {
	switch {
	case a.Kind == datum.Null || a.Equal(b):
		return b, true
	case b.Kind == datum.Null:
		return a, true
	case a.Kind == datum.List && b.Kind == datum.List:
		elem, ok := widest(*a.Elem, *b.Elem)
		return datum.Type{Kind: datum.List, Elem: &elem}, ok
	case !numeric(a.Kind) || !numeric(b.Kind):
		return a, false
	case a.Kind == datum.Double || b.Kind == datum.Double:
		return datum.Type{Kind: datum.Double}, true
	}
	return datum.Type{Kind: datum.Decimal, Precision: maxDigits, Scale: max(a.Scale, b.Scale)}, true
}

func numeric(k datum.Kind) bool { return k == datum.BigInt || k == datum.Decimal || k == datum.Double }

// Bool parses a Boolean query parameter. It returns def if text is empty.
func Bool(text, name string, def bool) (bool, error) {
	if text == "" {
		return def, nil
	}
	on, err := strconv.ParseBool(text)
	if err != nil {
		return def, problem.New(problem.BadRequest, "%s must be true or false", name)
	}
	return on, nil
}

// Query returns the query parameters of a request. It avoids allocating a map if there are none,
// as in most row writes.
func Query(c echo.Context) url.Values {
	if c.Request().URL.RawQuery == "" {
		return nil
	}
	return c.QueryParams()
}
