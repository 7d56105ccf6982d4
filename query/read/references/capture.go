package references

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/validate"
	"kalamlog.dev/kalam/query/parse"
)

// In a subquery, DuckDB and PostgreSQL may resolve the same name differently. Policies follow
// PostgreSQL. If a correlation is lost this way, the condition becomes true for all rows or for
// none, so such names are rejected.

// Catalog describes the tables and views that a query references.
type Catalog struct {
	Schema string // default schema of unqualified table names
	// Columns returns the columns that * expands to, or nil if they are unknown.
	Columns func(*Table) []string
	// HasFields reports whether a column is JSON, a struct or a map, or a list of these.
	HasFields func(t *Table, column string) bool
	// Key returns the columns of the primary key, or nil if there is none.
	Key func(*Table) []string
}

// CheckNames returns an error if DuckDB and PostgreSQL would resolve a name differently.
func (s *Shape) CheckNames(catalog Catalog) error {
	c := &nameChecker{Shape: s, origins: newOrigins(catalog)}
	var first *problem.Error
	at := len(s.Text)
	for _, r := range s.references {
		if r.star || r.at < 0 || r.at >= at {
			continue
		}
		if err := c.check(r); err != nil {
			first, at = err, r.at
		}
	}
	if first == nil {
		return nil
	}
	return first.At(s.Position(at))
}

type nameChecker struct {
	*Shape
	*origins
	quoted    map[string]bool // quoted names in the text; computed lazily
	uses      map[string]int  // see mayBeColumn
	documents *bool           // see hasDocuments
}

func (c *nameChecker) check(r reference) *problem.Error {
	switch {
	case len(r.names) == 1 && r.inLambda:
		return nil
	case len(r.names) == 1:
		return c.checkBare(r.names[0], r.in)
	case len(r.names) > 2 && slices.ContainsFunc(c.Tables, func(t *Table) bool { return c.isCalled(t, r.names) }):
		if _, s := nearest(r.in, r.names[1]); s != nil && !c.isNearest(r) {
			return problem.New(problem.Ambiguous, "%s.%s is hidden by another table called %s", r.names[0], r.names[1], r.names[1]).
				WithHint("give the two tables different aliases")
		}
		return c.checkQualified(r.names[1], r.names[2], r.in)
	}
	return c.checkQualified(r.names[0], r.names[1], r.in)
}

// isCalled reports whether names begins with the schema and the name of t.
func (c *nameChecker) isCalled(t *Table, names []string) bool {
	return t != nil && strings.EqualFold(t.Name, names[1]) && strings.EqualFold(cmp.Or(t.Schema, c.Schema), names[0])
}

// isNearest reports whether the table in schema.table.column is the innermost table with that name.
func (c *nameChecker) isNearest(r reference) bool {
	in, _ := nearest(r.in, r.names[1])
	return slices.ContainsFunc(in.sources, func(s *source) bool {
		return strings.EqualFold(s.alias, r.names[1]) && c.isCalled(s.table, r.names)
	})
}

// nearest returns the innermost source that has the given alias, and its level.
func nearest(in *level, alias string) (*level, *source) {
	for ; in != nil; in = in.outer {
		if i := slices.IndexFunc(in.sources, func(s *source) bool { return strings.EqualFold(s.alias, alias) }); i >= 0 {
			return in, in.sources[i]
		}
	}
	return nil, nil
}

// checkBare checks an unqualified name. PostgreSQL resolves it to the innermost column with that
// name. DuckDB also stops at a table alias, at a select-list alias and at a source that is not
// lateral. The two also name some columns differently.
func (c *nameChecker) checkBare(name string, in *level) *problem.Error {
	if in != nil && len(in.sources) > 1 && c.among(in.sources, name).presence == present &&
		slices.ContainsFunc(in.sources, func(s *source) bool { return c.of(s, name).presence == derived }) {
		return problem.New(problem.Ambiguous, "%q may mean a column or an expression of another table that has no alias", name).
			WithHint("write the column with its table, or add AS %s to the expression", name)
	}
	other := ""
	for ; in != nil && (in.outer != nil || other != ""); in = in.outer {
		switch found := c.among(in.sources, name).presence; {
		case found != absent && found != possible && !in.hidden && other != "":
			return problem.New(problem.Ambiguous, "%q may mean a column of the outer query or %s", name, other).
				WithHint("write the column with its table, or give the inner one another alias")
		case found >= possible && !in.hidden:
			return nil
		case found == present:
			other = "one of a preceding table"
		case found == extra:
			other = "one of json_each"
		case found == derived && !in.hidden, hasName(in.derived, name):
			other = "an expression of the subquery that has no alias"
		case hasName(in.aliases, name):
			other = "an alias of the subquery's select list"
		case slices.ContainsFunc(in.sources, func(s *source) bool { return strings.EqualFold(s.alias, name) }):
			other = "a table of the subquery"
		}
	}
	return nil
}

