package references

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/textsearch"
	"kalamlog.dev/kalam/query/parse"
)

// Conjunct is a condition of a WHERE clause that compares one column with constants. Its literals
// are replaced by parameters with negative numbers, where -1 is the first of Shape.Literals. A plan
// can therefore be reused for a text with different literals.
type Conjunct struct {
	Column []string  // as written: [table.]column
	node   expr.Node // its column is not named yet
}

// On returns the condition with name as the name of its column.
func (c Conjunct) On(name string) expr.Node {
	return expr.Rewrite(c.node, func(n expr.Node) expr.Node {
		if _, ok := n.(expr.Column); ok {
			return expr.Column{Name: name}
		}
		return n
	})
}

// conjuncts converts a WHERE clause of DuckDB's syntax tree.
func (w *walker) conjuncts(node any) []Conjunct {
	n, _ := node.(map[string]any)
	if n["type"] == "CONJUNCTION_AND" {
		var all []Conjunct
		for _, child := range objects(n["children"]) {
			all = append(all, w.conjuncts(child)...)
		}
		return all
	}
	c := Conjunct{}
	if c.node = w.condition(&c, n); c.node == nil || c.Column == nil {
		return nil
	}
	return []Conjunct{c}
}

// condition converts a predicate on one column. It returns nil if the form is not supported.
func (w *walker) condition(c *Conjunct, n map[string]any) expr.Node {
	switch n["class"] {
	case "COMPARISON":
		op := comparisons()[n["type"]]
		if x := w.operands(c, member(n, "left"), member(n, "right")); x != nil && op != "" {
			return expr.Binary{Op: op, L: x[0], R: x[1]}
		}
		return w.timed(c, op, n)
	case "BETWEEN":
		if x := w.operands(c, member(n, "input"), member(n, "lower"), member(n, "upper")); x != nil {
			return expr.Between{X: x[0], Low: x[1], High: x[2]}
		}
	case "OPERATOR":
		if n["type"] == "COMPARE_IN" {
			if x := w.operands(c, objects(n["children"])...); len(x) > 1 {
				return expr.In{X: x[0], List: x[1:]}
			}
		}
	case "FUNCTION":
		if x := w.operands(c, arguments(n)...); len(x) == 2 {
			switch n["function_name"] {
			case "~~":
				return expr.Binary{Op: "LIKE", L: x[0], R: x[1]}
			case textsearch.MatchFunction, "@@":
				return expr.Call{Name: textsearch.MatchFunction, Args: x}
			case "starts_with", "prefix", "^@":
				return expr.Call{Name: "starts_with", Args: x}
			}
		}
	}
	return nil
}

func comparisons() map[any]string {
	return map[any]string{
		"COMPARE_EQUAL": "=", "COMPARE_LESSTHAN": "<", "COMPARE_LESSTHANOREQUALTO": "<=", "COMPARE_GREATERTHAN": ">", "COMPARE_GREATERTHANOREQUALTO": ">=",
	}
}

// operands converts constants and one column, which it records in c. It returns nil if there is any
// other operand.
func (w *walker) operands(c *Conjunct, nodes ...map[string]any) []expr.Node {
	out := make([]expr.Node, len(nodes))
	column := c.Column
	for i, n := range nodes {
		if names, ok := columnNames(n); ok && column == nil {
			column, out[i] = names, expr.Column{}
			continue
		}
		constant, ok := w.constant(n)
		if !ok {
			return nil
		}
		out[i] = constant
	}
	c.Column = column
	return out
}

// timed converts a comparison of a column with a time relative to the current time, such as column
// > now() - INTERVAL '1 hour'.
func (w *walker) timed(c *Conjunct, op string, n map[string]any) expr.Node {
	var sides [2]expr.Node
	for i, side := range []map[string]any{member(n, "left"), member(n, "right")} {
		if moment, ok := w.moment(side); ok {
			sides[i] = moment
		} else if names, ok := columnNames(side); ok && c.Column == nil {
			c.Column, sides[i] = names, expr.Column{}
		} else {
			return nil
		}
	}
	if op == "" {
		return nil
	}
	return expr.Binary{Op: op, L: sides[0], R: sides[1]}
}

// moment converts expressions such as now() and now() - INTERVAL '1 hour'.
func (w *walker) moment(n map[string]any) (expr.Node, bool) {
	name, _ := n["function_name"].(string)
	if names, ok := columnNames(n); ok && len(names) == 1 && strings.HasPrefix(strings.ToLower(names[0]), "current_") {
		name = names[0] // called without parentheses; now and today would be columns
	}
	operands := arguments(n)
	switch name = strings.ToLower(name); {
	case len(operands) == 0 && slices.Contains([]string{"now", "current_timestamp", "get_current_timestamp", "current_date", "today"}, name):
		return expr.Call{Name: name}, true
	case name != "-" || len(operands) != 2:
		return nil, false
	}
	now, ok := w.moment(operands[0])
	back, isBack := w.interval(operands[1])
	return expr.Binary{Op: "-", L: now, R: back}, ok && isBack
}

