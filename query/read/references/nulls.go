package references

import (
	"maps"
	"slices"
	"strings"
)

// Null is a result column that is always NULL and whose type cannot be inferred, such as NULL or
// name || NULL. DuckDB gives it the type INTEGER, and PostgreSQL the type text.
type Null struct {
	Place  int      // index in the result; after a *, counted from the end (-1 is the last)
	Joined []string // column, as written, that || or arithmetic combines with NULL
	Number bool     // the operator is arithmetic, so the type is that of the other operand
	Digits string   // the other operand, if it is a number and not a column
	List   bool     // the value is a list of NULLs
}

// Index returns the column's index in a result with n columns, or -1 if it is out of range.
func (c Null) Index(n int) int {
	i := c.Place
	if i < 0 {
		i += n
	}
	if i >= n {
		return -1
	}
	return max(i, -1)
}

// nullsOf returns the columns of a query that are always NULL according to the syntax tree.
func nullsOf(query map[string]any, in nullScope) []Null {
	in = in.withTables(member(query, "cte_map"))
	switch query["type"] {
	case "SELECT_NODE":
		return nullsIn(objects(query["select_list"]), in.from(member(query, "from_table")))
	case "SET_OPERATION_NODE":
		var out []Null
		for i, child := range objects(query["children"]) {
			nulls := nullsOf(child, in)
			if i == 0 {
				out = nulls
				continue
			}
			out = slices.DeleteFunc(out, func(a Null) bool {
				return !slices.ContainsFunc(nulls, func(b Null) bool { return a.Place == b.Place })
			})
		}
		return out
	}
	return nil
}

func nullsIn(items []map[string]any, in nullScope) []Null {
	if len(items) == 1 && isWhole(items[0]) {
		return in.source.nulls
	}
	first := slices.IndexFunc(items, spreads)
	var out []Null
	for i, n := range items {
		if first >= 0 && i > first {
			if slices.ContainsFunc(items[i:], spreads) {
				continue // the number of columns is unknown on both sides
			}
			i -= len(items)
		}
		if null, ok := alwaysNull(n, in); ok {
			null.Place = i
			out = append(out, null)
		}
	}
	return out
}

// isWhole reports whether an item is a * that omits no column.
func isWhole(n map[string]any) bool {
	replaced, _ := n["replace_list"].([]any)
	return n["class"] == "STAR" && n["columns"] != true && len(texts(n["exclude_list"])) == 0 && len(replaced) == 0
}

// spreads reports whether a select-list item may expand to several columns, as * and unnest do.
func spreads(item map[string]any) (found bool) {
	visit(item, func(n map[string]any) bool {
		found = found || n["class"] == "STAR" || n["function_name"] == "unnest"
		return !found
	})
	return found
}

// alwaysNull reports whether an expression is an untyped NULL.
func alwaysNull(n map[string]any, in nullScope) (of Null, ok bool) {
	name, _ := n["function_name"].(string)
	args := arguments(n)
	if names, isColumn := columnNames(n); isColumn {
		return in.source.named(names)
	}
	switch name = strings.ToLower(name); {
	case isNull(n):
		return Null{}, true
	case n["type"] == "OPERATOR_COALESCE":
		return allNull(objects(n["children"]), in)
	case n["subquery_type"] == "SCALAR":
		nulls := nullsOf(member(member(n, "subquery"), "node"), in)
		if len(nulls) == 0 || nulls[0].Place != 0 {
			return Null{}, false
		}
		return nulls[0], true
	case n["class"] == "CASE":
		results := []map[string]any{member(n, "else_expr")}
		for _, c := range objects(n["case_checks"]) {
			results = append(results, member(c, "then_expr"))
		}
		return allNull(results, in)
	case isList(n):
		elements := append(args, objects(n["children"])...)
		of, ok = allNull(elements, in)
		return Null{List: true}, ok && !of.List && !of.Number
	case name == "||" && len(args) == 2:
		return joinedNull(args[0], args[1], in)
	case slices.Contains([]string{"+", "-", "*", "%"}, name) && len(args) == 2:
		return sumNull(args[0], args[1], in)
	case name == "nullif" && len(args) == 2:
		return alwaysNull(args[0], in)
	case slices.Contains([]string{"greatest", "least", "min", "max", "any_value"}, name):
		return allNull(args, in)
	}
	return Null{}, false
}

