package pgeval

import (
	"encoding/hex"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/expr"
)

// A function that returns elements of its arguments returns them as texts, which its caller casts.
func arrayFunctions() []expr.Extension {
	return []expr.Extension{
		define("pg_array_length(LIST, INTEGER) INTEGER", func(_ *expr.Budget, v []expr.Value) (expr.Value, error) {
			if all, n := dimensions(v[0]), int(v[1].Int()); n >= 1 && n <= len(all) {
				return intResult(all[n-1])
			}
			return expr.Value{}, nil
		}),
		define("pg_array_ndims(LIST) INTEGER", func(_ *expr.Budget, v []expr.Value) (expr.Value, error) { return intResult(len(dimensions(v[0]))) }),
		define("pg_array_dims(LIST, INTEGER) TEXT", func(_ *expr.Budget, v []expr.Value) (expr.Value, error) {
			var out []byte
			for _, n := range dimensions(v[0]) {
				out = fmt.Appendf(out, "[%d:%d]", v[1].Int(), v[1].Int()+int64(n)-1)
			}
			return expr.TextOf(string(out)), nil
		}),
		define("pg_cardinality(LIST) INTEGER", func(_ *expr.Budget, v []expr.Value) (expr.Value, error) { return intResult(len(flattened(v[0]))) }),
		define("pg_array_contains(LIST, LIST) BOOLEAN", arraySearch(true)),
		define("pg_array_overlap(LIST, LIST) BOOLEAN", arraySearch(false)),
		calledOnNull(define("pg_array_cat(LIST, LIST) JSON", func(_ *expr.Budget, v []expr.Value) (expr.Value, error) {
			if v[0].IsNull() && v[1].IsNull() {
				return expr.Value{}, nil
			}
			return elementTexts(append(flattened(v[0]), flattened(v[1])...)), nil
		})),
		ofArray("pg_array_replace(LIST, ANY, ANY?) JSON", arrayReplace),
		ofArray("pg_array_positions(LIST, ANY, INTEGER) JSON", arrayPositions),
		ofArray("pg_array_position(LIST, ANY, INTEGER, INTEGER?) INTEGER", func(b *expr.Budget, v []expr.Value) (expr.Value, error) {
			return firstElement(arrayPositions(b, v))
		}),
		ofArray("pg_array_to_string(LIST, TEXT, TEXT?) TEXT", arrayToString),
		define("pg_series_step(BIGINT) BIGINT", func(_ *expr.Budget, v []expr.Value) (expr.Value, error) {
			return v[0], choose(v[0].Int() == 0, errZeroStep, nil)
		}),
		define("pg_numeric_series(DECIMAL, DECIMAL, DECIMAL) JSON", numericSeries),
	}
}

var errZeroStep = invalid("22023", "step size cannot equal zero")

// ofArray defines a function that is NULL if its first argument is, and accepts NULL for the others.
func ofArray(declaration string, eval expr.Evaluator) expr.Extension {
	return calledOnNull(define(declaration, func(b *expr.Budget, v []expr.Value) (expr.Value, error) {
		if v[0].IsNull() {
			return expr.Value{}, nil
		}
		return eval(b, v)
	}))
}

func dimensions(v expr.Value) (lengths []int) {
	for ; v.Kind() == expr.List; v = v.List()[0] {
		if len(v.List()) == 0 {
			return nil
		}
		lengths = append(lengths, len(v.List()))
	}
	return lengths
}

// flattened returns a new slice with the elements of all dimensions of an array, which may be NULL.
func flattened(array expr.Value) (elements []expr.Value) {
	if array.IsNull() {
		return nil
	}
	for _, e := range array.List() {
		if e.Kind() == expr.List {
			elements = append(elements, flattened(e)...)
		} else {
			elements = append(elements, e)
		}
	}
	return elements
}

func elementTexts(elements []expr.Value) expr.Value {
	for i, e := range elements {
		if e.Kind() == expr.Blob {
			elements[i] = expr.TextOf(`\x` + hex.EncodeToString([]byte(e.Str())))
		} else if !e.IsNull() {
			elements[i] = expr.TextOf(e.String())
		}
	}
	return expr.ListOf(elements)
}

