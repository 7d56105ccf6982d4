package references

import (
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/parse"
)

// maxCommonTables limits the number of common table expressions that are visible in a part of a
// query. DuckDB nests each one in the previous one, and rejects a deeper query.
const maxCommonTables = 1000

// scope holds the names of the common table expressions that are visible in a part of a query.
type scope struct {
	names  map[string]bool
	direct *[]*Table // tables of the FROM clause that this select list's stars expand
	from   any       // that FROM clause
	listed bool      // inside a select list

	unshown bool // inside a comparison, a condition, FROM or WITH, whose values the result need not show
}

func (s scope) with(name string) scope {
	names := map[string]bool{strings.ToLower(name): true}
	maps.Copy(names, s.names)
	s.names = names
	return s
}

// walker visits a syntax tree. It keeps the first error.
type walker struct {
	*Shape
	err      error
	unplaced map[string][]int // offsets of tables that have no location in the tree, by name
	froms    []parse.Part     // every FROM in the text; computed lazily

	allArrows []int // every -> in the text; computed lazily
}

func (w *walker) fail(err error) {
	if w.err == nil {
		w.err = err
	}
}

func (w *walker) walk(node any, in scope) {
	switch n := node.(type) {
	case []any:
		for _, child := range n {
			w.walk(child, in)
		}
	case map[string]any:
		w.object(n, in)
	}
}

func (w *walker) object(n map[string]any, in scope) {
	if ctes, ok := n["cte_map"].(map[string]any); ok {
		in = w.commonTables(ctes, in)
	}
	if n["sample"] != nil {
		w.Volatile = "SAMPLE"
	}
	kind, _ := n["type"].(string)
	switch class, _ := n["class"].(string); {
	case strings.HasSuffix(kind, "_NODE") && !slices.Contains(readingNodes(), kind):
		w.fail(problem.New(problem.Unsupported, "a query cannot write within WITH").WithHint("send the INSERT, UPDATE or DELETE by itself, with RETURNING for its rows"))
		return
	case kind == "SELECT_NODE":
		w.selectNode(n, in)
		return
	case kind == "BASE_TABLE":
		w.baseTable(n, in)
	case kind == "TABLE_FUNCTION":
		w.tableFunction(n)
	case kind == "SHOW_REF" && n["query"] == nil:
		w.fail(problem.New(problem.Forbidden, "SHOW cannot be used inside a query").
			WithHint("read information_schema or the tables of the schema system"))
	case kind == "SUBQUERY" || class == "SUBQUERY" || kind == "SHOW_REF":
		in.direct, in.unshown = nil, true
	case kind == "JOIN":
		w.Natural = w.Natural || n["ref_type"] == "NATURAL"
		for _, name := range texts(n["using_columns"]) {
			w.Columns = append(w.Columns, Column{Names: []string{name}, At: -1})
		}
	case class == "COMPARISON" || class == "BETWEEN" || strings.HasPrefix(kind, "COMPARE_"):
		in.unshown = true
	case class == "FUNCTION":
		w.scalarFunction(n, in)
		lambdas(n)
	case class == "PARAMETER":
		if at := place(n); at >= 0 && at < len(w.Text) && w.Text[at] == '?' {
			w.Questions++
		}
	case class == "LAMBDA":
		w.arrow(n)
	case class == "COLUMN_REF":
		names := texts(n["column_names"])
		w.Columns = append(w.Columns, Column{Names: names, At: place(n)})
		w.bareFunction(names, in)
	case class == "STAR":
		w.star(n, in)
	}
	w.children(n, in)
}

// readingNodes lists the node types of read-only queries. DuckDB also serializes INSERT, UPDATE and
// DELETE when they appear in WITH.
func readingNodes() []string {
	return []string{"SELECT_NODE", "SET_OPERATION_NODE", "RECURSIVE_CTE_NODE", "CTE_NODE"}
}

// children visits an object's members in a fixed order.
func (w *walker) children(n map[string]any, in scope) {
	keys := make([]string, 0, len(n))
	for k := range n {
		if k != "cte_map" {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	for _, k := range keys {
		w.walk(n[k], in)
	}
}

// selectNode visits FROM before the select list, because stars expand to the tables in FROM.
func (w *walker) selectNode(n map[string]any, in scope) {
	var direct []*Table
	in.direct = &direct
	inner := in
	inner.unshown = true
	w.walk(n["from_table"], inner)
	w.filter(n, direct)
	for _, k := range slices.Sorted(maps.Keys(n)) {
		switch k {
		case "cte_map", "from_table", "select_list":
		case "modifiers":
			w.walk(n[k], in)
		default:
			w.walk(n[k], inner)
		}
	}
	in.listed, in.from = true, n["from_table"]
	w.walk(n["select_list"], in)
}

// commonTables visits the WITH clause of a node. Each entry can reference the preceding entries,
// and itself if it is recursive.
func (w *walker) commonTables(ctes map[string]any, in scope) scope {
	entries := objects(ctes["map"])
	if len(in.names)+len(entries) > maxCommonTables {
		w.fail(problem.New(problem.Unsupported, "a query may have at most %d common table expressions", maxCommonTables))
		return in
	}
	for _, entry := range entries {
		name, _ := entry["key"].(string)
		value := member(entry, "value")
		inner := scope{names: in.names, listed: in.listed, unshown: true}
		if member(value, "query_node")["type"] == "RECURSIVE_CTE_NODE" {
			inner = inner.with(name)
		}
		w.walk(value, inner)
		in = in.with(name)
	}
	return in
}

func (w *walker) baseTable(n map[string]any, in scope) {
	r := &Table{At: place(n), Listed: in.listed, Renamed: len(texts(n["column_name_alias"]))}
	r.Schema, _ = n["schema_name"].(string)
	r.Name, _ = n["table_name"].(string)
	r.Alias, _ = n["alias"].(string)
	if r.At < 0 {
		r.At = w.placeOf(r)
	}
	catalog, _ := n["catalog_name"].(string)
	if n["at_clause"] != nil {
		w.fail(problem.New(problem.Unsupported, "AT is not supported").At(w.Position(r.At)))
	}
	r.CTE = r.Schema == "" && catalog == "" && in.names[strings.ToLower(r.Name)]
	if catalog != "" {
		w.fail(problem.New(problem.UnknownTable, "table %s.%s.%s does not exist", catalog, r.Schema, r.Name).
			WithHint("a table name has at most two parts").At(w.Position(r.At)))
	}
	w.Tables, n[tableMember] = append(w.Tables, r), r
	if in.direct != nil && !r.CTE {
		*in.direct = append(*in.direct, r)
	}
}

func (w *walker) star(n map[string]any, in scope) {
	s := &Star{At: place(n), Exclude: texts(n["exclude_list"])}
	s.Columns, _ = n["columns"].(bool)
	if in.direct != nil {
		s.Tables = slices.Clone(*in.direct)
	}
	if s.At < 0 && !s.Columns && len(s.Tables) > 0 {
		s.At = w.fromOf(in.from)
	}
	w.Stars = append(w.Stars, s)
}
