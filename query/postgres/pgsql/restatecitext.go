package pgsql

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
)

// PostgreSQL finds the operators and functions of citext by search_path, and otherwise takes those of text. A dump
// has an empty search_path, so it names their schema. Where the syntax has no place for that, it compares lower cases.

// isCitextOperator reports whether PostgreSQL finds an operator in the extension citext.
func isCitextOperator(op string, left, right pgvalue.Type) bool {
	if left.OID == pgvalue.Unknown {
		left, right = right, left
	}
	isPattern := slices.Contains([]string{"~", "~*", "~~", "~~*"}, strings.TrimPrefix(op, "!"))
	return left.OID == pgvalue.Citext && (isPattern || isComparison(op) && (right.OID == pgvalue.Citext || right.OID == pgvalue.Unknown))
}

// citextUse is the place of an operator or a function of citext.
type citextUse struct {
	at     int32 // the location of the expression
	item   int   // of the list, the bound, or the field of the rows
	folded bool  // the operator cannot be qualified
}

// citextUses receives those that an analysis finds. The note methods accept nil.
type citextUses map[citextUse]bool

func (u citextUses) note(use citextUse, found bool) {
	if u != nil && found && use.at >= 0 {
		u[use] = true
	}
}

// noteOperator records a comparison of single values.
func (u citextUses) noteOperator(op string, at int32, left, right pgvalue.Type) {
	u.note(citextUse{at: at}, isCitextOperator(op, left, right))
}

// noteFields records the fields that a row or a single value compares as citext with all of some others.
func (u citextUses) noteFields(at int32, left []typed, others ...[]typed) {
	for i, x := range when(u != nil, left) {
		u.note(citextUse{at, i, true}, !slices.ContainsFunc(others, func(other []typed) bool {
			return len(other) != len(left) || !isCitextOperator("=", x.Type, other[i].Type)
		}))
	}
}

// noteList records the comparisons of IN or BETWEEN.
func (u citextUses) noteList(at int32, left []typed, items ...[]typed) {
	if len(left) != 1 {
		u.noteFields(at, left, items...)
		return
	}
	for i, item := range items {
		u.note(citextUse{at: at, item: i}, len(item) == 1 && isCitextOperator("=", left[0].Type, item[0].Type))
	}
}

// citextEditor makes the uses of citext in a tree independent of search_path.
type citextEditor struct {
	uses   citextUses
	schema string
}

// editCitext gives a tree the schema of citext if search_path lacks that. analyze must translate its argument with a.
// It spells out IN and BETWEEN, unless the tree is for the printer, which does so itself outside subqueries.
func editCitext(tree *pg.Node, a *analyzer, forPrinter bool, analyze func(*pg.Node)) (changed bool) {
	x := citextEditor{citextUses{}, a.Catalog.ExtensionQualifier(pgcatalog.CitextExtension)}
	if x.schema == "" {
		return false
	}
	joins, marked := joinEditor{a.Catalog, x.schema, newBindings()}, withMarkedJoins(tree)
	aliases, outer := a.names, a.bindings
	a.names, a.bindings, a.citextUses = nameSet{}, joins.bindings, x.uses
	analyze(proto.CloneOf(marked))
	a.names, a.bindings, a.citextUses = aliases, outer, nil
	if changed = joins.comparesCitext(); changed {
		tree.Node = marked.Node
		keepingNames(tree, func() { joins.spellOut(tree) })
	}
	keepingNames(tree, func() {
		visit(tree, x.edit)
		if forPrinter {
			visit(tree, func(link *pg.SubLink) { visit(link, x.spellOut) })
		} else {
			visit(tree, x.spellOut)
		}
	})
	return changed || len(x.uses) > 0
}

// withCitextSchema applies editCitext to a query.
func (r *restater) withCitextSchema(sql string) string {
	if r.Catalog.ExtensionQualifier(pgcatalog.CitextExtension) == "" {
		return sql
	}
	tree, a := queryTree(sql), newAnalyzer(sql, r.Options)
	a.materializes = r.materialized
	if !editCitext(tree, a, false, func(n *pg.Node) { ddlTranslator{a}.stored(n, nil) }) {
		return sql
	}
	return deparsed(tree)
}

// addCitextSchema applies editCitext to an expression.
func (p printer) addCitextSchema(tree *pg.Node) {
	editCitext(tree, p.a, true, func(n *pg.Node) { succeeds(func() { p.a.expr(n, p.scope) }) }) // see term
}

// name returns the name of the operator or function at a place.
func (x citextEditor) name(name string, at int32, item int) []*pg.Node {
	return each(append(when(x.uses[citextUse{at: at, item: item}], []string{x.schema}), name), pg.MakeStrNode)
}