// arraySearch reports whether the first array has all elements of the second, or any.
func arraySearch(all bool) expr.Evaluator {
	key := func(v expr.Value) string { return expr.Canonical(v).String() }
	return func(b *expr.Budget, v []expr.Value) (expr.Value, error) {
		elements, wanted, present := flattened(v[0]), flattened(v[1]), map[string]bool{}
		if err := reserve(b, elementBytes*(len(elements)+len(wanted))); err != nil {
			return expr.Value{}, err
		}
		for _, e := range slices.DeleteFunc(elements, expr.Value.IsNull) {
			present[key(e)] = true
		}
		decisive := func(e expr.Value) bool { return (!e.IsNull() && present[key(e)]) != all }
		return expr.BoolOf(slices.ContainsFunc(wanted, decisive) != all), nil
	}
}

func notDistinct(x, y expr.Value) bool {
	if x.Kind() == expr.JSONB && y.Kind() == expr.JSONB { // comparing would parse both
		return expr.WithoutScales(x).Str() == expr.WithoutScales(y).Str()
	}
	if x.Kind().IsInteger() && y.Kind().IsInteger() {
		return x.Int() == y.Int()
	}
	return x.Kind() == y.Kind() && x.Kind() != expr.List && (x.IsNull() || expr.Compare(x, y) == 0)
}

// arrayReplace removes the elements if it has no replacement.
func arrayReplace(b *expr.Budget, v []expr.Value) (expr.Value, error) {
	var out []expr.Value
	for _, e := range v[0].List() {
		if !notDistinct(e, v[1]) {
			out = append(out, e)
		} else if err := reserve(b, v[len(v)-1].Size()); err != nil {
			return expr.Value{}, err
		} else {
			out = append(out, v[2:]...)
		}
	}
	return elementTexts(out), nil
}

// arrayPositions takes an array, a value, the array's lower bound, and optionally where to begin.
func arrayPositions(_ *expr.Budget, v []expr.Value) (expr.Value, error) {
	from := v[len(v)-1]
	if len(v[0].List()) > 0 && (from.IsNull() || v[2].IsNull()) {
		return expr.Value{}, invalid("22004", "initial position must not be null")
	}
	var out []expr.Value
	for i, e := range v[0].List() {
		if at := v[2].Int() + int64(i); at >= from.Int() && notDistinct(e, v[1]) {
			out = append(out, expr.IntOf(expr.Integer, at))
		}
	}
	return expr.ListOf(out), nil
}

// arrayToString takes an array of texts, integers or Booleans.
func arrayToString(b *expr.Budget, v []expr.Value) (expr.Value, error) {
	var parts []string
	for _, e := range flattened(v[0]) {
		if e.IsNull() && len(v) == 3 {
			e = v[2]
		}
		if e.Kind() == expr.Bool {
			parts = append(parts, choose(e.Bool(), "t", "f"))
		} else if !e.IsNull() {
			parts = append(parts, e.String())
		}
	}
	if err := reserve(b, len(parts)*(len(textOrEmpty(v[1]))+len(optionalText(v, 2, "")))); err != nil || v[1].IsNull() {
		return expr.Value{}, err
	}
	return expr.TextOf(strings.Join(parts, v[1].Str())), nil
}

func numericSeries(b *expr.Budget, v []expr.Value) (expr.Value, error) {
	var numbers [3]big.Rat
	digits := 0
	for i := range numbers {
		_, _, scale := v[i].DecimalParts()
		numbers[i].SetString(v[i].String())
		digits = max(digits, int(scale))
	}
	at, stop, step := &numbers[0], &numbers[1], &numbers[2]
	if step.Sign() == 0 {
		return expr.Value{}, errZeroStep
	}
	var out []expr.Value
	for ; at.Cmp(stop) != step.Sign(); at.Add(at, step) {
		if err := reserve(b, 4*elementBytes); err != nil {
			return expr.Value{}, err
		}
		out = append(out, expr.TextOf(at.FloatString(digits)))
	}
	return expr.ListOf(out), nil
}
