package pgeval

import (
	"encoding/hex"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// A function that returns elements of its arguments returns them as texts, which its caller casts.
func arrayFunctions() []builtin.Extension {
	return []builtin.Extension{
		define("pg_array_length(LIST, INTEGER) INTEGER", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			if all, n := dimensions(v[0]), int(v[1].Int()); n >= 1 && n <= len(all) {
				return intResult(all[n-1])
			}
			return datum.Value{}, nil
		}),
		define("pg_array_ndims(LIST) INTEGER", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) { return intResult(len(dimensions(v[0]))) }),
		define("pg_array_dims(LIST, INTEGER) TEXT", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			var out []byte
			for _, n := range dimensions(v[0]) {
				out = fmt.Appendf(out, "[%d:%d]", v[1].Int(), v[1].Int()+int64(n)-1)
			}
			return datum.TextOf(string(out)), nil
		}),
		define("pg_cardinality(LIST) INTEGER", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			return intResult(cardinality(v[0].List()))
		}),
		define("pg_array_contains(LIST, LIST) BOOLEAN", arraySearch(true)),
		define("pg_array_overlap(LIST, LIST) BOOLEAN", arraySearch(false)),
		calledOnNull(define("pg_array_cat(LIST, LIST) JSON", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			if v[0].IsNull() && v[1].IsNull() {
				return datum.Value{}, nil
			}
			return elementTexts(append(flattened(v[0]), flattened(v[1])...)), nil
		})),
		ofArray("pg_array_replace(LIST, ANY, ANY?) JSON", arrayReplace),
		ofArray("pg_array_positions(LIST, ANY, INTEGER) JSON", arrayPositions),
		ofArray("pg_array_position(LIST, ANY, INTEGER, INTEGER?) INTEGER", func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
			return firstElement(arrayPositions(b, v))
		}),
		ofArray("pg_array_to_string(LIST, TEXT, TEXT?) TEXT", arrayToString),
		define("pg_series_step(BIGINT) BIGINT", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			return v[0], choose(v[0].Int() == 0, errZeroStep, nil)
		}),
		define("pg_numeric_series(DECIMAL, DECIMAL, DECIMAL) JSON", numericSeries),
	}
}

var errZeroStep = invalid("22023", "step size cannot equal zero")

// ofArray defines a function that is NULL if its first argument is, and accepts NULL for the others.
func ofArray(declaration string, eval builtin.Evaluator) builtin.Extension {
	return calledOnNull(define(declaration, func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
		if v[0].IsNull() {
			return datum.Value{}, nil
		}
		return eval(b, v)
	}))
}

func dimensions(v datum.Value) (lengths []int) {
	for ; v.Kind() == datum.List; v = v.List()[0] {
		if len(v.List()) == 0 {
			return nil
		}
		lengths = append(lengths, len(v.List()))
	}
	return lengths
}

func cardinality(elements []datum.Value) int {
	n := len(elements)
	for i := range elements {
		if elements[i].Kind() == datum.List {
			n += cardinality(elements[i].List()) - 1
		}
	}
	return n
}

// flattened returns a new slice with the elements of all dimensions of an array, which may be NULL.
func flattened(array datum.Value) (elements []datum.Value) {
	if array.IsNull() {
		return nil
	}
	for _, e := range array.List() {
		if e.Kind() == datum.List {
			elements = append(elements, flattened(e)...)
		} else {
			elements = append(elements, e)
		}
	}
	return elements
}

func elementTexts(elements []datum.Value) datum.Value {
	for i, e := range elements {
		if e.Kind() == datum.Blob {
			elements[i] = datum.TextOf(`\x` + hex.EncodeToString([]byte(e.Str())))
		} else if !e.IsNull() {
			elements[i] = datum.TextOf(e.String())
		}
	}
	return datum.ListOf(elements)
}

// arraySearch reports whether the first array has all elements of the second, or any.
func arraySearch(all bool) builtin.Evaluator {
	key := func(v datum.Value) string { return datum.Canonical(v).String() }
	return func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
		elements, wanted, present := flattened(v[0]), flattened(v[1]), map[string]bool{}
		if err := reserve(b, elementBytes*(len(elements)+len(wanted))); err != nil {
			return datum.Value{}, err
		}
		for _, e := range slices.DeleteFunc(elements, datum.Value.IsNull) {
			present[key(e)] = true
		}
		decisive := func(e datum.Value) bool { return (!e.IsNull() && present[key(e)]) != all }
		return datum.BoolOf(slices.ContainsFunc(wanted, decisive) != all), nil
	}
}

func notDistinct(x, y datum.Value) bool {
	if x.Kind() == datum.JSONB && y.Kind() == datum.JSONB { // comparing would parse both
		return datum.WithoutScales(x).Str() == datum.WithoutScales(y).Str()
	}
	if x.Kind().IsInteger() && y.Kind().IsInteger() {
		return x.Int() == y.Int()
	}
	return x.Kind() == y.Kind() && x.Kind() != datum.List && (x.IsNull() || datum.Compare(x, y) == 0)
}

// arrayReplace removes the elements if it has no replacement.
func arrayReplace(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	var out []datum.Value
	for _, e := range v[0].List() {
		if !notDistinct(e, v[1]) {
			out = append(out, e)
		} else if err := reserve(b, v[len(v)-1].Size()); err != nil {
			return datum.Value{}, err
		} else {
			out = append(out, v[2:]...)
		}
	}
	return elementTexts(out), nil
}

// arrayPositions takes an array, a value, the array's lower bound, and optionally where to begin.
func arrayPositions(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	from := v[len(v)-1]
	if len(v[0].List()) > 0 && (from.IsNull() || v[2].IsNull()) {
		return datum.Value{}, invalid("22004", "initial position must not be null")
	}
	var out []datum.Value
	for i, e := range v[0].List() {
		if at := v[2].Int() + int64(i); at >= from.Int() && notDistinct(e, v[1]) {
			out = append(out, datum.IntOf(datum.Integer, at))
		}
	}
	return datum.ListOf(out), nil
}

// arrayToString takes an array of texts, integers or Booleans.
func arrayToString(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	var parts []string
	for _, e := range flattened(v[0]) {
		if e.IsNull() && len(v) == 3 {
			e = v[2]
		}
		if e.Kind() == datum.Bool {
			parts = append(parts, choose(e.Bool(), "t", "f"))
		} else if !e.IsNull() {
			parts = append(parts, e.String())
		}
	}
	if err := reserve(b, len(parts)*(len(textOrEmpty(v[1]))+len(optionalText(v, 2, "")))); err != nil || v[1].IsNull() {
		return datum.Value{}, err
	}
	return datum.TextOf(strings.Join(parts, v[1].Str())), nil
}

func numericSeries(b *meter.Budget, v []datum.Value) (datum.Value, error) {
	var numbers [3]big.Rat
	digits := 0
	for i := range numbers {
		_, _, scale := v[i].DecimalParts()
		numbers[i].SetString(v[i].String())
		digits = max(digits, int(scale))
	}
	at, stop, step := &numbers[0], &numbers[1], &numbers[2]
	if step.Sign() == 0 {
		return datum.Value{}, errZeroStep
	}
	var out []datum.Value
	for ; at.Cmp(stop) != step.Sign(); at.Add(at, step) {
		if err := reserve(b, 4*elementBytes); err != nil {
			return datum.Value{}, err
		}
		out = append(out, datum.TextOf(at.FloatString(digits)))
	}
	return datum.ListOf(out), nil
}
