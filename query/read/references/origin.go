package references

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/materializer/validate"
)

// presence describes whether a source has a column.
type presence uint8

const (
	absent   presence = iota
	derived           // only in PostgreSQL, which derives the name from an expression such as id::int
	extra             // only in DuckDB
	possible          // unknown
	present
)

// origin describes a column of a source.
type origin struct {
	presence presence
	scalar   bool // the column is known to have no fields
}

// origins traces columns through the select lists of subqueries and common table expressions.
type origins struct {
	Catalog
	columns map[*Table][]string
	lists   map[*level]*selectList
	known   map[originKey]origin
}

type originKey struct {
	of   any // a *level or a *source
	name string
}

func newOrigins(catalog Catalog) *origins {
	return &origins{Catalog: catalog, columns: map[*Table][]string{}, lists: map[*level]*selectList{}, known: map[originKey]origin{}}
}

// among returns the origin of a name in the first source that has it.
func (o *origins) among(sources []*source, name string) origin {
	var best origin
	for _, s := range sources {
		if found := o.of(s, name); found.presence > best.presence {
			best = found
		}
	}
	return best
}

// of returns the origin of a source's column.
func (o *origins) of(s *source, name string) origin {
	place := slices.IndexFunc(s.names, func(n string) bool { return strings.EqualFold(n, name) })
	if s.table != nil {
		return o.inTable(s, name, place)
	}
	if len(s.branches) == 0 {
		if place >= 0 {
			return origin{presence: present}
		}
		return inFunction(s, strings.ToLower(name))
	}
	found := o.inSelect(s, s.branches[0], name, place)
	for _, branch := range s.branches[1:] {
		if other := o.inSelect(s, branch, name, place); other.presence >= possible && !other.scalar {
			found.scalar = false
		}
	}
	return found
}

// selectList caches the properties of a SELECT that every name lookup needs.
type selectList struct {
	items     []map[string]any
	names     []string // for each item; see derivedName
	open      []bool   // for each item: it may also have other names
	firstStar int      // len(items) if there is none
}

// listOf returns the select list of a query, whose level is in.
func (o *origins) listOf(in *level, query map[string]any) *selectList {
	if list := o.lists[in]; list != nil {
		return list
	}
	list := &selectList{items: objects(query["select_list"])}
	list.firstStar = len(list.items)
	for i, item := range list.items {
		isStar := item["class"] == "STAR"
		list.names = append(list.names, derivedName(item))
		list.open = append(list.open, isStar || item["function_name"] == "unnest" || item["subquery_type"] == "SCALAR")
		if isStar {
			list.firstStar = min(list.firstStar, i)
		}
	}
	o.lists[in] = list
	return list
}

// inSelect returns the origin of a column in one SELECT of a source. place is the index of name in
// s.names, or -1.
func (o *origins) inSelect(s *source, query map[string]any, name string, place int) origin {
	in, _ := query[levelMember].(*level)
	switch {
	case in == nil && place >= 0:
		return origin{presence: present}
	case in == nil:
		return origin{presence: possible}
	}
	list := o.listOf(in, query)
	switch {
	case place >= list.firstStar:
		rows, _ := member(query, "from_table")["values"].([]any)
		return origin{presence: present, scalar: len(rows) > 0 && !slices.ContainsFunc(rows, func(row any) bool {
			return place >= len(objects(row)) || !o.isScalar(in, objects(row)[place])
		})}
	case place >= 0:
		return origin{presence: present, scalar: !isNull(list.items[place]) && o.isScalar(in, list.items[place])}
	}
	var best origin
	for i, item := range list.items {
		if !list.open[i] && !strings.EqualFold(list.names[i], name) {
			continue
		}
		found := o.inStar(in, item, name)
		if (i >= len(s.names) || s.names[i] == "") && o.derives(item, name) {
			found.presence = derived
		}
		if found.presence > best.presence {
			best = found
		}
	}
	return best
}

// derives reports whether PostgreSQL gives the name to a select-list item.
func (o *origins) derives(item map[string]any, name string) bool {
	if item["subquery_type"] == "SCALAR" {
		query := branchesOf(member(member(item, "subquery"), "node"))[0]
		in, _ := query[levelMember].(*level)
		if items := objects(query["select_list"]); in != nil && len(items) == 1 && o.inStar(in, items[0], name).presence != absent {
			return true
		}
	}
	return strings.EqualFold(derivedName(item), name)
}

// inFunction returns the origin of a column of a source that is neither a table nor a query. name
// must be in lower case, and must not be in the alias's column list.
func inFunction(s *source, name string) origin {
	switch s.kind {
	case "EMPTY":
		return origin{}
	case "EXPRESSION_LIST":
		if number, ok := strings.CutPrefix(name, "column"); ok && number != "" && strings.Trim(number, "0123456789") == "" {
			return origin{presence: derived}
		}
		return origin{}
	case "unnest", "range", "generate_series":
		if len(s.names) > 0 || !strings.EqualFold(cmp.Or(s.alias, s.kind), name) {
			return origin{}
		}
		return origin{presence: present}
	case "jsonb_each", "jsonb_each_text":
		if slices.Index([]string{"key", "value"}, name) >= len(s.names) {
			return origin{presence: present, scalar: name == "key" || s.kind == "jsonb_each_text"}
		}
	case "json_each", "json_tree":
		columns := []string{"key", "value", "type", "atom", "id", "parent", "fullkey", "path", "json", "root", "rowid"}
		switch place := slices.Index(columns, name); {
		case place < len(s.names):
			return origin{}
		case place > 1 && s.kind == "json_each":
			return origin{presence: extra}
		}
		return origin{presence: present, scalar: name != "value" && name != "atom"}
	}
	return origin{presence: possible}
}

