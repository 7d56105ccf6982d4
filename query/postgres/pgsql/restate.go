package pgsql

import (
	"slices"
	"strings"
	"time"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
)

// Restate returns a stored definition in PostgreSQL's dialect. Without a source, it guesses at the text,
// and accepts a guess only if its translation is the stored SQL. Otherwise it quotes that SQL in a call of
// kalam_sql.
func Restate(d pgcatalog.Definition, o Options) (sql string) {
	if d.Routine != nil {
		return restateBody(d.Routine, o)
	}
	if source, _ := InlinedSource(d.SQL); d.Kind == pgcatalog.Policy && source != "" {
		d.Source = &expr.Source{SQL: source}
	}
	r := &restater{Options: o, Definition: d, sessionZone: o.Zone, typesLiterals: d.Kind != pgcatalog.Query}
	r.SQL = digits.Rounded(d.SQL) // guesses have this form
	guess := func(zone *time.Location) bool {
		r.Zone, r.work = zone, 0
		return succeeds(func() { sql = r.print(r.tableScope(r.expression())) })
	}
	switch hasSource := d.Source != nil && d.Source.SQL != ""; {
	case hasSource && succeeds(func() { sql = r.printSource() }):
		return sql
	case hasSource && (d.SQL == "" || d.Kind == pgcatalog.DomainCheck):
		return SourceText(d.Source)
	case d.Kind != pgcatalog.Query && slices.ContainsFunc(r.zones(), guess):
		return sql
	case d.Kind != pgcatalog.Query:
		return verbatimFunction + "(" + literal(d.SQL) + ")::" + o.Catalog.CastType(d.Columns[0].Type, -1)
	case succeeds(func() { sql = r.recordedQuery() }), succeeds(func() { sql = r.query() }):
		return withLineBreaks(sql)
	}
	names := commas(d.Columns, func(c pgvalue.Column) string { return pgcatalog.Identifier(c.Name) })
	return "SELECT *\n   FROM " + verbatimFunction + "(" + literal(withoutSource(d.SQL)) + ")" + when(names != "", " q("+names+")")
}

// restater restates one definition. Like the analyzer, it reports failure by panicking.
type restater struct {
	Options
	pgcatalog.Definition
	a     *analyzer
	found map[*pg.Node]*pg.Node
	work  int

	materialized bool           // see recordedQuery
	sessionZone  *time.Location // Zone is that of the current guess

	// printed counts the bytes of all terms so far.
	printed int
	// typesLiterals tells that print adds the types of literals, except in subqueries, so guesses need not.
	typesLiterals bool
}

// maxRestateWork bounds the bytes that are translated for the guesses of one definition.
const maxRestateWork = 256 << 10

// begin returns the tree of a query, and starts its analysis.
func (r *restater) begin(text string) *pg.Node {
	r.a, r.found = newAnalyzer(text, r.Options), map[*pg.Node]*pg.Node{}
	r.a.defines = true
	return queryTree(text)
}

// withNullsLast makes Kalam's order of NULL explicit.
func withNullsLast(tree *pg.Node) *pg.Node {
	visit(tree, func(s *pg.SortBy) {
		if s.SortbyDir == pg.SortByDir_SORTBY_DESC && s.SortbyNulls == pg.SortByNulls_SORTBY_NULLS_DEFAULT {
			s.SortbyNulls = pg.SortByNulls_SORTBY_NULLS_LAST
		}
	})
	return tree
}

// tableScope starts the analysis of an expression on the definition's table.
func (r *restater) tableScope(sql string) (*pg.Node, *scope) {
	n := firstItem(r.begin("SELECT " + sql))
	table := requalified(r.a.table(&pg.RangeVar{Schemaname: r.Namespace, Relname: r.Name}), r.Name, nil)
	table.sources[0].namespace = r.Namespace // a policy names its table in full after a rename
	return n, &scope{from: table}
}

