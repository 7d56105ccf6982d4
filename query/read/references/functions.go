package references

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/routine/callback"
)

func (w *walker) tableFunction(n map[string]any) {
	f, _ := n["function"].(map[string]any)
	name, _ := f["function_name"].(string)
	if slices.Contains(append(tableFunctions(), builtin.JSONBTableFunctions()...), strings.ToLower(name)) {
		return
	}
	hint := "the table functions are " + strings.Join(tableFunctions(), ", ")
	if lower := strings.ToLower(name); strings.HasPrefix(lower, "read_") || lower == "parquet_scan" {
		hint = "queries cannot read files: kalam load FILE loads a file into a table"
	}
	w.fail(problem.New(problem.Forbidden, "table function %s is not allowed", name).WithHint("%s", hint).At(w.Position(place(n))))
}

// tableFunctions lists the table functions that access nothing but their arguments.
func tableFunctions() []string {
	return []string{"range", "generate_series", "unnest", "json_each", "json_tree", "repeat", "repeat_row"}
}

// scalarFunction allows only functions that access nothing but their arguments. Server settings,
// files and the state of other sessions must stay inaccessible.
func (w *walker) scalarFunction(n map[string]any, in scope) {
	name, _ := n["function_name"].(string)
	if strings.Contains(name, "`") { // DuckDB parses it as an operator
		w.fail(problem.New(problem.SyntaxError, "syntax error at or near \"`\"").At(w.Position(strings.IndexByte(w.Text, '`'))).WithHint("names are quoted like \"this\""))
	}
	// The call of a table function contains a node of this class.
	if slices.Contains(tableFunctions(), strings.ToLower(name)) || name == duck.HostFunction {
		return
	}
	if name == callback.Function {
		w.Volatile = "a function that cannot be inlined"
		return
	}
	if p := builtin.CheckSelectFunction(name); p != nil {
		w.fail(p.At(w.Position(place(n))))
	}
	kind := builtin.FunctionKindOf(name)
	w.Clock = w.Clock || kind == funckind.Clock
	// DuckDB marks error() as volatile to keep it in place. age() of two times does not read the clock.
	if kind == funckind.Clock && len(arguments(n)) < 2 {
		w.readClock(strings.ToLower(name)+"()", in)
	} else if kind == funckind.Random && !strings.EqualFold(name, "error") {
		w.Volatile = name + "()"
	}
}

// readClock notes a call that returns the current time or date.
func (w *walker) readClock(call string, in scope) {
	if w.Timed = true; !in.unshown && !strings.HasPrefix(call, "current_date") && call != "today()" {
		w.Ticking = call
	}
}

// bareFunction notes a column reference that may be the call of a function without parentheses.
func (w *walker) bareFunction(names []string, in scope) {
	if len(names) != 1 || builtin.FunctionKindOf(names[0]) != funckind.Clock {
		return
	}
	w.Clock = true
	if name := strings.ToLower(names[0]); strings.HasPrefix(name, "current_") || strings.HasPrefix(name, "localtime") {
		w.readClock(name, in)
	}
}