func isList(n map[string]any) bool {
	return n["function_name"] == "list_value" || n["type"] == "ARRAY_CONSTRUCTOR"
}

// allNull implements alwaysNull for an expression whose value is one of ns.
func allNull(ns []map[string]any, in nullScope) (of Null, ok bool) {
	for i, n := range ns {
		next, ok := alwaysNull(n, in)
		if !ok {
			return Null{}, false
		}
		if i == 0 || of.Joined == nil {
			of = next
		}
	}
	return of, len(ns) > 0
}

// joinedNull implements alwaysNull for a || b.
func joinedNull(a, b map[string]any, in nullScope) (of Null, ok bool) {
	ofA, nullA := alwaysNull(a, in)
	ofB, nullB := alwaysNull(b, in)
	for _, n := range []map[string]any{a, b} {
		if isList(n) {
			return Null{}, false
		}
		if names, isColumn := columnNames(n); isColumn {
			of.Joined = names
		}
	}
	if of.Joined == nil {
		of.Joined = append(ofA.Joined, ofB.Joined...)
	}
	return of, nullA || nullB
}

// sumNull implements alwaysNull for a + b, where one operand is a column or a number with a decimal
// point.
func sumNull(a, b map[string]any, in nullScope) (of Null, ok bool) {
	for _, n := range [][2]map[string]any{{a, b}, {b, a}} {
		_, null := alwaysNull(n[0], in)
		if names, isColumn := columnNames(n[1]); null && isColumn {
			return Null{Joined: names, Number: true}, true
		}
		if literal := member(n[1], "literal"); null && literal["kind"] == "NUMERIC" {
			digits, _ := literal["text"].(string)
			return Null{Number: true, Digits: digits}, true
		}
	}
	return Null{}, false
}

// nullScope holds the untyped NULL columns that are visible in a part of a query.
type nullScope struct {
	tables map[string]nullTable // common table expressions, by lower-case name
	source nullTable            // the FROM clause, if it is a single subquery or CTE
}

// nullTable is a query that is used as a FROM item.
type nullTable struct {
	name    string
	nulls   []Null
	columns []string // name of each of nulls; "" if unknown
}

// nullTableOf returns a query as a table. columns is the column list after the table's name.
func nullTableOf(query map[string]any, columns []string, in nullScope) nullTable {
	items := objects(query["select_list"])
	known := len(columns) == 0 && !slices.ContainsFunc(items, spreads)
	t := nullTable{nulls: nullsOf(query, in)}
	for _, n := range t.nulls {
		name := ""
		if known && n.Place < len(items) {
			name, _ = items[n.Place]["alias"].(string)
		} else if n.Place >= 0 && n.Place < len(columns) {
			name = columns[n.Place]
		}
		t.columns = append(t.columns, name)
	}
	return t
}

// withTables adds the common table expressions of a WITH clause.
func (s nullScope) withTables(ctes map[string]any) nullScope {
	s.source = nullTable{}
	entries := objects(ctes["map"])
	if len(s.tables)+len(entries) > maxCommonTables { // the walker rejects the query
		return s
	}
	for _, entry := range entries {
		name, _ := entry["key"].(string)
		value := member(entry, "value")
		tables := map[string]nullTable{}
		maps.Copy(tables, s.tables)
		tables[strings.ToLower(name)] = nullTableOf(member(value, "query_node"), texts(value["aliases"]), s)
		s.tables = tables
	}
	return s
}

// from returns the scope of a SELECT with the given FROM clause.
func (s nullScope) from(clause map[string]any) nullScope {
	columns := texts(clause["column_name_alias"])
	name, _ := clause["table_name"].(string)
	switch clause["type"] {
	case "SUBQUERY":
		s.source = nullTableOf(member(member(clause, "subquery"), "node"), columns, s)
	case "BASE_TABLE":
		if clause["schema_name"] == "" && len(columns) == 0 {
			s.source = s.tables[strings.ToLower(name)]
		}
	}
	if s.source.name = name; clause["alias"] != "" {
		s.source.name, _ = clause["alias"].(string)
	}
	return s
}

// named implements alwaysNull for a column reference.
func (t nullTable) named(names []string) (Null, bool) {
	last := len(names) - 1
	for i, n := range t.nulls {
		if strings.EqualFold(names[last], t.columns[i]) && (last == 0 || last == 1 && strings.EqualFold(names[0], t.name)) {
			return n, true
		}
	}
	return Null{}, false
}
