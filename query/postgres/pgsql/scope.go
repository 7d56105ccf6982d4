package pgsql

import (
	"cmp"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/digits"
)

// resolver finds the columns and the items of FROM that names refer to.
type resolver struct{ *analyzer }

// scope has the names of one query level.
type scope struct {
	parent    *scope
	outermost bool // its query produces the statement's result
	ctes      []*cte
	from
	windows []*pg.Node
	tree    *pg.SelectStmt // nil in a write
	branch  branch

	clause string    // being translated, if it allows no aggregates
	sets   bool      // set-returning functions are allowed
	used   []*column // referenced so far

	aggregates  int // calls of aggregate functions so far
	windowCalls int
	unnests     bool    // the select list has a set-returning function
	volatile    []typed // its aggregates of volatile functions
	windowKeys  []typed // the volatile items in the ORDER BY of its windows
	aggregated  []typed // all its aggregates and window functions
}

// from is a translated FROM clause, or a part of one.
type from struct {
	node    *sqltree.Node
	sources []*source // for qualified names
	columns []*column // for unqualified names and the star
}

// source is an item of FROM that has a name.
type source struct {
	relation catalog.ViewUse // the name of a table or view

	name      string
	namespace string        // of a relation without an alias
	alias     *sqltree.Node // in the translation
	columns   []*column
	key       []*column
	nullable  bool          // by an outer join
	present   *sqltree.Node // a column that is NULL only where an outer join has no row, or nil
	scalar    bool          // a function whose name stands for its only column

	location  int32 // of a relation in the text
	namesUser bool  // the statement names its column _user

	digits *digits.Result // of a plain view that is read exactly
}

type column struct {
	pgvalue.Column
	node    *sqltree.Node
	of      *source // nil for a column of USING that is computed
	field   string  // the name in a table's row type, which an alias does not change
	hidden  bool
	system  bool // it has the values of one of Kalam's system columns
	notNull bool
	trimmed bool // see pgfunc.Expr
}

func (c *column) value() typed { return typed{Node: c.node, Type: c.Type, Trimmed: c.trimmed} }

func visible(columns []*column) []*column {
	return slices.DeleteFunc(slices.Clone(columns), func(c *column) bool { return c.hidden })
}

// within returns a scope in which only f and the names of outer queries are visible.
func (s *scope) within(f from) *scope {
	return &scope{parent: s.parent, ctes: s.ctes, tree: s.tree, from: f}
}

func (s *scope) seesOuterColumns() bool {
	return s.parent != nil && (len(s.parent.sources) > 0 || s.parent.seesOuterColumns())
}

// isUsers reports whether c is a user's column with a name that Kalam reserves.
func (c *column) isUsers(name string) bool {
	return !c.hidden && !c.system && catalog.UnescapedName(c.Name) == name
}

// pick returns the column with a name, or nil.
func (a *analyzer) pick(columns []*column, name string, at int32) (found *column) {
	isOwn := func(c *column) bool {
		isShown := func(o *column) bool { return o != c && o.system && !o.hidden && o.Name == name } // by CHANGES
		return !c.hidden && catalog.UnescapedName(c.Name) == name && (c.Name == name || c.of == nil || !slices.ContainsFunc(c.of.columns, isShown))
	}
	hides := catalog.IsSystemName(name) && slices.ContainsFunc(columns, isOwn) // a user's column hides the system columns
	for _, c := range columns {
		if matches := hides && isOwn(c) || !hides && c.Name == name; matches && found != nil {
			a.fail(at, problem.Ambiguous, "column reference %q is ambiguous", name)
		} else if matches {
			found = c
		}
	}
	if found != nil && found.field == catalog.UserColumn && found.of != nil {
		found.of.namesUser = true
	}
	return found
}

// findSource returns the source with a qualified name and its scope, or nil.
func (a resolver) findSource(names []*pg.Node, s *scope, at int32) (found *source, in *scope) {
	schema, name := qualified(names)
	for ; s != nil && found == nil; s = s.parent {
		for _, src := range s.sources {
			if src.name != name || schema != "" && a.Catalog.Namespace(schema) != src.namespace {
				continue
			}
			if found != nil {
				a.invalid(at, "42P09", "table reference %q is ambiguous", name)
			}
			found, in = src, s
		}
	}
	return found, in
}

// qualifier returns the source that precedes the last part of a reference.
func (a resolver) qualifier(ref *pg.ColumnRef, s *scope) (*source, *scope) {
	names := ref.Fields[:len(ref.Fields)-1]
	src, in := a.findSource(names, s, ref.Location)
	if _, name := qualified(names); src == nil {
		a.fail(ref.Location, problem.UnknownTable, "missing FROM-clause entry for table %q", name)
	}
	return src, in
}

