package pgsql

import (
	"cmp"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// Where a query merges equal values of citext, it compares their lower case and returns one of them.

func ignoresCase(x typed) bool { return pgfunc.IgnoresCase(x.Type) }

// isCitextOperator reports whether PostgreSQL finds an operator in the extension citext.
func isCitextOperator(op string, left, right pgvalue.Type) bool {
	if left.OID == pgvalue.Unknown {
		left, right = right, left
	}
	isPattern := slices.Contains([]string{"~", "~*", "~~", "~~*"}, strings.TrimPrefix(op, "!"))
	return left.OID == pgvalue.Citext && (isPattern || isComparison(op) && (right.OID == pgvalue.Citext || right.OID == pgvalue.Unknown))
}

// citextTest is a comparison with an operator of citext that the text implies, or that has a set as its operand.
type citextTest struct {
	at   int32 // the location of IN, BETWEEN, ANY or ALL
	item int   // of the list, or the bound
}

// noteCitext records a comparison of single values in analyzer.citextTests, if that is wanted.
func (a *analyzer) noteCitext(op string, test citextTest, left []typed, right ...pgvalue.Type) {
	if a.citextTests != nil && len(left) == 1 && len(right) == 1 && isCitextOperator(op, left[0].Type, right[0]) {
		a.citextTests[test] = true
	}
}

func typeOfValue(x typed) pgvalue.Type { return x.Type }

// withCitextOperators returns the query that was translated last with explicit operators for its citextTests,
// if search_path would find those of text instead.
func (r *restater) withCitextOperators(sql string) string {
	const marker = "marker_for_parentheses_that_no_identifier_can_equal_because_of_its_length"
	schema := r.Catalog.ExtensionQualifier(pgcatalog.CitextExtension)
	if schema == "" || len(r.citextTests) == 0 {
		return sql
	}
	name := func(op string, test citextTest) []*pg.Node {
		return each(append(when(r.citextTests[test], []string{schema}), op), pg.MakeStrNode)
	}
	tree := queryTree(sql)
	visit(tree, func(link *pg.SubLink) {
		if test := (citextTest{at: link.Location}); r.citextTests[test] {
			link.OperName = name(cmp.Or(lastWord(link.OperName), "="), test)
		}
	})
	visit(tree, func(n *pg.Node) {
		e := n.GetAExpr()
		if e == nil {
			return
		}
		if test := (citextTest{at: e.Location}); r.citextTests[test] && e.Rexpr.GetList() == nil {
			e.Name = name(lastWord(e.Name), test)
		}
		items, needed := e.Rexpr.GetList().GetItems(), false
		for i := range items {
			needed = needed || r.citextTests[citextTest{e.Location, i}]
		}
		if needed {
			tests := spelledOut(e, func(op string, i int) *pg.Node {
				return pg.MakeAExprNode(pg.A_Expr_Kind_AEXPR_OP, name(op, citextTest{e.Location, i}), proto.CloneOf(e.Lexpr), proto.CloneOf(items[i]), -1)
			})
			n.Node = pg.MakeFuncCallNode([]*pg.Node{pg.MakeStrNode(marker)}, []*pg.Node{tests}, -1).Node
		}
	})
	return replaceTokens(deparsed(tree), func(t parse.Token) string { return when(t.Text != marker, t.Text) })
}

// spelledOut returns IN or BETWEEN as a combination of comparisons of its operand with its items.
func spelledOut(e *pg.A_Expr, compare func(op string, item int) *pg.Node) *pg.Node {
	join := func(op pg.BoolExprType, tests ...*pg.Node) *pg.Node { return pg.MakeBoolExprNode(op, tests, -1) }
	words := lastWord(e.Name)
	if e.Kind == pg.A_Expr_Kind_AEXPR_IN {
		tests := make([]*pg.Node, len(e.Rexpr.GetList().Items))
		for i := range tests {
			tests[i] = compare(words, i)
		}
		if words == "<>" {
			return join(pg.BoolExprType_AND_EXPR, tests...)
		}
		return join(pg.BoolExprType_OR_EXPR, tests...)
	}
	test := join(pg.BoolExprType_AND_EXPR, compare(">=", 0), compare("<=", 1))
	if strings.HasSuffix(words, "SYMMETRIC") {
		test = join(pg.BoolExprType_OR_EXPR, test, join(pg.BoolExprType_AND_EXPR, compare(">=", 1), compare("<=", 0)))
	}
	if strings.HasPrefix(words, "NOT") {
		return join(pg.BoolExprType_NOT_EXPR, test)
	}
	return test
}

// distinctKeys returns the expressions of DISTINCT ON. A plain DISTINCT needs them for a citext.
func (q *query) distinctKeys() []typed {
	keys := q.distinctOn
	if all := when(q.distinct && keys == nil, valuesOf(q.targets)); slices.ContainsFunc(all, ignoresCase) {
		keys = all
	}
	return each(keys, pgfunc.Folded)
}

// foldGroups groups q by the lower case of its citext keys.
func (a orderTranslator) foldGroups(q *query) {
	for i, key := range q.group {
		if !ignoresCase(key) {
			continue
		}
		var represent func(*sqltree.Node) *sqltree.Node
		represent = func(n *sqltree.Node) *sqltree.Node {
			switch {
			case n.Equal(key.Node):
				return sqltree.Aggregate.With("min", sqltree.List.Of(n))
			case n.Is(sqltree.Over): // its call is no aggregate of the group
				return n.Replace(func(part *sqltree.Node) *sqltree.Node {
					if part == n || part == n.Args[0] || n.Args[0].Is(sqltree.Filter) && part == n.Args[0].Args[0] {
						return nil
					}
					return represent(part)
				})
			}
			return when(n.Is(sqltree.Aggregate) || n.Is(sqltree.Filter) || n.Is(sqltree.WithinGroup), n)
		}
		q.group[i], q.having = pgfunc.Folded(key), q.having.Replace(represent)
		for k := range q.targets {
			q.targets[k].Node = q.targets[k].Node.Replace(represent)
		}
		for k := range q.order {
			q.order[k].Node = q.order[k].Node.Replace(represent)
		}
		for k := range q.distinctOn {
			q.distinctOn[k].Node = q.distinctOn[k].Node.Replace(represent)
		}
	}
}

// foldUnion returns the distinct rows of q, a UNION ALL whose columns include a citext.
func (a orderTranslator) foldUnion(st *pg.SelectStmt, q *query) *query {
	outer := a.sortedOutside(q)
	outer.distinct = true
	if hasTies(st) {
		return a.withTies(st, outer)
	}
	return outer
}

// extreme translates GREATEST or LEAST of citexts.
func extreme(op pg.MinMaxOp, xs []typed) typed {
	keys := each(xs, func(x typed) *sqltree.Node { return pgfunc.Folded(x).Node })
	best := sqltree.Call.With([]string{"greatest", "least"}[op-pg.MinMaxOp_IS_GREATEST], keys...)
	branches := make([]*sqltree.Node, len(xs))
	for i, x := range xs {
		branches[i] = sqltree.When.Of(sqltree.Infix.With("=", keys[i], best), x.Node)
	}
	return typed{Node: sqltree.Group.Of(sqltree.Case.Of(branches...)), Type: xs[0].Type}
}
