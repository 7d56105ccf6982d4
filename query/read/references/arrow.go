package references

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// DuckDB parses the arrow in j->'a' like the lambda arrow in x -> x + 1, which has the lowest
// precedence of all operators: j->'a' = '1' means j->('a' = '1'). In PostgreSQL and in Kalam's own
// evaluator, it has the precedence of ->>.

// lambdas marks the arguments of a function that accepts lambdas.
func lambdas(call map[string]any) {
	name, _ := call["function_name"].(string)
	if !slices.Contains(lambdaFunctions(), strings.ToLower(name)) {
		return
	}
	for _, a := range arguments(call) {
		a["is_lambda"] = true
	}
}

func lambdaFunctions() []string {
	return []string{
		"list_transform", "array_transform", "list_apply", "array_apply", "apply", "list_filter", "array_filter", "filter", "list_reduce", "array_reduce", "reduce",
	}
}

// arrow records a JSON arrow if DuckDB has parsed too much as its right operand.
func (w *walker) arrow(n map[string]any) {
	right := member(n, "expr")
	if n["is_lambda"] == true || slices.Contains([]any{"CONSTANT", "PARAMETER", "COLUMN_REF", "CAST"}, right["class"]) {
		return
	}
	if w.allArrows == nil {
		w.allArrows = parse.Arrows(w.Text)
	}
	// The preceding arrows of a chain need the same precedence, or this arrow would become part of
	// their operand.
	for ; n["class"] == "LAMBDA"; n = member(n, "lhs") {
		if behind, _ := slices.BinarySearch(w.allArrows, firstPlace(member(n, "expr"))); behind > 0 {
			w.Arrows = append(w.Arrows, w.allArrows[behind-1])
		}
	}
}
