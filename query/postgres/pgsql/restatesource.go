package pgsql

import (
	"slices"
	"strconv"
	"strings"
	"time"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/postgres/pgsql/evalorder"
)

// The translation of a view has its source in a comment, which Restate takes as its first guess.
const (
	sourceBegin = " /* PostgreSQL: "
	sourceEnd   = " */"
)

// viewBody translates the query of a view or materialized view. columns is empty or a list in parentheses.
func (a ddlTranslator) viewBody(n *pg.Node, names []*pg.Node) (columns, sql string) {
	if call, alias := verbatimQuery(n); call != nil {
		names = slices.Concat(names, alias.GetColnames()[min(len(names), len(alias.GetColnames())):])
		return when(len(names) > 0, " ("+commas(words(names), quote)+")"), a.verbatim(call)
	}
	var q *query
	a.env.Clock = a.Clock
	functions := caller(a).functionsIn(func() { a.withOffsets(!a.env.IsUTC(), func() { q = a.stored(n, names) }) })
	if a.longColumns != "" {
		return "", numerics(a).exactView(q, a.viewQuery(q)).String()
	}
	sql = a.viewQuery(q).String()
	marker := when(a.materializes && a.staging.readsView && !a.BeforeConversions && !a.roundsViews, parse.UnroundedViews+"\n")
	succeeds(func() {
		require(!readsHistory(n))
		nameColumns(n.GetSelectStmt(), q, words(names))
		a.qualifyNames(n)
		sql = strings.Replace(sql, " ", a.sourceComment(marker+deparsed(n), functions)+" ", 1)
	})
	return "", sql
}

// viewQuery returns the tree that a view stores. Only calls change the order of its conditions, because
// incremental queries that read the view depend on their form.
func (a ddlTranslator) viewQuery(q *query) *sqltree.Node {
	switch tree := q.node(); {
	case a.release04:
		return tree
	case a.materializes:
		tree = digits.WithLargeProducts(tree, !a.narrowColumns && !a.replacesNarrowColumn(q))
		if a.longColumns != "" {
			return tree
		}
		return numerics(a).unrounded(tree)
	case a.staging.calls:
		return evalorder.Apply(tree, nil)
	default:
		return tree
	}
}

// replacesNarrowColumn reports whether q must keep the precision that release 0.4 gave a rounded product.
func (a ddlTranslator) replacesNarrowColumn(q *query) bool {
	if a.replaced == nil || !q.node().Contains(digits.IsRoundedProduct) {
		return false
	}
	const widest = 38
	return slices.ContainsFunc(q.targets, func(t target) bool {
		isComputedBelow := t.column != nil && t.column.Table == 0 || q.set != nil
		if t.Type.OID != pgvalue.Numeric || t.Type.Held.Precision == widest || !isComputedBelow && !t.Node.Contains(digits.IsRoundedProduct) {
			return false
		}
		return slices.ContainsFunc(a.replaced.Columns, func(c pgcatalog.Column) bool {
			return c.Name == t.name && c.Type.Held.Precision == t.Type.Held.Precision
		})
	})
}

// storedForms returns the options with which an existing view may have been translated, starting with o.
func storedForms(stored string, o Options) (all []Options) {
	o.roundsQuotients = roundsQuotients(stored)
	for _, zone := range zonesOf(stored, o.Zone) {
		plain := o.in(zone)
		narrow, old := plain, plain
		narrow.narrowColumns, old.release04 = true, true
		all = append(all, plain, narrow, old)
	}
	return all
}

// qualifyNames makes a tree independent of search_path.
func (a *analyzer) qualifyNames(tree *pg.Node) {
	caller{a}.qualifyCalls(tree)
	queries := map[string]bool{}
	visit(tree, func(c *pg.CommonTableExpr) { queries[c.Ctename] = true })
	visit(tree, func(r *pg.RangeVar) {
		if r.Schemaname != "" || !queries[r.Relname] {
			r.Schemaname = fromTranslator{a}.relation(r).Namespace
		}
	})
	visit(tree, func(t *pg.TypeName) {
		if e := a.typeName(t).UserName(); e != nil {
			t.Names = each([]string{e.Namespace, lastWord(t.Names)}, pg.MakeStrNode)
		}
	})
}

