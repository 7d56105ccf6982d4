package references

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// tableMember is the member in which the walker leaves the *Table of a BASE_TABLE node.
const tableMember = "kalam_table"

// levelMember is the member in which the collector leaves the *level of a SELECT_NODE.
const levelMember = "kalam_level"

// byNameMember marks the first SELECT of a UNION BY NAME, whose result may have further columns.
const byNameMember = "kalam_by_name"

// source is one item of a FROM clause.
type source struct {
	table    *Table // nil: a subquery, a common table expression or a function
	alias    string
	names    []string // of its first columns; "" where the name is not known
	complete bool     // names has all columns

	branches []map[string]any // the SELECTs of a subquery or a common table expression
	kind     string           // of another source: the name of its function, or the type of its node
}

// level has the sources that a part of a query sees, before those of the queries around it.
type level struct {
	sources []*source
	outer   *level
	lateral bool // the sources may or may not be visible, so they hide none of the outer ones
	hidden  bool // DuckDB sees the sources, but PostgreSQL does not, because LATERAL is missing

	aliases []string // of the select list, where DuckDB prefers them to columns of outer queries
	derived []string // names that only PostgreSQL gives to the select list, where they can be used
}

// reference is a place where a query reads columns.
type reference struct {
	at     int // byte in the text, -1 if unknown
	in     *level
	names  []string  // of a column as written; of a star, its table if it has one
	star   bool      // all columns
	except []string  // that a star excludes
	common []*source // NATURAL JOIN: a star only reads the columns that these may have too

	item     bool // it is an item of a select list, without an alias
	inLambda bool // it may be the parameter of a lambda
}

// collector finds the references in a syntax tree.
type collector struct {
	shape  *Shape
	text   string             // in lower case
	common map[string]*source // common table expressions that are in scope, by lower-case name
	found  []reference

	lateral  bool // the text has that keyword
	inLambda bool // the walk is within a lambda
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

// members walks the members of n except some.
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
	case "BASE_TABLE": // in a kind of node that is not known here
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

// expression notes the reference that n itself is.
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
	key := func(by map[string]any) { // only a name by itself may mean an item of the select list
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

// pivot notes what PIVOT and UNPIVOT read. Without GROUP BY they read all columns of their source.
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

// resultOf returns the result of a query as a source whose first columns are renamed.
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

// renamed returns a copy of s whose first columns have other names.
func (s source) renamed(names []string) *source {
	if len(names) > 0 && !s.complete { // a star may stand for any number of them
		return &source{names: names, branches: s.branches}
	}
	s.names = slices.Concat(names, s.names[min(len(names), len(s.names)):])
	return &s
}

func hasName(names []string, name string) bool {
	return slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, name) })
}
