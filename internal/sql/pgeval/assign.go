package pgeval

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonb"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// assignFunctions implement assignments to subscripts. They take the old whole, the subscripts and the new part.
func assignFunctions() []builtin.Extension {
	return []builtin.Extension{
		calledOnNull(define("pg_array_assign(LIST, INTEGER, ANY) JSON", assignElement)),
		calledOnNull(define("pg_jsonb_assign(JSONB, LIST, JSONB) JSONB", func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
			return jsonb.Assign(b, v[0].RawString(), flattened(v[1]), v[2].RawString())
		})),
	}
}

// fittingFunctions make a value fit a slice or the fields of an interval.
func fittingFunctions() []builtin.Extension {
	return []builtin.Extension{
		calledOnNull(define("pg_array_assign_slice(LIST, LIST, INTEGER, INTEGER, TEXT) JSON", func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
			array, err := AssignSlice(b, v)
			return elementTexts(flattened(array)), err
		})),
		define("pg_fit_interval(INTERVAL, BIGINT) INTERVAL", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			return datum.IntervalModifier(v[1].Int()).Fit(v[0])
		}),
	}
}

func assignElement(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	if v[1].IsNull() {
		return datum.Value{}, invalid("22004", "array subscript in assignment must not be null")
	}
	array, err := withElements(b, flattened(v[0]), int(v[1].Int()), v[2:])
	return elementTexts(flattened(array)), err
}

// AssignSlice takes the old array, the new elements, the bounds, and a text that has l if the low bound was
// given and h if the high one was.
func AssignSlice(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	old, elements, given := flattened(v[0]), flattened(v[1]), textOrEmpty(v[4])
	if v[2].IsNull() || v[3].IsNull() {
		return datum.Value{}, invalid("22004", "array subscript in assignment must not be null")
	}
	low, high := int(v[2].Int()), choose(strings.Contains(given, "h"), int(v[3].Int()), len(old))
	switch {
	case v[1].IsNull():
		return datum.ListOf(old), nil
	case len(old) == 0 && given != "lh":
		return datum.Value{}, invalid("2202E", "array slice subscript must provide both boundaries")
	case high < low:
		return datum.Value{}, invalid("2202E", "upper bound cannot be less than lower bound")
	case len(elements) <= high-low:
		return datum.Value{}, invalid("2202E", "source array too small")
	}
	return withElements(b, old, low, elements[:high-low+1])
}

// withElements stores elements in an array from a subscript on, and fills a gap with NULL.
func withElements(b *meter.Budget, old []datum.Value, first int, elements []datum.Value) (datum.Value, error) {
	if first < 1 || len(old) == 0 && first > 1 {
		return datum.Value{}, unsupported("an array that does not begin at the subscript 1")
	}
	last := first + len(elements) - 1
	if err := reserve(b, elementBytes*last); err != nil {
		return datum.Value{}, err
	}
	all := make([]datum.Value, max(len(old), last))
	copy(all, old)
	copy(all[first-1:], elements)
	return datum.ListOf(all), nil
}
