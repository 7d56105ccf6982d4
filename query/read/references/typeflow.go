package references

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/query/duck"
)

// Retyped is a column that is about to get another type.
type Retyped struct {
	Column string
	In     func(*Table) bool // reports whether a table is that of the column
}

// Affects reports whether a query may get another meaning from the new type. It does not if the query
// only returns, counts or groups the values, or tests them for NULL.
func (r Retyped) Affects(ctx context.Context, db *duck.DB, query string) (bool, error) {
	shape, root, err := analyze(ctx, db, query)
	if err != nil {
		return false, err
	}
	f := &typeFlow{Retyped: r, shape: shape, names: map[string]bool{strings.ToLower(r.Column): true}, foreign: map[int]bool{}}
	for _, ref := range shape.references {
		if ref.at >= 0 && (ref.star && len(ref.names) == 1 || len(ref.names) == 2) {
			_, s := nearest(ref.in, ref.names[0])
			f.foreign[ref.at] = s != nil && s.table != nil && !r.In(s.table) && !strings.EqualFold(s.alias, r.Column)
		}
	}
	statement, _ := root.(map[string]any)
	for known := 0; known < len(f.names) && !f.affected; {
		known = len(f.names)
		f.result(member(statement, "node"))
	}
	return f.affected, nil
}

// typeFlow follows the type of a column through a syntax tree. It follows names without regard to
// their scopes, and any construct that it does not know counts as affected.
type typeFlow struct {
	Retyped
	shape    *Shape
	names    map[string]bool // of the column and of the items that carry its type, in lower case
	foreign  map[int]bool    // the offsets of names and stars that are qualified by another table
	affected bool
}

func (f *typeFlow) affectIf(condition bool) { f.affected = f.affected || condition }

// duplicateSuffix is what DuckDB appends to a name that occurs twice in a subquery.
var duplicateSuffix = regexp.MustCompile(`[_:]\d+$`)

// isCarrier reports whether a name may be that of the column or of an expression that carries its type.
func (f *typeFlow) isCarrier(name string) bool {
	name = strings.ToLower(name)
	return f.names[name] || f.names[duplicateSuffix.ReplaceAllString(name, "")] || strings.ContainsAny(name, "(-")
}

// result follows a query whose rows are those of the view. A set operation there only converts its
// operands to the new type of the view's column, unless it compares them.
func (f *typeFlow) result(n map[string]any) {
	appends := n["setop_type"] == "UNION" && n["setop_all"] == true && len(objects(n["modifiers"])) == 0
	if n["type"] != "SET_OPERATION_NODE" || !appends {
		f.carries(n)
		return
	}
	f.members(n, "children", "left", "right")
	for _, operand := range append(objects(n["children"]), member(n, "left"), member(n, "right")) {
		f.result(operand)
	}
}

// carries reports whether the type of a node's value may follow that of the column.
func (f *typeFlow) carries(node any) (carries bool) {
	switch n := node.(type) {
	case []any:
		for _, child := range n {
			carries = f.carries(child) || carries
		}
	case map[string]any:
		if n["class"] != nil {
			return f.expression(n)
		}
		return f.clause(n)
	}
	return carries
}

func (f *typeFlow) members(n map[string]any, except ...string) (carries bool) {
	for k, v := range n {
		carries = !slices.Contains(except, k) && f.carries(v) || carries
	}
	return carries
}

func (f *typeFlow) clause(n map[string]any) bool {
	kind, _ := n["type"].(string)
	f.affectIf(kind == "PIVOT" || kind == "SHOW_REF" || len(texts(n["column_name_alias"]))+len(texts(n["aliases"])) > 0)
	f.affectIf(n["ref_type"] == "NATURAL" || slices.ContainsFunc(texts(n["using_columns"]), f.isCarrier))
	f.carries(n["cte_map"])
	if kind == "SELECT_NODE" {
		return f.selectNode(n)
	}
	carries := f.members(n, "cte_map")
	f.affectIf(carries && strings.HasSuffix(kind, "_NODE")) // a set operation converts its other operands
	return carries && kind != "SUBQUERY"                    // its columns are followed by name
}

func (f *typeFlow) selectNode(n map[string]any) bool {
	var items []bool
	star := false
	for _, item := range objects(n["select_list"]) {
		carries := f.carries(item)
		if alias, _ := item["alias"].(string); carries && alias != "" {
			f.names[strings.ToLower(alias)] = true
		}
		items, star = append(items, carries), star || item["class"] == "STAR"
	}
	f.carries(n["group_expressions"])
	f.affectIf(f.members(n, "cte_map", "select_list", "group_expressions", "modifiers"))
	sorts := f.carries(n["modifiers"])
	for _, m := range objects(n["modifiers"]) {
		for _, o := range objects(m["orders"]) {
			digits, _ := member(member(o, "expression"), "literal")["text"].(string)
			if i, err := strconv.Atoi(digits); err == nil {
				sorts = sorts || star || i < 1 || i > len(items) || items[i-1]
			}
		}
	}
	f.affectIf(sorts)
	return slices.Contains(items, true)
}

func (f *typeFlow) expression(n map[string]any) bool {
	switch n["class"] {
	case "COLUMN_REF":
		return !f.foreign[place(n)] && f.column(texts(n["column_names"]))
	case "STAR":
		f.affectIf(n["columns"] == true || len(objects(n["rename_list"]))+len(objects(n["replace_list"])) > 0)
		return !f.foreign[place(n)]
	case "POSITIONAL_REFERENCE":
		f.affected = true
	}
	if path := texts(member(n, "qualified_name")["path"]); len(path) > 1 { // n.abs() is abs(n)
		f.affectIf(f.column(path[:len(path)-1]))
	}
	if !f.members(n) {
		return false
	}
	operation, _ := n["type"].(string)
	if name, ok := n["function_name"].(string); ok {
		operation = strings.ToLower(name)
	}
	switch {
	case operation == "OPERATOR_IS_NULL", operation == "OPERATOR_IS_NOT_NULL", n["subquery_type"] == "EXISTS",
		operation == "count" && n["class"] == "FUNCTION" && n["filter"] == nil:
		return false
	case strings.HasPrefix(operation, "COMPARE_"), n["subquery_type"] == "ANY":
		f.affected = true
		return false
	}
	f.affectIf(n["subquery_type"] != "SCALAR")
	return true
}

// column is carries for a qualified name. A field of the column, and a whole row, count as affected.
func (f *typeFlow) column(names []string) bool {
	if len(names) == 0 {
		return false
	}
	last := names[len(names)-1]
	f.affectIf(f.shape.names[strings.ToLower(last)] || slices.ContainsFunc(names[:len(names)-1], f.isCarrier))
	return f.isCarrier(last)
}
