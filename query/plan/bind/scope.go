package bind

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// column is a name by which a query can refer to a value.
type column struct {
	schema, table, name string
	id                  plan.Column
	source              *Source // only in a policy
	hidden              bool    // * omits it
	exact               bool    // another column of its table differs only in case, as earlier releases allowed
	merged              bool    // USING has replaced it, so it needs a qualifier
}

func (c *column) matches(path []string) bool {
	if c.exact && path[len(path)-1] != c.name {
		return false
	}
	parts := []string{c.schema, c.table, c.name}
	return len(path) <= len(parts) && (len(path) > 1 || !c.merged) && slices.EqualFunc(parts[len(parts)-len(path):], path, sameName)
}

// sameName compares names as DuckDB does, which ignores only the case of ASCII letters.
func sameName(a, b string) bool {
	return a == b || strings.EqualFold(a, b) && parse.LowerASCII(a) == parse.LowerASCII(b)
}

// find returns the position of the column with a name, or -1.
func find(columns []column, path ...string) int {
	found := -1
	for i := range columns {
		if !columns[i].matches(path) {
			continue
		}
		if found >= 0 {
			refuse("the name %q is ambiguous", strings.Join(path, "."))
		}
		found = i
	}
	return found
}

// scope has the names that one level of a query defines.
type scope struct {
	parent    *scope
	namespace string
	view      *catalog.StoredView // whose query it belongs to, or nil
	columns   []column
	items     []parse.SelectItem // DuckDB also resolves their aliases
	with      *withQuery
}

func (s *scope) child(columns []column) *scope {
	return &scope{parent: s, namespace: s.namespace, view: s.view, columns: columns}
}

// resolve returns the column that a name refers to.
func (s *scope) resolve(path []string, fields []datum.Field) plan.Column {
	for ; s != nil; s = s.parent {
		if i := find(s.columns, path...); i >= 0 {
			return s.columns[i].id
		}
		if slices.ContainsFunc(s.columns, func(c column) bool { // it may be a whole row, or a field of a document
			return strings.EqualFold(c.table, path[0]) || strings.EqualFold(c.name, path[0]) && (len(path) == 1 || fields[c.id].Type.Kind.IsJSON())
		}) {
			break
		}
	}
	refuse("%q is not a plain column", strings.Join(path, "."))
	return 0
}

// rowNamed returns the columns of the relation that a name refers to, or nil. Columns and aliases take precedence.
func (s *scope) rowNamed(path []string) []column {
	for ; s != nil && len(path) == 1 && find(s.columns, path...) < 0 && !s.hasAlias(path[0]); s = s.parent {
		row := slices.DeleteFunc(slices.Clone(s.columns), func(c column) bool { return c.hidden || !sameName(c.table, path[0]) })
		if len(row) > 0 {
			return row
		}
	}
	return nil
}

func (s *scope) defines(name string) bool {
	return slices.ContainsFunc(s.columns, func(c column) bool { return strings.EqualFold(c.table, name) || strings.EqualFold(c.name, name) })
}

// hasAlias reports whether an alias of s or of a scope around it takes precedence over the columns
// with that name.
func (s *scope) hasAlias(name string) bool {
	for ; s != nil && find(s.columns, name) < 0; s = s.parent {
		if slices.ContainsFunc(s.items, func(it parse.SelectItem) bool { return !it.Star && strings.EqualFold(it.Alias, name) }) {
			return true
		}
	}
	return false
}

// capturesKeyword reports whether DuckDB could read a word such as current_user as a column.
func (s *scope) capturesKeyword(function string) bool {
	words := []string{function}
	switch function {
	case "current_user":
		words = append(words, "user")
	case builtin.SessionUserFunction:
		words = append(words, "session_user")
	}
	for ; s != nil; s = s.parent {
		if slices.ContainsFunc(words, s.defines) {
			return true
		}
	}
	return false
}