// printSource prints the source of an expression.
func (r *restater) printSource() string {
	r.a = newAnalyzer("SELECT "+r.Source.SQL, r.Options)
	r.a.defines, r.a.env.LiteralStyle = true, nil
	n, s := sourceTree(r.Source, r.Name), new(scope)
	if r.Source.Zone != "" {
		(&definer{analyzer: r.a}).useSettings(r.Source)
	}
	if r.Kind == pgcatalog.DomainCheck {
		s = valueScope(typed{Node: sqltree.Name.With(catalog.DomainValue), Type: r.Columns[0].Type})
	} else if r.Name != "" {
		table := r.a.table(&pg.RangeVar{Schemaname: r.Namespace, Relname: r.Name})
		s.from = requalified(table, r.Name, nil)
		if r.Kind == pgcatalog.TriggerCondition {
			s.from = fromTranslator{r.a}.beside(requalified(table, "old", nil), requalified(table, "new", nil))
		}
	}
	if r.Source.Zone == "" && r.keepsZone() {
		r.findZone(n, s)
	}
	return r.print(n, s)
}

// expression returns a text whose translation is the stored expression.
func (r *restater) expression() string {
	n, s := r.tableScope(r.SQL)
	x := r.replace(withNullsLast(n), s)
	_, err := r.a.env.Assign(x, r.Columns[0])
	require(err == nil)
	sql := parenthesized(r.withShortNames(n))
	n, s = r.tableScope(sql)
	require(r.translatesTo(n, s, firstItem(withNullsLast(queryTree("SELECT "+r.normalized(x.Node.String())))), false))
	return sql
}

// query restates a query that has no record of its source.
func (r *restater) query() string {
	tree := withNullsLast(r.begin(r.SQL))
	r.a.intercept, r.a.bindings = r.replace, newBindings()
	r.a.bindings.inPlace = true
	q := r.a.subquery(tree, nil)
	if r.a.bindings.reordered { // a star would have another order in PostgreSQL's dialect
		r.a.bindings.expandStars(tree, func(*column) bool { return true })
		visit(tree, func(j *pg.JoinExpr) { require(len(j.Alias.GetColnames()) == 0) })
	}
	visit(tree, func(*pg.RangeFunction) { require(false) }) // its call was not intercepted
	require(r.Columns == nil || len(r.Columns) == len(q.targets))
	want := r.translateQuery(tree, r.columnNames())
	nameColumns(tree.GetSelectStmt(), q, words(r.columnNames()))
	return r.printQuery(tree, want)
}

func (r *restater) columnNames() []*pg.Node {
	return each(r.Columns, func(c pgvalue.Column) *pg.Node { return pg.MakeStrNode(c.Name) })
}

func (r *restater) translateQuery(tree *pg.Node, names []*pg.Node) string {
	a := newAnalyzer(r.a.text, r.Options)
	a.materializes = r.materialized
	return ddlTranslator{a}.viewQuery(ddlTranslator{a}.stored(proto.CloneOf(tree), names)).String()
}

// printQuery requires that the text has the given translation.
func (r *restater) printQuery(tree *pg.Node, translation string) string {
	sql := deparsed(r.withShortNames(tree))
	pieces, err := parse.Split(r.translateQuery(r.begin(sql), nil) + ";" + translation)
	require(err == nil && len(pieces) == 2 && strings.TrimSpace(pieces[0].Text()) == strings.TrimSpace(pieces[1].Text()))
	return r.withCitextSchema(sql)
}

// replace turns an expression in Kalam's dialect into one in PostgreSQL's, and translates that.
func (r *restater) replace(n *pg.Node, s *scope) typed {
	outer := r.a.intercept
	defer func() { r.a.intercept = outer }()
	r.a.intercept = nil
	found := r.find(n, s)
	require(found != nil)
	n.Node = found.Node
	return r.a.expr(n, s)
}