func (x citextEditor) edit(n *pg.Node) {
	switch e := n.Node.(type) {
	case *pg.Node_FuncCall:
		if f := e.FuncCall; x.uses[citextUse{at: f.Location}] && len(f.Funcname) == 1 {
			f.Funcname = x.name(lastWord(f.Funcname), f.Location, 0)
		}
	case *pg.Node_CaseExpr:
		c := e.CaseExpr
		x.fold(c.Location, append(each(c.Args, func(w *pg.Node) *pg.Node { return w.GetCaseWhen().Expr }), c.Arg)...)
	case *pg.Node_SubLink:
		link := e.SubLink
		if x.uses[citextUse{at: link.Location}] {
			link.OperName = x.name(cmp.Or(lastWord(link.OperName), "="), link.Location, 0)
		}
		x.foldRows(link.Location, link.Testexpr, link)
	case *pg.Node_AExpr:
		x.operator(n, e.AExpr)
	}
}

func (x citextEditor) operator(n *pg.Node, e *pg.A_Expr) {
	switch items := e.Rexpr.GetList().GetItems(); {
	case items != nil:
		x.fold(e.Location, append(slices.Clip(items), e.Lexpr)...)
	case e.Lexpr.GetRowExpr() != nil && e.Rexpr.GetSubLink() != nil:
		x.foldRows(e.Location, e.Lexpr, e.Rexpr.GetSubLink())
	case !x.uses[citextUse{at: e.Location}]:
		x.fold(e.Location, e.Lexpr, e.Rexpr)
	case e.Kind == pg.A_Expr_Kind_AEXPR_NULLIF:
		test := pg.MakeAExprNode(pg.A_Expr_Kind_AEXPR_OP, x.name("=", e.Location, 0), proto.CloneOf(e.Lexpr), e.Rexpr, -1)
		n.Node = firstItem(queryTree("SELECT CASE WHEN true THEN NULL END")).Node
		c := n.GetCaseExpr()
		c.Args[0].GetCaseWhen().Expr, c.Defresult, c.Location = test, e.Lexpr, -1
	default:
		e.Name = x.name(lastWord(e.Name), e.Location, 0)
		if e.Kind != pg.A_Expr_Kind_AEXPR_OP_ANY && e.Kind != pg.A_Expr_Kind_AEXPR_OP_ALL {
			e.Kind = pg.A_Expr_Kind_AEXPR_OP // LIKE has no schema
		}
	}
}

// fold replaces the operands at a place, or those of their fields that are citexts, with their lower cases.
func (x citextEditor) fold(at int32, operands ...*pg.Node) (changed bool) {
	rows := each(operands, func(n *pg.Node) []*pg.Node {
		return append(when(n.GetRowExpr() == nil, []*pg.Node{n}), n.GetRowExpr().GetArgs()...)
	})
	if slices.ContainsFunc(slices.Concat(rows...), func(n *pg.Node) bool { return isStar(n.GetColumnRef().GetFields()) }) {
		return false // the fields have other positions
	}
	for _, row := range rows {
		for i, field := range row {
			if x.uses[citextUse{at, i, true}] {
				lower := firstItem(queryTree("SELECT lower(NULL::text)")).GetFuncCall()
				lower.Args[0].GetTypeCast().Arg, lower.Location = &pg.Node{Node: field.Node}, -1
				field.Node, changed = &pg.Node_FuncCall{FuncCall: lower}, true
			}
		}
	}
	return changed
}

// foldRows is fold for a row and the rows of a subquery.
func (x citextEditor) foldRows(at int32, row *pg.Node, link *pg.SubLink) {
	var names []string
	for i := range row.GetRowExpr().GetArgs() {
		names = append(names, "c"+strconv.Itoa(i+1))
	}
	if names == nil {
		return
	}
	list := strings.Join(names, ", ")
	outer := queryTree("SELECT " + list + " FROM (SELECT) q(" + list + ")")
	visit(outer, func(ref *pg.ColumnRef) { ref.Location = -1 })
	columns := each(outer.GetSelectStmt().TargetList, func(n *pg.Node) *pg.Node { return n.GetResTarget().Val })
	if x.fold(at, row, inParentheses(columns...)) {
		outer.GetSelectStmt().FromClause[0].GetRangeSubselect().Subquery, link.Subselect = link.Subselect, outer
	}
}

// inParentheses returns a node that is printed as a list in parentheses. pg_query omits some that are needed.
func inParentheses(list ...*pg.Node) *pg.Node {
	return &pg.Node{Node: &pg.Node_RowExpr{RowExpr: &pg.RowExpr{Args: list, RowFormat: pg.CoercionForm_COERCE_IMPLICIT_CAST}}}
}

// spellOut replaces IN or BETWEEN with the comparisons of its operand with its items, if one is of citext.
func (x citextEditor) spellOut(n *pg.Node) {
	e := n.GetAExpr()
	items, needed := e.GetRexpr().GetList().GetItems(), false
	for i := range items {
		needed = needed || x.uses[citextUse{at: e.Location, item: i}]
	}
	if needed {
		n.Node = inParentheses(spelledOut(e, func(op string, i int) *pg.Node {
			return pg.MakeAExprNode(pg.A_Expr_Kind_AEXPR_OP, x.name(op, e.Location, i), proto.CloneOf(e.Lexpr), proto.CloneOf(items[i]), -1)
		})).Node
	}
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
