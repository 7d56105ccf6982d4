package references

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// DuckDB uses the arrow of x -> x + 1 for j->'a' too, where it then binds more weakly than all
// other operators: j->'a' = '1' is j->('a' = '1'). In PostgreSQL, and in what Kalam evaluates by
// itself, it binds as ->> does.

// lambdas marks the arguments of a function that are lambdas.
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

// arrow notes an arrow that is no lambda's if DuckDB takes more for its right operand than is.
func (w *walker) arrow(n map[string]any) {
	right := member(n, "expr")
	if n["is_lambda"] == true || slices.Contains([]any{"CONSTANT", "PARAMETER", "COLUMN_REF", "CAST"}, right["class"]) {
		return
	}
	if w.allArrows == nil {
		w.allArrows = parse.Arrows(w.Text)
	}
	// The arrows before it in a chain must bind as tightly, or they would take it into their operand.
	for ; n["class"] == "LAMBDA"; n = member(n, "lhs") {
		if behind, _ := slices.BinarySearch(w.allArrows, firstPlace(member(n, "expr"))); behind > 0 {
			w.Arrows = append(w.Arrows, w.allArrows[behind-1])
		}
	}
}