// nameColumns expands the star of a query whose translation is q, and renames its first columns.
func nameColumns(st *pg.SelectStmt, q *query, names []string) {
	star := slices.IndexFunc(st.TargetList, func(n *pg.Node) bool { return isStar(n.GetResTarget().Val.GetColumnRef().GetFields()) })
	if q.targets[0].name == pgcatalog.NoColumns {
		st.TargetList = nil
	} else if star >= 0 {
		succeeds(func() {
			require(!slices.ContainsFunc(st.TargetList[star+1:], func(n *pg.Node) bool { return isStar(n.GetResTarget().Val.GetColumnRef().GetFields()) }))
			st.TargetList = slices.Replace(st.TargetList, star, star+1, each(q.targets[star:star+1+len(q.targets)-len(st.TargetList)], columnItem)...)
		})
	}
	for st.Larg != nil {
		st = st.Larg
	}
	for i, name := range names[:min(len(names), len(st.TargetList))] {
		if t := st.TargetList[i].GetResTarget(); !isStar(t.Val.GetColumnRef().GetFields()) {
			t.Name = when(t.Val.GetColumnRef() == nil || name != columnName(t.Val), name)
		}
	}
}

func columnItem(t target) *pg.Node {
	require(t.column.of != nil && t.column.of.name != "")
	return pg.MakeResTargetNodeWithVal(pg.MakeColumnRefNode(each([]string{t.column.of.name, catalog.UnescapedName(t.column.Name)}, pg.MakeStrNode), -1), -1)
}

// cutSource separates a stored query from its quoted source, which is empty if there is none.
func cutSource(stored string) (sql, source string) {
	first, rest, found := strings.Cut(stored, sourceBegin)
	source, rest, _ = strings.Cut(rest, sourceEnd)
	if !found || !slices.Contains([]string{"SELECT", "WITH"}, strings.TrimLeft(first, "(")) || strings.Contains(source, "/*") || strings.Contains(source, "*/") {
		return stored, ""
	}
	return first + rest, source
}

func quoteSource(source string) string {
	return strings.NewReplacer("*/", `*\x2f`, "/*/", `\x2f*\x2f`, "/*", `\x2f*`).Replace(strconv.Quote(source))
}

// EditSource changes the source in the stored query of a view, if it has one.
func EditSource(stored string, edit func(string) string) string {
	_, quoted := cutSource(stored)
	source, err := strconv.Unquote(quoted)
	if err != nil {
		return stored
	}
	return strings.Replace(stored, quoted, quoteSource(edit(source)), 1)
}

func withoutSource(stored string) string {
	sql, _ := cutSource(stored)
	return sql
}

func (r *restater) recordedQuery() string {
	sql, quoted := cutSource(r.Stored)
	_, functions := InlinedSource(r.Stored)
	r.Standing = functions != ""
	source, err := strconv.Unquote(quoted)
	require(err == nil)
	restate := func() {
		tree := r.begin(source)
		a := newAnalyzer(source, r.Options)
		a.materializes = r.materialized
		a.env.Clock = func() time.Time { panic(failure{}) } // a restore would fix the literal, so it needs a guess
		var targets []target
		a.withOffsets(r.Zone != r.sessionZone || !a.env.IsUTC(), func() { targets = ddlTranslator{a}.stored(tree, nil).targets })
		for i, c := range r.Columns {
			require(i < len(targets) && targets[i].name == c.Name)
		}
		sql = r.printQuery(tree, sql)
	}
	given := r.Options
	defer func() { r.Options, r.materialized = given, false }()
	for _, r.Options = range storedForms(sql, given) {
		for _, r.materialized = range []bool{false, true} { // a Definition does not tell
			if succeeds(restate) {
				return sql
			}
		}
	}
	panic(failure{})
}