// inTable returns the origin of a table's column. place is the index of name in the column list of
// the alias, or -1.
func (o *origins) inTable(s *source, name string, place int) origin {
	columns, known := o.columns[s.table]
	if !known {
		columns = o.Columns(s.table)
		o.columns[s.table] = columns
	}
	if place < 0 {
		if place = slices.IndexFunc(columns, func(n string) bool { return strings.EqualFold(n, name) }); place < len(s.names) {
			place = -1
		}
	}
	switch {
	case place >= 0 && place < len(columns):
		return origin{presence: present, scalar: o.HasFields == nil || !o.HasFields(s.table, columns[place])}
	case columns == nil || validate.IsReservedColumn(name): // a system column
		return origin{presence: possible}
	case slices.ContainsFunc(columns[min(len(s.names), len(columns)):], func(c string) bool { return isExpressionOf(c, name) }):
		return origin{presence: derived}
	}
	return origin{}
}

func isNull(n map[string]any) bool { return member(n, "literal")["kind"] == "NULL_LITERAL" }

// isScalar reports whether an expression is known to have no fields.
func (o *origins) isScalar(in *level, n map[string]any) bool {
	var inputs []map[string]any // the expression has fields only if one of these does
	switch n["class"] {
	case "COMPARISON", "CONJUNCTION", "BETWEEN", "CONSTANT":
	case "CAST":
		return !documentWords.MatchString(typeName(member(n, "type_expr")))
	case "COLUMN_REF":
		names, _ := columnNames(n)
		sources, key := in.sources, any(in)
		if at, s := nearest(in, names[0]); len(names) == 2 && at == in {
			sources, key = []*source{s}, s
		}
		return o.cached(key, sources, names[len(names)-1]).scalar
	case "CASE":
		inputs = caseResults(n)
	case "SUBQUERY":
		return n["subquery_type"] != "SCALAR" || !slices.ContainsFunc(branchesOf(member(member(n, "subquery"), "node")), func(query map[string]any) bool {
			inner, _ := query[levelMember].(*level)
			return inner == nil || slices.ContainsFunc(objects(query["select_list"]), func(item map[string]any) bool { return !o.isScalar(inner, item) })
		})
	case "OPERATOR":
		inputs = objects(n["children"])
	case "FUNCTION", "WINDOW":
		name, _ := n["function_name"].(string)
		if slices.Contains([]string{"count", "->>", "json_extract_string", "json_array_length", "row_number"}, name) {
			return true
		}
		if inputs = append(arguments(n), objects(n["children"])...); documentWords.MatchString(name) {
			return false
		}
	default:
		return false
	}
	return !slices.ContainsFunc(inputs, func(input map[string]any) bool { return !o.isScalar(in, input) })
}

// typeName returns the name of a type, followed by those of its elements.
func typeName(t map[string]any) string {
	name, _ := t["type_name"].(string)
	names := []string{name}
	for _, child := range objects(t["children"]) {
		names = append(names, typeName(child))
	}
	return strings.Join(names, " ")
}

// inStar returns the origin of a name among the columns that item expands to, if it is a star.
func (o *origins) inStar(in *level, item map[string]any, name string) origin {
	table, _ := item["relation_name"].(string)
	switch {
	case item["function_name"] == "unnest" && item["alias"] == "": // a struct becomes several columns
		return origin{presence: possible}
	case item["class"] != "STAR":
		return origin{}
	case item["columns"] == true || len(objects(item["rename_list"]))+len(objects(item["replace_list"])) > 0:
		return origin{presence: possible}
	case hasName(texts(item["exclude_list"]), name):
		return origin{}
	case table == "":
		return o.cached(in, in.sources, name)
	}
	if at, s := nearest(in, table); at == in {
		return o.cached(s, []*source{s}, name)
	}
	return origin{presence: possible}
}

// cached calls among once per name and level or source. Otherwise the work would double with each
// common table expression that reads the previous one twice.
func (o *origins) cached(of any, sources []*source, name string) origin {
	key := originKey{of, strings.ToLower(name)}
	found, known := o.known[key]
	if !known {
		o.known[key] = origin{presence: possible} // ends the recursion of a recursive query
		found = o.among(sources, name)
		o.known[key] = found
	}
	return found
}

// WholeRow is a location at which a table name refers to the table's whole row.
type WholeRow struct {
	At      int
	Table   *Table
	Columns []string // under the names that the query uses
	Item    bool     // it is a select-list item without an alias
}

// WholeRows returns the names that refer to the whole row of a table. See Reads for columnsOf.
func (s *Shape) WholeRows(columnsOf func(*Table) []string) []WholeRow {
	var rows []WholeRow
	o := newOrigins(Catalog{Columns: columnsOf})
	for _, r := range s.references {
		if r.star || r.inLambda || r.at < 0 || len(r.names) != 1 {
			continue
		}
		last, from := nearest(r.in, r.names[0])
		if from == nil || from.table == nil || o.isColumn(r.in, last, r.names[0]) {
			continue
		}
		if columns := o.columns[from.table]; columns != nil {
			columns = slices.Concat(from.names, columns[min(len(from.names), len(columns)):])
			rows = append(rows, WholeRow{At: r.at, Table: from.table, Columns: columns, Item: r.item})
		}
	}
	return rows
}

// isColumn reports whether name may be a column or an alias at the levels from in to last.
func (o *origins) isColumn(in, last *level, name string) bool {
	for ; ; in = in.outer {
		if o.among(in.sources, name).presence == present || in != last && hasName(in.aliases, name) || validate.IsReservedColumn(name) {
			return true
		}
		if in == last {
			return false
		}
	}
}