// findColumn returns nil if ref is nil or names no column.
func (a resolver) findColumn(ref *pg.ColumnRef, s *scope) *column {
	if ref == nil || embedder(a).pathOf(ref, s) != nil {
		return nil
	}
	table, name := qualified(ref.Fields)
	if table != "" {
		src, in := a.qualifier(ref, s)
		return a.bindings.noteColumn(ref, in.use(pickInFrom(a.analyzer, from{sources: []*source{src}, columns: src.columns}, name, ref.Location)))
	}
	for ; s != nil; s = s.parent {
		if c := pickInFrom(a.analyzer, s.from, name, ref.Location); c != nil && (!c.hidden || !c.system || !s.parent.hasUsersColumn(name)) {
			return a.bindings.noteColumn(ref, s.use(c))
		}
	}
	return nil
}

// hasUsersColumn reports whether a column of s or of an outer scope hides the system column with a name.
func (s *scope) hasUsersColumn(name string) bool {
	return s != nil && (slices.ContainsFunc(s.columns, func(c *column) bool { return c.isUsers(name) }) || s.parent.hasUsersColumn(name))
}

func (s *scope) use(c *column) *column {
	if c != nil {
		s.used = append(s.used, c)
	}
	return c
}

func isStar(fields []*pg.Node) bool {
	return len(fields) > 0 && fields[len(fields)-1].GetAStar() != nil
}

// star returns the columns of * or t.*.
func (a resolver) star(ref *pg.ColumnRef, s *scope) []*column {
	if len(ref.Fields) > 1 {
		src, in := a.qualifier(ref, s)
		return each(visible(src.columns), in.use)
	}
	if len(s.sources) == 0 {
		a.fail(ref.Location, problem.SyntaxError, "SELECT * with no tables specified is not valid")
	}
	return each(visible(s.columns), s.use)
}

func (a resolver) columnRef(ref *pg.ColumnRef, s *scope) typed {
	if path := embedder(a).pathOf(ref, s); path != nil {
		a.bindings.noteVariable(ref, path)
		return embedder(a).variable(path)
	}
	if c := a.findColumn(ref, s); c != nil {
		return c.value()
	}
	names := ref.Fields
	if isStar(names) {
		names = names[:len(names)-1]
	}
	src, in := a.findSource(names, s, ref.Location)
	if src == nil {
		if f := caller(a).ofRow(ref, s); f != nil {
			return exprTranslator(a).callValue(f, s)
		}
		name := strings.Join(words(names), ".")
		if len(names) == 1 {
			name = `"` + name + `"`
		}
		a.fail(ref.Location, problem.UnknownColumn, "column %s does not exist", name)
	}
	return a.wholeRow(a.bindings.noteRow(ref, src), in, ref.Location)
}

func (a resolver) wholeRow(src *source, s *scope, at int32) typed {
	columns := each(visible(src.columns), s.use)
	if src.scalar {
		return columns[0].value()
	}
	a.staging.wholeRows++
	x := exprTranslator(a).record(each(columns, func(c *column) target {
		return target{typed: c.value(), name: catalog.UnescapedName(cmp.Or(c.field, c.Name))}
	}))
	if !src.nullable {
		return x
	}
	present := src.marker()
	if present == nil {
		a.unsupported(at, "a reference to a whole row of an outer join that has no NOT NULL column")
	}
	x.Node = sqltree.Fill("(CASE WHEN $1 IS NOT NULL THEN $2 END)", present, x.Node)
	return x
}

// marker returns a column that has a value in each row of src, or nil.
func (src *source) marker() *sqltree.Node {
	if i := slices.IndexFunc(src.columns, func(c *column) bool { return c.notNull && !c.hidden }); i >= 0 {
		return src.columns[i].node
	}
	return src.present
}

// marked adds a marker to the nullable side of a join if the query may refer to its whole row.
func (s *scope) marked(f from) *sqltree.Node {
	src, needed := f.sources[0], false
	if len(f.sources) > 1 || !src.nullable || src.alias == nil || src.scalar || src.marker() != nil || s.tree == nil {
		return f.node
	}
	expanded := map[*pg.ColumnRef]bool{}
	visit(s.tree, func(t *pg.ResTarget) { expanded[t.Val.GetColumnRef()] = true })
	visit(s.tree, func(ref *pg.ColumnRef) {
		needed = needed || words(ref.Fields)[0] == src.name && (len(ref.Fields) == 1 || isStar(ref.Fields) && !expanded[ref])
	})
	if !needed {
		return f.node
	}
	names := nameSet{}
	columns := each(visible(src.columns), func(c *column) *sqltree.Node {
		names.add(c.node.Arg(1).Text)
		return c.node
	})
	label := sqltree.Name.With(names.add("present"))
	src.present = sqltree.Path.Of(src.alias, label)
	inner, lateral := f.node.Unwrap(sqltree.Lateral)
	return lateralIf(lateral, sqltree.As.Of(selectFrom(inner, append(columns, sqltree.As.Of(sqltree.True, label))...), src.alias))
}