// Grouping describes a stored query that omits columns from GROUP BY. It is empty for any other.
func Grouping(stored string, o Options) (g pgcatalog.Grouping) {
	_, quoted := cutSource(stored)
	if source, err := strconv.Unquote(quoted); err == nil && strings.Contains(source, "GROUP BY") {
		succeeds(func() {
			r := &restater{Options: o}
			tree := r.begin(source)
			q := ddlTranslator{r.a}.stored(tree, nil)
			if g.Keys = r.a.groupedKeys; len(g.Keys) > 0 {
				g.Types = each(q.targets, target.declaredType)
			}
		})
	}
	return g
}

// declaredType returns the type of t without a modifier, unless it is a table's column or a cast.
func (t target) declaredType() pgvalue.Type {
	if t.Type.Modifier() < 0 || t.column != nil && t.column.Table != 0 || len(t.tree.GetTypeCast().GetTypeName().GetTypmods()) > 0 {
		return t.Type
	}
	return pgvalue.Builtin(t.Type.OID)
}

// verbatimFunction quotes SQL in Kalam's dialect. It is the operand of a cast, or the whole query of a view.
const verbatimFunction = "kalam_sql"

func isVerbatim(n *pg.Node) bool { return lastWord(n.GetFuncCall().GetFuncname()) == verbatimFunction }

// verbatimQuery returns the call in SELECT * FROM kalam_sql(...), or nil for any other query.
func verbatimQuery(n *pg.Node) (call *pg.Node, alias *pg.Alias) {
	st := n.GetSelectStmt()
	if len(st.GetFromClause()) != 1 || len(st.TargetList) != 1 || !isStar(st.TargetList[0].GetResTarget().Val.GetColumnRef().GetFields()) {
		return nil, nil
	}
	f, plain := st.FromClause[0].GetRangeFunction(), &pg.SelectStmt{TargetList: st.TargetList, FromClause: st.FromClause, Op: st.Op, LimitOption: st.LimitOption}
	if len(f.GetFunctions()) != 1 || f.Ordinality || !isVerbatim(f.Functions[0].GetList().Items[0]) || !proto.Equal(st, plain) {
		return nil, nil
	}
	return f.Functions[0].GetList().Items[0], f.Alias
}

// verbatim returns the argument of kalam_sql, which must not affect the text around it.
func (a *analyzer) verbatim(call *pg.Node) string {
	f := call.GetFuncCall()
	if !a.defines || len(f.Args) != 1 || f.Args[0].GetAConst().GetSval() == nil {
		a.fail(f.Location, problem.Unsupported, "%s is supported only in definitions, with one string constant", verbatimFunction)
	}
	sql := f.Args[0].GetAConst().GetSval().Sval
	depth, end := 0, 0
	for t := range parse.Tokens(sql + "\n;") {
		if depth += nesting(t); depth < 0 || t.IsSymbol(";") {
			if depth == 0 && t.Start > len(sql) {
				return sql[:end]
			}
			break
		}
		end = t.End
	}
	a.fail(f.Location, problem.SyntaxError, "the argument of %s must be one expression or query", verbatimFunction)
	return ""
}

// markExtension qualifies an operator of pg_trgm with that name, for the source of a view. Built-in operators with
// its symbols have other result types.
func markExtension(e *pg.A_Expr, result pgvalue.Type) {
	if op := lastWord(e.Name); (result.OID == pgvalue.Bool || result.OID == pgvalue.Float4) && pgfunc.ExtensionOf(op) != "" {
		e.Name = each([]string{pgfunc.ExtensionOf(op), op}, pg.MakeStrNode)
	}
}

// qualifyExtensions gives the functions and marked operators of extensions the schema that PostgreSQL needs.
func (r *restater) qualifyExtensions(tree *pg.Node) {
	qualify := func(extension, name string) []*pg.Node {
		schema := r.Catalog.ExtensionQualifier(extension)
		return each([]string{schema, name}[when(schema == "", 1):], pg.MakeStrNode)
	}
	visit(tree, func(f *pg.FuncCall) {
		if schema, name := qualified(f.Funcname); schema == "" && name != "gen_random_uuid" {
			f.Funcname = qualify(pgfunc.ExtensionOf(name), name)
		}
	})
	visit(tree, func(e *pg.A_Expr) {
		if mark, op := qualified(e.Name); mark != "" && mark == pgfunc.ExtensionOf(op) {
			e.Name = qualify(mark, op)
		}
	})
}
