package references

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// tableMember is the key under which the walker stores the *Table of a BASE_TABLE node.
const tableMember = "kalam_table"

// levelMember is the key under which the collector stores the *level of a SELECT_NODE.
const levelMember = "kalam_level"

// byNameMember marks the first SELECT of a UNION BY NAME, whose result may have additional columns.
const byNameMember = "kalam_by_name"

// source is one item of a FROM clause.
type source struct {
	table    *Table // nil: a subquery, a common table expression or a function
	alias    string
	names    []string // of its leading columns; "" if unknown
	complete bool     // names lists all columns

	branches []map[string]any // the SELECTs of a subquery or CTE
	kind     string           // for other sources: the function name or node type
}

// level holds the sources that are visible in a part of a query. They take precedence over those of
// enclosing queries.
type level struct {
	sources []*source
	outer   *level
	lateral bool // the sources may be invisible, so they do not hide outer ones
	hidden  bool // LATERAL is missing: the sources are visible only in DuckDB

	aliases []string // select-list aliases that DuckDB prefers to outer columns
	derived []string // select-list names that only PostgreSQL derives, where usable
}

// reference is a location at which a query reads columns.
type reference struct {
	at     int // byte offset in the text; -1 if unknown
	in     *level
	names  []string  // the column as written, or the qualifier of a star
	star   bool      // all columns
	except []string  // columns that a star excludes
	common []*source // NATURAL JOIN: a star reads only columns that these may also have

	item     bool // it is a select-list item without an alias
	inLambda bool // it may be the parameter of a lambda
}

// collector finds the references in a syntax tree.
type collector struct {
	shape  *Shape
	text   string             // in lower case
	common map[string]*source // CTEs in scope, by lower-case name
	found  []reference

	lateral  bool // the text contains LATERAL
	inLambda bool // the current node is inside a lambda
}

// collect finds the references and the names of sources in the syntax tree.
func (s *Shape) collect(root any) {
	s.names = map[string]bool{}
	c := &collector{shape: s, text: strings.ToLower(s.Text), common: map[string]*source{}, lateral: len(parse.Keywords(s.Text, "lateral")) > 0}
	c.walk(root, nil)
	s.references = c.found
}

func (c *collector) walk(node any, in *level) {
	switch n := node.(type) {
	case []any:
		for _, child := range n {
			c.walk(child, in)
		}
	case map[string]any:
		c.object(n, in)
	}
}

// members walks all members of n that are not listed in except.
func (c *collector) members(n map[string]any, in *level, except ...string) {
	for k, v := range n {
		if !slices.Contains(except, k) {
			c.walk(v, in)
		}
	}
}

func (c *collector) object(n map[string]any, in *level) {
	if entries := objects(member(n, "cte_map")["map"]); len(entries) > 0 {
		outer := c.common
		defer func() { c.common = outer }()
		c.commonTables(entries, in)
	}
	switch n["type"] {
	case "SELECT_NODE":
		c.selectNode(n, in)
		return
	case "BASE_TABLE": // inside an unknown kind of node
		c.readAll(c.from(n, in))
		return
	}
	if n["is_lambda"] == true && n["class"] == "LAMBDA" && !c.inLambda {
		c.inLambda = true
		defer func() { c.inLambda = false }()
	}
	c.expression(n, in)
	c.members(n, in, "cte_map")
}

func (c *collector) commonTables(entries []map[string]any, in *level) {
	c.common = maps.Clone(c.common)
	for _, e := range entries {
		name, _ := e["key"].(string)
		value := member(e, "value")
		c.shape.names[strings.ToLower(name)] = true
		result := resultOf(member(value, "query_node"), texts(value["aliases"]))
		if member(value, "query_node")["type"] == "RECURSIVE_CTE_NODE" {
			c.common[parse.LowerASCII(name)] = result
		}
		c.walk(value, in)
		c.common[parse.LowerASCII(name)] = result
	}
}

// expression records n if n itself is a reference.
func (c *collector) expression(n map[string]any, in *level) {
	r := reference{at: place(n), in: in, inLambda: c.inLambda}
	switch n["class"] {
	case "COLUMN_REF":
		r.names = texts(n["column_names"])
	case "POSITIONAL_REFERENCE":
		r.star = true
	case "STAR":
		r.star, r.except = true, texts(n["exclude_list"])
		if table, _ := n["relation_name"].(string); table != "" {
			r.names = []string{table}
		}
	case "FUNCTION": // email.lower() is lower(email); the parser itself qualifies some functions
		path := texts(member(n, "qualified_name")["path"])
		if len(path) > 1 && strings.Contains(c.text, strings.ToLower(path[0])) {
			r.names = path[:len(path)-1]
		}
	}
	if r.star || len(r.names) > 0 {
		c.found = append(c.found, r)
	}
}

