package references

import (
	"cmp"
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// derivedName returns the name that PostgreSQL gives to a select-list item, or "" if it has none.
func derivedName(item map[string]any) string {
	if alias, _ := item["alias"].(string); alias != "" {
		return alias
	}
	switch item["class"] {
	case "COLUMN_REF":
		names, _ := columnNames(item)
		return names[len(names)-1]
	case "CAST":
		name, _ := member(item, "type_expr")["type_name"].(string)
		for item["class"] == "CAST" && place(member(item, "type_expr")) >= 0 {
			item = member(item, "child")
		}
		if item["class"] == "CAST" { // DuckDB parses date(x) as a cast
			return typeName(member(item, "type_expr"))
		}
		return cmp.Or(derivedName(item), name)
	case "COLLATE":
		return derivedName(member(item, "child"))
	case "CASE":
		return derivedName(member(item, "else_expr"))
	case "FUNCTION", "WINDOW":
		name, _ := item["function_name"].(string)
		if item["is_operator"] == true {
			return ""
		}
		return strings.TrimSuffix(name, "_star")
	case "SUBQUERY":
		if items := objects(branchesOf(member(member(item, "subquery"), "node"))[0]["select_list"]); item["subquery_type"] == "SCALAR" && len(items) > 0 {
			return derivedName(items[0])
		}
	case "OPERATOR":
		switch children := objects(item["children"]); item["type"] {
		case "ARRAY_EXTRACT", "ARRAY_SLICE":
			return derivedName(children[0])
		case "STRUCT_EXTRACT":
			name, _ := member(children[len(children)-1], "literal")["text"].(string)
			return name
		}
	}
	return ""
}

// isExpressionOf reports whether a view's column is named after the text of an expression that
// contains name.
func isExpressionOf(column, name string) bool {
	if !strings.ContainsAny(column, "([") && !strings.Contains(column, " COLLATE ") {
		return false
	}
	if first := parse.TokenAt(column, 0); !first.Is("cast") && !first.Is("case") && first.Kind == parse.TokenWord && strings.HasPrefix(column[first.End:], "(") {
		return strings.EqualFold(strings.TrimSuffix(first.Text, "_star"), name)
	}
	for t := range parse.Tokens(column) {
		if (t.Kind == parse.TokenWord || t.Kind == parse.TokenQuoted) && strings.EqualFold(strings.TrimSuffix(t.Name(), "_star"), name) {
			return true
		}
	}
	return false
}
