package references

// DuckDB's syntax tree is JSON. The functions in this file access the members of its objects.

// place returns a node's query_location, or -1 if it has none, which DuckDB encodes as the largest
// index.
func place(n map[string]any) int {
	at, ok := n["query_location"].(float64)
	if !ok || at > 1<<40 {
		return -1
	}
	return int(at)
}

func texts(v any) []string {
	list, _ := v.([]any)
	out := make([]string, 0, len(list))
	for _, e := range list {
		if s, ok := e.(string); ok {
			out = append(out, s)
		}
	}
	return out
}

func member(n map[string]any, name string) map[string]any {
	m, _ := n[name].(map[string]any)
	return m
}

// arguments returns the arguments of a function or an operator.
func arguments(call map[string]any) []map[string]any {
	out := objects(call["arguments"])
	for i, a := range out {
		out[i] = member(a, "expression")
	}
	return out
}

func columnNames(n map[string]any) ([]string, bool) {
	names := texts(n["column_names"])
	return names, n["class"] == "COLUMN_REF" && len(names) > 0
}

func objects(v any) []map[string]any {
	list, _ := v.([]any)
	out := make([]map[string]any, 0, len(list))
	for _, e := range list {
		if m, ok := e.(map[string]any); ok {
			out = append(out, m)
		}
	}
	return out
}

// visit calls f for the objects in node, each before its members. It skips the members of an object
// for which f returns false.
func visit(node any, f func(map[string]any) bool) {
	switch n := node.(type) {
	case []any:
		for _, child := range n {
			visit(child, f)
		}
	case map[string]any:
		if f(n) {
			for _, child := range n {
				visit(child, f)
			}
		}
	}
}

// caseResults returns the THEN and ELSE expressions of a CASE.
func caseResults(n map[string]any) (results []map[string]any) {
	for _, check := range objects(n["case_checks"]) {
		results = append(results, member(check, "then_expr"))
	}
	return append(results, member(n, "else_expr"))
}