func (c *collector) selectNode(n map[string]any, outer *level) {
	in := &level{sources: c.from(member(n, "from_table"), outer), outer: outer}
	n[levelMember] = in
	if n["having"] != nil {
		c.shape.havings = append(c.shape.havings, n)
	}
	c.members(n, in, "cte_map", "from_table", "modifiers", "select_list", "where_clause", "group_expressions")
	results := resultOf(n, nil).names
	var aliases, derived []string
	for _, item := range objects(n["select_list"]) {
		c.walk(item, &level{sources: in.sources, outer: outer, aliases: aliases})
		if alias, _ := item["alias"].(string); alias != "" {
			aliases = append(aliases, alias)
		} else if _, isName := columnNames(item); isName {
			c.found[len(c.found)-1].item = true
		} else {
			derived = append(derived, derivedName(item))
		}
	}
	c.walk(n["where_clause"], &level{sources: in.sources, outer: outer, aliases: aliases})
	key := func(by map[string]any) { // only a bare name can refer to a select-list item
		if _, isName := columnNames(by); isName {
			c.walk(by, &level{sources: in.sources, outer: outer, derived: derived})
		} else {
			c.walk(by, in)
		}
	}
	for _, by := range objects(n["group_expressions"]) {
		key(by)
	}
	for _, m := range objects(n["modifiers"]) {
		c.members(m, in, "orders", "distinct_on_targets")
		for _, by := range objects(m["distinct_on_targets"]) {
			key(by)
		}
		for _, o := range objects(m["orders"]) {
			by := member(o, "expression")
			names, _ := columnNames(by)
			all := by["class"] == "STAR" && by["columns"] == true && place(by) < 0
			if !all && (len(names) != 1 || !slices.ContainsFunc(results, func(n string) bool { return SameName(n, names[0]) })) { // else it sorts by the select list
				key(by)
			}
		}
	}
}

// from returns the sources of a FROM clause.
func (c *collector) from(n map[string]any, outer *level) []*source {
	renamed := texts(n["column_name_alias"])
	s := &source{names: renamed}
	switch t, _ := n[tableMember].(*Table); {
	case t != nil:
		if !t.CTE {
			s.table = t
		} else if known := c.common[parse.LowerASCII(t.Name)]; known != nil {
			s = known.renamed(renamed)
		}
		s.alias = t.Name
	case n["type"] == "JOIN":
		return c.join(n, outer)
	case n["type"] == "PIVOT":
		c.pivot(n, outer)
	case n["type"] == "SUBQUERY":
		s = resultOf(member(member(n, "subquery"), "node"), renamed)
		fallthrough
	default:
		function, _ := member(n, "function")["function_name"].(string)
		kind, _ := n["type"].(string)
		s.kind = cmp.Or(strings.ToLower(function), kind)
		c.members(n, outer)
	}
	if alias, _ := n["alias"].(string); alias != "" {
		s.alias = alias
	}
	c.shape.names[strings.ToLower(s.alias)] = true
	return []*source{s}
}

func (c *collector) join(n map[string]any, outer *level) []*source {
	left := c.from(member(n, "left"), outer)
	kind := member(n, "right")["type"]
	hidden := !c.lateral && (kind == "SUBQUERY" || kind == "JOIN")
	right := c.from(member(n, "right"), &level{sources: left, outer: outer, lateral: true, hidden: hidden})
	both := slices.Concat(left, right)
	c.members(n, &level{sources: both, outer: outer}, "left", "right")
	for _, name := range texts(n["using_columns"]) {
		c.found = append(c.found, reference{at: -1, in: &level{sources: both}, names: []string{name}})
	}
	if n["ref_type"] == "NATURAL" {
		c.found = append(c.found,
			reference{at: -1, in: &level{sources: left}, star: true, common: right},
			reference{at: -1, in: &level{sources: right}, star: true, common: left})
	}
	if n["join_type"] == "SEMI" || n["join_type"] == "ANTI" {
		return left
	}
	return both
}

// pivot records the columns that PIVOT and UNPIVOT read. Without GROUP BY they read all columns of
// their source.
func (c *collector) pivot(n map[string]any, outer *level) {
	in := &level{sources: c.from(member(n, "source"), outer), outer: outer}
	c.members(n, in, "source")
	groups := texts(n["groups"])
	for _, name := range groups {
		c.found = append(c.found, reference{at: -1, in: in, names: []string{name}})
	}
	if len(groups) == 0 {
		c.readAll(in.sources)
	}
}

func (c *collector) readAll(sources []*source) {
	c.found = append(c.found, reference{at: -1, in: &level{sources: sources}, star: true})
}

// resultOf returns the result of a query as a source whose leading columns are renamed.
func resultOf(query map[string]any, renamed []string) *source {
	s := &source{branches: branchesOf(query)}
	query = s.branches[0]
	if s.complete = query["type"] == "SELECT_NODE"; query[byNameMember] == true {
		s.complete, s.branches = false, nil
	}
	for _, item := range objects(query["select_list"]) {
		name, _ := item["alias"].(string)
		if names, ok := columnNames(item); ok && name == "" {
			name = names[len(names)-1]
		}
		s.names, s.complete = append(s.names, name), s.complete && name != ""
	}
	return s.renamed(renamed)
}

// branchesOf returns the operands of the set operations of a query, or else the query itself.
func branchesOf(query map[string]any) []map[string]any {
	operands := objects(query["children"])
	if left := member(query, "left"); left != nil {
		operands = []map[string]any{left, member(query, "right")}
	}
	if len(operands) == 0 {
		return []map[string]any{query}
	}
	var all []map[string]any
	for _, o := range operands {
		all = append(all, branchesOf(o)...)
	}
	if query["setop_type"] == "UNION_BY_NAME" {
		all[0][byNameMember] = true
	}
	return all
}

// renamed returns a copy of s whose leading columns are renamed.
func (s source) renamed(names []string) *source {
	if len(names) > 0 && !s.complete { // a star may expand to any number of columns
		return &source{names: names, branches: s.branches}
	}
	s.names = slices.Concat(names, s.names[min(len(names), len(s.names)):])
	return &s
}

func hasName(names []string, name string) bool {
	return slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, name) })
}
