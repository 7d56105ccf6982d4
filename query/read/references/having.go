package references

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/funckind"
)

// In HAVING, DuckDB prefers a select-list alias to a column that is not itself a grouping key. In
// SELECT n * 2 AS n ... GROUP BY n * 2 HAVING n * 2 > 1, it would therefore apply the expression
// twice.

// GroupedColumn is a name in HAVING that PostgreSQL resolves to a column and DuckDB to an alias.
type GroupedColumn struct {
	At    int
	Name  string
	Table string // source alias that qualifies it as the column; "" if there is none
}

// GroupedColumns returns the aliases in HAVING that are also valid as columns, either within a
// repeated GROUP BY expression or because the key of their table is grouped.
func (s *Shape) GroupedColumns(catalog Catalog) []GroupedColumn {
	var found []GroupedColumn
	o := newOrigins(catalog)
	for _, query := range s.havings {
		in, _ := query[levelMember].(*level)
		h := &having{origins: o, in: in, items: objects(query["select_list"])}
		h.keys = groupingExpressions(query, func(name string) bool { return o.among(in.sources, name).presence == present })
		visit(query["having"], h.part)
		found = append(found, h.found...)
	}
	return found
}

// having examines the HAVING clause of one SELECT.
type having struct {
	*origins
	in          *level
	items, keys []map[string]any
	found       []GroupedColumn
}

// part examines one node of the clause, and reports whether its children must be examined too.
func (h *having) part(n map[string]any) bool {
	if name, s := h.shadowed(n); s != nil {
		if !h.isGrouped(s, name) && h.isKeyGrouped(s, s, name) {
			h.found = append(h.found, GroupedColumn{At: place(n), Name: name})
		}
		return false
	}
	if n["class"] != "COLUMN_REF" && slices.ContainsFunc(h.keys, func(key map[string]any) bool { return sameExpression(key, n) }) {
		visit(n, func(n map[string]any) bool {
			if name, s := h.shadowed(n); s != nil {
				h.found = append(h.found, GroupedColumn{At: place(n), Name: name, Table: s.alias})
			}
			return n["type"] != "SELECT_NODE"
		})
		return false
	}
	function, _ := n["function_name"].(string)
	return n["type"] != "SELECT_NODE" && builtin.FunctionKindOf(function) != funckind.Aggregate
}

// shadowed returns the name and source of the column that n references, if an alias gives the same
// name to another expression. For a USING column it returns the first source.
func (h *having) shadowed(n map[string]any) (string, *source) {
	names, _ := columnNames(n)
	if len(names) != 1 || place(n) < 0 {
		return "", nil
	}
	if item := aliased(h.items, names[0]); item == nil || sameExpression(item, n) {
		return "", nil
	}
	for _, least := range []presence{present, possible} {
		if i := slices.IndexFunc(h.in.sources, func(s *source) bool { return h.of(s, names[0]).presence >= least }); i >= 0 {
			return names[0], h.in.sources[i]
		}
	}
	return "", nil
}

// isGrouped reports whether a column of a source is itself a grouping key.
func (h *having) isGrouped(s *source, column string) bool {
	return slices.ContainsFunc(h.keys, func(key map[string]any) bool {
		names, ok := columnNames(key)
		return ok && strings.EqualFold(names[len(names)-1], column) && (len(names) == 1 || strings.EqualFold(names[len(names)-2], s.alias))
	})
}

// isKeyGrouped reports whether each group contains one row of the table that has the given column.
// The table is s or a part of s. The query references its columns through outermost.
func (h *having) isKeyGrouped(outermost, s *source, column string) bool {
	if parts := joinedSources(s); parts != nil {
		return len(s.names) > 0 && s.names[0] != "" || // a column list may rename any of the keys
			slices.ContainsFunc(parts, func(part *source) bool {
				return h.of(part, column).presence >= possible && h.isKeyGrouped(outermost, part, column)
			})
	}
	if s.table == nil {
		return false
	}
	key, columns := h.Key(s.table), h.Columns(s.table)
	return len(key) > 0 && !slices.ContainsFunc(key, func(name string) bool {
		if place := slices.Index(columns, name); place >= 0 && place < len(s.names) {
			name = s.names[place]
		}
		return !h.isGrouped(outermost, name)
	})
}

// joinedSources returns the parts of a join that has an alias, or nil for any other source. DuckDB
// parses such a join as a subquery whose star has no location in the text.
func joinedSources(s *source) []*source {
	if len(s.branches) != 1 || member(s.branches[0], "from_table")["type"] != "JOIN" {
		return nil
	}
	in, _ := s.branches[0][levelMember].(*level)
	items := objects(s.branches[0]["select_list"])
	if in == nil || len(items) != 1 || items[0]["class"] != "STAR" || place(items[0]) >= 0 {
		return nil
	}
	return in.sources
}

// groupingExpressions returns the grouping keys of a SELECT.
func groupingExpressions(query map[string]any, isColumn func(string) bool) []map[string]any {
	items, keys := objects(query["select_list"]), objects(query["group_expressions"])
	for i, key := range keys {
		digits, _ := member(key, "literal")["text"].(string)
		if n, err := strconv.Atoi(digits); err == nil && n >= 1 && n <= len(items) {
			keys[i] = items[n-1]
		} else if names, _ := columnNames(key); len(names) == 1 && aliased(items, names[0]) != nil && !isColumn(names[0]) {
			keys[i] = aliased(items, names[0])
		}
	}
	if query["aggregate_handling"] == "FORCE_AGGREGATES" { // GROUP BY ALL
		keys = items
	}
	return slices.DeleteFunc(keys, isConstant)
}

// isConstant reports whether an expression is a constant or a parameter, with or without casts.
func isConstant(n map[string]any) bool {
	for n["class"] == "CAST" {
		n = member(n, "child")
	}
	return n["class"] == "CONSTANT" || n["class"] == "PARAMETER"
}

// aliased returns the select-list item with the given alias, or nil.
func aliased(items []map[string]any, name string) map[string]any {
	for _, item := range items {
		if alias, _ := item["alias"].(string); strings.EqualFold(alias, name) {
			return item
		}
	}
	return nil
}

// sameExpression compares two trees, ignoring locations, aliases and column qualifiers. It also
// ignores the values of constants, because one plan serves all texts that differ only in constants.
func sameExpression(a, b any) bool {
	switch a := a.(type) {
	case []any:
		b, _ := b.([]any)
		return slices.EqualFunc(a, b, sameExpression)
	case map[string]any:
		b, _ := b.(map[string]any)
		if isConstant(a) && isConstant(b) {
			return true
		}
		if b == nil || a["class"] != b["class"] {
			return false
		}
		if x, ok := columnNames(a); ok {
			y, _ := columnNames(b)
			return strings.EqualFold(x[len(x)-1], y[len(y)-1])
		}
		for k, v := range a {
			if k != "alias" && !strings.HasPrefix(k, "query_location") && !strings.HasPrefix(k, "kalam_") && !sameExpression(v, b[k]) {
				return false
			}
		}
		return true
	case string:
		b, _ := b.(string)
		return strings.EqualFold(a, b)
	}
	return a == b
}