// checkQualified checks table.column. PostgreSQL uses the innermost table with that name. DuckDB
// prefers a field of a nearer column, ignores case, and continues outward if the table lacks the
// column.
func (c *nameChecker) checkQualified(table, column string, from *level) *problem.Error {
	in, s := nearest(from, table)
	if s == nil {
		if c.names[strings.ToLower(table)] && c.hasFieldsBeside(from, nil, table) {
			return problem.New(problem.Ambiguous, "%s.%s may mean a table that is not visible here or a field of the column %s", table, column, table).
				WithHint("join the table before this place, or write the column with its own table")
		}
		return nil
	}
	has := c.of(s, column).presence
	if has == derived {
		return problem.New(problem.UnknownColumn, "column %q does not exist in table %q", column, table).
			WithHint("an expression does not keep the name of its column: add AS %s to it", column)
	}
	outer, namesake := nearest(in.outer, table)
	if namesake != nil && !outer.hidden {
		switch {
		case in.hidden, !c.isSpelledAlike(s.alias, table) && c.isSpelledAlike(namesake.alias, table):
			return problem.New(problem.Ambiguous, "%s is hidden by another table called %s", table, s.alias).
				WithHint("give the two tables different aliases")
		case has == absent && c.of(namesake, column).presence != absent:
			return problem.New(problem.UnknownColumn, "column %q does not exist in table %q", column, table).
				WithHint("for the column of the outer query, give the two tables different aliases")
		}
	}
	if has != present && !validate.IsReservedColumn(column) && c.hasFieldsBeside(in, s, table) {
		return problem.New(problem.UnknownColumn, "column %q does not exist in table %q", column, table).
			WithHint("for a field of the column %s, write that column with its table", table)
	}
	for nearer := from; nearer != in; nearer = nearer.outer {
		if c.hasFields(nearer.sources, table) {
			return problem.New(problem.Ambiguous, "%s.%s may mean a column of the table %s or a field of the column %s", table, column, table, table).
				WithHint("give the table an alias, or write the column with its own table")
		}
	}
	return nil
}

// isSpelledAlike reports whether two names that DuckDB considers equal are also equal in
// PostgreSQL.
func (c *nameChecker) isSpelledAlike(a, b string) bool {
	if a == b {
		return true
	}
	if c.quoted == nil {
		c.quoted = map[string]bool{}
		for t := range parse.Tokens(c.Text) {
			if t.Kind == parse.TokenQuoted {
				c.quoted[t.Name()] = true
			}
		}
	}
	return (!c.quoted[a] || a == parse.LowerASCII(a)) && (!c.quoted[b] || b == parse.LowerASCII(b))
}

// hasFields reports whether sources may have a JSON, struct or map column with the given name.
func (c *nameChecker) hasFields(sources []*source, name string) bool {
	return slices.ContainsFunc(sources, func(s *source) bool {
		o := c.of(s, name)
		return (o.presence == present && !o.scalar || o.presence == possible && c.mayBeColumn(name)) && c.hasDocuments()
	})
}

// hasFieldsBeside applies hasFields to all sources that are visible at a level, except one.
func (c *nameChecker) hasFieldsBeside(in *level, except *source, name string) bool {
	for ; in != nil; in = in.outer {
		if c.hasFields(slices.DeleteFunc(slices.Clone(in.sources), func(s *source) bool { return s == except }), name) {
			return true
		}
	}
	return false
}

// mayBeColumn reports whether the query uses name other than as a table name or a qualifier. Only
// then can COLUMNS, PIVOT and similar constructs give that name to a column.
func (c *nameChecker) mayBeColumn(name string) bool {
	if c.uses == nil {
		c.uses = map[string]int{}
		for t := range parse.Tokens(c.Text) {
			if !parse.TokenAt(c.Text, t.End).IsSymbol(".") {
				c.uses[strings.ToLower(strings.Trim(c.Text[t.Start:t.End], `"'`))]++
			}
		}
		for _, t := range c.Tables {
			c.uses[strings.ToLower(t.Name)]--
			if !strings.EqualFold(t.Alias, t.Name) {
				c.uses[strings.ToLower(t.Alias)]--
			}
			for _, column := range c.Catalog.Columns(t) {
				c.uses[strings.ToLower(column)]++
			}
		}
	}
	return c.uses[strings.ToLower(name)] > 0
}

var documentWords = regexp.MustCompile(`(?i)json|struct|union_value|histogram|variant|\b(map|row)(\b|_)|null\s+as\b|\{`)

// hasDocuments reports whether any expression of the query may have fields.
func (c *nameChecker) hasDocuments() bool {
	if c.documents == nil {
		c.documents = new(documentWords.MatchString(c.Text) ||
			slices.ContainsFunc(c.Tables, func(t *Table) bool {
				return !t.CTE && slices.ContainsFunc(c.Catalog.Columns(t), func(column string) bool { return c.HasFields(t, column) })
			}))
	}
	return *c.documents
}
