package references

import (
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
)

// ByteJoins returns, in ascending order, the location of each || whose result becomes a BLOB (see
// expr.JoinBytes). A result becomes a BLOB through a cast, or because it is one of the columns in
// stored. Columns of subqueries and common table expressions are traced by name. ByteJoins can be
// called only once: it releases the syntax tree, which a cached plan must not retain.
func (s *Shape) ByteJoins(stored parse.ResultColumns) []int {
	if s.root == nil {
		return nil
	}
	defer func() { s.root = nil }()
	f := &byteFlow{common: map[string]map[string]any{}, named: map[string][]func(){}, found: map[int]bool{}, seen: map[flowStep]bool{}}
	visit(s.root, f.collect)
	if len(f.casts)+len(stored.Indexes)+len(stored.Names) == 0 {
		return nil
	}
	f.joins = parse.Joins(s.Text)
	for _, operand := range f.casts {
		f.value(operand)
	}
	for _, i := range stored.Indexes {
		f.column(member(s.root, "node"), i)
	}
	for _, name := range stored.Names {
		f.name(name)
	}
	return slices.Sorted(maps.Keys(f.found))
}

// byteFlow traces values that become a BLOB back to the expressions that produce them.
type byteFlow struct {
	joins  []int                     // location of every || in the text
	casts  []map[string]any          // the operands of casts to BLOB
	common map[string]map[string]any // CTE queries, by lower-case name
	named  map[string][]func()       // trace the values of each lower-case name
	seen   map[flowStep]bool
	found  map[int]bool
}

// flowStep is a column of a common table expression.
type flowStep struct {
	table  string
	column int
}

// collect records the casts and the definitions of names.
func (f *byteFlow) collect(n map[string]any) bool {
	if name, _ := member(n, "type_expr")["type_name"].(string); hasName([]string{"blob", "bytea", "binary", "varbinary"}, name) {
		f.casts = append(f.casts, member(n, "child"))
	}
	if alias, _ := n["alias"].(string); alias != "" && n["class"] != nil {
		f.define(alias, func() { f.value(n) })
	}
	for i, name := range texts(n["column_name_alias"]) {
		f.define(name, func() { f.source(n, i) })
	}
	for _, e := range objects(member(n, "cte_map")["map"]) {
		table, _ := e["key"].(string)
		query := member(member(e, "value"), "query_node")
		f.common[strings.ToLower(table)] = query
		for i, name := range texts(member(e, "value")["aliases"]) {
			f.define(name, func() { f.column(query, i) })
		}
	}
	return true
}

func (f *byteFlow) define(name string, follow func()) {
	name = strings.ToLower(name)
	f.named[name] = append(f.named[name], follow)
}

// name traces the values with the given name, at most once.
func (f *byteFlow) name(name string) {
	name = strings.ToLower(name)
	all := f.named[name]
	delete(f.named, name)
	for _, follow := range all {
		follow()
	}
}

// value traces an expression.
func (f *byteFlow) value(n map[string]any) {
	var operands []map[string]any
	function, _ := n["function_name"].(string)
	switch names, isColumn := columnNames(n); {
	case isColumn:
		f.name(names[len(names)-1])
	case function == "||" && n["is_operator"] == true:
		operands = arguments(n)
		if behind, _ := slices.BinarySearch(f.joins, firstPlace(operands[len(operands)-1])); behind > 0 {
			f.found[f.joins[behind-1]] = true
		}
	case expr.ReturnsArgument(strings.ToLower(function)):
		operands = arguments(n)
	case n["type"] == "OPERATOR_COALESCE":
		operands = objects(n["children"])
	case n["class"] == "CASE":
		operands = caseResults(n)
	case n["subquery_type"] == "SCALAR":
		f.source(n, 0)
	}
	for _, operand := range operands {
		f.value(operand)
	}
}

// column traces column i of a query.
func (f *byteFlow) column(query map[string]any, i int) {
	for _, part := range append(objects(query["children"]), member(query, "left"), member(query, "right")) {
		if part != nil {
			f.column(part, i)
		}
	}
	list := objects(query["select_list"])
	if star := slices.IndexFunc(list, func(item map[string]any) bool { return item["class"] == "STAR" }); star >= 0 && star <= i {
		f.source(member(query, "from_table"), i-star)
	} else if i < len(list) {
		f.value(list[i])
	}
}

// source traces column i of a subquery or a FROM item.
func (f *byteFlow) source(n map[string]any, i int) {
	rows, _ := n["values"].([]any)
	for _, row := range rows {
		if values := objects(row); i < len(values) {
			f.value(values[i])
		}
	}
	f.column(member(member(n, "subquery"), "node"), i)
	table, _ := n["table_name"].(string)
	if step := (flowStep{strings.ToLower(table), i}); !f.seen[step] {
		f.seen[step] = true
		f.column(f.common[step.table], i)
	}
}