// interval converts an expression such as INTERVAL '1 hour'.
func (w *walker) interval(n map[string]any) (expr.Node, bool) {
	if n["class"] != "CAST" || castType(n) != "INTERVAL" {
		return nil, false
	}
	w.placeTyped(n)
	text, ok := w.constant(member(n, "child"))
	return expr.Call{Name: "interval", Args: []expr.Node{text}}, ok
}

// constant converts a literal or a parameter, with or without a cast.
func (w *walker) constant(n map[string]any) (expr.Node, bool) {
	switch n["class"] {
	case "CONSTANT":
		if _, ok := parse.LiteralAt(w.Text, place(n)); !ok {
			return nil, false
		}
		w.Literals = append(w.Literals, place(n))
		return expr.Param{Number: -len(w.Literals)}, true
	case "PARAMETER":
		name, _ := n["identifier"].(string)
		number, err := strconv.Atoi(name)
		return expr.Param{Number: number}, err == nil && number > 0
	case "CAST":
		return w.castConstant(n)
	case "FUNCTION":
		return w.searchQuery(n)
	}
	return nil, false
}

// searchQuery converts a call that makes the query of a text search from constants.
func (w *walker) searchQuery(n map[string]any) (expr.Node, bool) {
	name, _ := n["function_name"].(string)
	if !strings.Contains(name, "tsquery") && name != "pg_unaccent" {
		return nil, false
	}
	call := expr.Call{Name: name}
	for _, arg := range arguments(n) {
		if arg["class"] == "CAST" && slices.Contains([]string{"TEXT", "VARCHAR"}, castType(arg)) { // the call converts it too
			arg = member(arg, "child")
		}
		x, ok := w.constant(arg)
		if !ok {
			return nil, false
		}
		call.Args = append(call.Args, x)
	}
	return call, true
}

func (w *walker) castConstant(n map[string]any) (expr.Node, bool) {
	name := castType(n)
	if n["try_cast"] == true || !slices.Contains([]string{"DATE", "TIME", "TIMESTAMP", "TIMESTAMPTZ", "TIMESTAMP WITH TIME ZONE", "UUID", "BIGINT", "INTEGER"}, name) {
		return nil, false
	}
	t, err := datum.ParseType(name)
	w.placeTyped(n)
	x, ok := w.constant(member(n, "child"))
	return expr.Cast{X: x, Type: t}, ok && err == nil
}

// castType returns the name of a cast's target type, or "" if the type is more than a simple name.
func castType(cast map[string]any) string {
	to, _ := cast["type_expr"].(map[string]any)
	if len(objects(to["children"])) > 0 || len(texts(member(to, "qualified_name")["path"])) != 1 {
		return ""
	}
	name, _ := to["type_name"].(string)
	return strings.ToUpper(name)
}

// filter attaches the WHERE conditions of a SELECT to its tables. direct lists the tables that its
// FROM clause names.
func (w *walker) filter(n map[string]any, direct []*Table) {
	places := filtered(n["from_table"])
	if n["where_clause"] == nil || n["sample"] != nil || len(places) == 0 {
		return
	}
	where := w.conjuncts(n["where_clause"])
	for _, r := range direct {
		if slices.Contains(places, r.At) {
			r.Where = where
		}
	}
}

// filtered returns the locations of the tables in a FROM clause to which the WHERE conditions can
// be applied before the join. This is safe for outer joins, because the supported comparisons are
// never true for the NULLs that they add. It is not safe for joins in which another row would
// replace the removed one.
func filtered(from any) []int {
	n, _ := from.(map[string]any)
	if n["sample"] != nil {
		return nil
	}
	switch n["type"] {
	case "BASE_TABLE":
		if len(texts(n["column_name_alias"])) > 0 {
			return nil
		}
		return []int{place(n)}
	case "JOIN":
		if !slices.Contains([]any{"REGULAR", "CROSS", "NATURAL"}, n["ref_type"]) {
			return nil
		}
		left := filtered(n["left"])
		if !slices.Contains([]any{"INNER", "LEFT", "RIGHT", "OUTER"}, n["join_type"]) {
			return left
		}
		return append(left, filtered(n["right"])...)
	}
	return nil
}