// find returns an expression whose translation is n, or nil.
func (r *restater) find(n *pg.Node, s *scope) *pg.Node {
	if found, ok := r.found[n]; ok {
		return found
	}
	if n.GetColumnRef() != nil {
		return n
	}
	guesses := r.guesses(n, s)
	for _, lenient := range []bool{false, true} {
		for _, g := range guesses {
			if r.translatesTo(g, s, n, lenient) {
				r.found[n] = g
				return g
			}
		}
	}
	r.found[n] = nil
	return nil
}

func (r *restater) translatesTo(guess *pg.Node, s *scope, stored *pg.Node, lenient bool) bool {
	require(r.work < maxRestateWork)
	r.work += proto.Size(guess) / 4
	return succeeds(func() {
		got := withNullsLast(queryTree("SELECT " + r.normalized(r.a.expr(guess, s).Node.String())))
		require(equivalent(firstItem(got), stored, lenient))
	})
}

// normalized returns a translation as it is printed after it was stored.
func (r *restater) normalized(sql string) string {
	if r.Kind != pgcatalog.Expression {
		return sql
	}
	n, err := parse.Expr(sql)
	require(err == nil)
	return expr.SQL(n)
}

// equivalent compares two expressions, except for their subqueries and the tables of their columns,
// which guesses do not change. With lenient, got may have additional casts that keep values.
func equivalent(got, want *pg.Node, lenient bool) bool {
	got, want = simplified(got), simplified(want)
	if c := got.GetTypeCast(); lenient && c != nil && keepsValue(c) && equivalent(c.Arg, want, lenient) {
		return true
	}
	gotShell, gotParts := dissect(got)
	wantShell, wantParts := dissect(want)
	return proto.Equal(gotShell, wantShell) && slices.EqualFunc(gotParts, wantParts, func(g, w *pg.Node) bool { return equivalent(g, w, lenient) })
}

// keepsValue recognizes the casts with which the translator gives a value PostgreSQL's type.
func keepsValue(c *pg.TypeCast) bool {
	to := lastWord(c.TypeName.Names)
	return c.Arg.GetAConst() != nil || to == "text" && lastWord(c.Arg.GetAExpr().GetName()) == "||" || slices.Contains([]string{"int4", "int8", "numeric"}, to)
}

// simplified removes the differences in spelling at the root of an expression.
func simplified(n *pg.Node) *pg.Node {
	switch e, b := n.GetAExpr(), n.GetBoolExpr(); {
	case n.GetColumnRef() != nil:
		return pg.MakeStrNode(lastWord(n.GetColumnRef().Fields))
	case e.GetKind() == pg.A_Expr_Kind_AEXPR_BETWEEN:
		bounds := e.Rexpr.GetList().Items
		return pg.MakeBoolExprNode(pg.BoolExprType_AND_EXPR, []*pg.Node{infix(">=", e.Lexpr, bounds[0]), infix("<=", e.Lexpr, bounds[1])}, -1)
	case b != nil && b.Boolop != pg.BoolExprType_NOT_EXPR:
		return pg.MakeBoolExprNode(b.Boolop, slices.Concat(each(b.Args, func(arg *pg.Node) []*pg.Node {
			if inner := simplified(arg).GetBoolExpr(); inner.GetBoolop() == b.Boolop {
				return inner.Args
			}
			return []*pg.Node{arg}
		})...), -1)
	case (n.GetSqlvalueFunction() != nil || n.GetFuncCall() != nil) && valueFunctions[ownName(n)] != "":
		return pg.MakeAConstStrNode("\x00"+valueFunctions[ownName(n)], -1) // no statement has this constant
	}
	return n
}

// dissect separates an expression from its operands.
func dissect(n *pg.Node) (shell *pg.Node, operands []*pg.Node) {
	shell = mapOperands(n, func(operand *pg.Node) *pg.Node {
		operands = append(operands, operand)
		return new(pg.Node)
	})
	if link := shell.GetSubLink(); link != nil {
		link.Subselect = nil
	}
	return shell, operands
}
