package pgsql

import (
	"cmp"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/pgcatalog"
)

func deparsed(query *pg.Node) string {
	empty, _ := pg.Parse("") // it has the version of the tree
	empty.Stmts = []*pg.RawStmt{{Stmt: query}}
	text, err := pg.Deparse(empty)
	require(err == nil)
	return text
}

// withShortNames qualifies the relations and enums in a tree as far as search_path requires.
func (r *restater) withShortNames(tree *pg.Node) *pg.Node {
	tree, taken := proto.CloneOf(tree), map[string]bool{}
	visit(tree, func(c *pg.CommonTableExpr) { taken[c.Ctename] = true })
	visit(tree, func(v *pg.RangeVar) {
		found, err := r.Catalog.Relation("", v.Relname)
		visible := err == nil && found.Namespace == r.Catalog.Namespace(v.Schemaname) && !taken[v.Relname]
		v.Schemaname = when(!visible, r.Catalog.Schema(v.Schemaname))
	})
	r.qualifyExtensions(tree)
	visit(tree, func(f *pg.FuncCall) {
		if schema, name := qualified(f.Funcname); schema != "" && schema != "pg_catalog" {
			found := r.Catalog.Objects(catalog.RoutineObject, "", name)
			f.Funcname = each([]string{r.Catalog.Schema(schema), name}, pg.MakeStrNode)
			if len(found) > 0 && !slices.ContainsFunc(found, func(o *catalog.Object) bool { return o.Namespace != r.Catalog.Namespace(schema) }) {
				f.Funcname = f.Funcname[1:]
			}
		}
	})
	visit(tree, func(t *pg.TypeName) {
		if schema, name := qualified(t.Names); schema != "" {
			t.Names = each([]string{r.Catalog.Schema(schema), name}, pg.MakeStrNode)
		}
	})
	return tree
}

// The precedence of operators.
const (
	bindsOr = 1 + iota
	bindsAnd
	bindsNot
	bindsTest
	bindsComparison
	bindsOther
	bindsSum
	bindsProduct
	bindsOperand
)

// print spells an expression as PostgreSQL does. outer is the precedence that needs no parentheses.
func (r *restater) print(n *pg.Node, outer int) string {
	sql, binds := r.spell(n)
	if binds < outer || !r.Pretty && binds < bindsOperand {
		return "(" + sql + ")"
	}
	return sql
}

func (r *restater) spell(n *pg.Node) (sql string, binds int) {
	list := func(all []*pg.Node, separator string, outer int) string {
		return strings.Join(each(all, func(n *pg.Node) string { return r.print(n, outer) }), separator)
	}
	switch e, b, c, f := n.GetAExpr(), n.GetBoolExpr(), n.GetTypeCast(), n.GetFuncCall(); {
	case n.GetColumnRef() != nil:
		return pgcatalog.Identifier(lastWord(n.GetColumnRef().Fields)), bindsOperand
	case n.GetAConst().GetSval() != nil:
		return literal(n.GetAConst().GetSval().Sval), bindsOperand
	case n.GetSqlvalueFunction().GetTypmod() < 0:
		return strings.ToUpper(ownName(n)), bindsOperand
	case n.GetNullTest() != nil:
		return r.print(n.GetNullTest().Arg, bindsOther) + " " + strings.ReplaceAll(n.GetNullTest().Nulltesttype.String(), "_", " "), bindsTest
	case b.GetBoolop() == pg.BoolExprType_NOT_EXPR:
		return "NOT " + r.print(b.Args[0], bindsNot), bindsNot
	case b.GetBoolop() == pg.BoolExprType_AND_EXPR:
		return list(b.Args, " AND ", bindsAnd), bindsAnd
	case b != nil:
		return list(b.Args, " OR ", bindsOr), bindsOr
	case e.GetKind() == pg.A_Expr_Kind_AEXPR_OP && e.Lexpr != nil:
		op := lastWord(e.Name)
		if isComparison(op) {
			return list([]*pg.Node{e.Lexpr, e.Rexpr}, " "+op+" ", bindsOperand), bindsComparison
		}
		binds = cmp.Or(map[string]int{"+": bindsSum, "-": bindsSum, "*": bindsProduct, "/": bindsProduct, "%": bindsProduct}[op], bindsOther)
		return r.print(e.Lexpr, binds) + " " + op + " " + r.print(e.Rexpr, binds+1), binds
	case c != nil:
		t, x := r.a.typeName(c.TypeName), r.print(c.Arg, bindsOperand)
		if x[0] == '-' || !r.Pretty && c.Arg.GetAConst().GetSval() == nil {
			x = "(" + x + ")"
		}
		return x + "::" + r.Catalog.CastType(t, t.Modifier()), bindsOperand
	case f != nil:
		schema, name := qualified(f.Funcname)
		schema = when(schema != "" && schema != "pg_catalog", pgcatalog.Identifier(schema)+".")
		return schema + pgcatalog.Identifier(name) + "(" + list(f.Args, ", ", 0) + ")", bindsOperand
	case e != nil, n.GetBooleanTest() != nil, n.GetSubLink() != nil:
		return deparsedExpression(n), bindsTest
	}
	return deparsedExpression(n), bindsOperand
}

func deparsedExpression(n *pg.Node) string {
	query := queryTree("SELECT 1")
	firstItem(query).Node = n.Node
	return strings.TrimPrefix(deparsed(query), "SELECT ")
}

// withLineBreaks puts the columns and clauses of the outermost query on lines of their own.
func withLineBreaks(sql string) string {
	indents := map[string]int{"SELECT": 1, "FROM": 3, "WHERE": 2, "GROUP": 2, "HAVING": 1, "ORDER": 2, "LIMIT": 1, "UNION": 0, "JOIN": 5, "LEFT": 5, "RIGHT": 5, "FULL": 5, "CROSS": 5}
	var out strings.Builder
	var previous parse.Token
	depth, current := 0, ""
	for t := range parse.Tokens(sql) {
		space := sql[previous.End:t.Start]
		if indent, ok := indents[t.Text]; ok && depth == 0 && indents[previous.Text] != indents["JOIN"] && !previous.Is("distinct") && !previous.Is("within") {
			space, current = when(t.Start > 0, "\n"+strings.Repeat(" ", indent)), t.Text
		} else if depth == 0 && current == "SELECT" && previous.IsSymbol(",") {
			space = "\n    "
		}
		out.WriteString(space + sql[t.Start:t.End])
		depth, previous = depth+nesting(t), t
	}
	return out.String()
}

// nesting returns 1 for an opening bracket, and -1 for a closing one.
func nesting(t parse.Token) int {
	switch {
	case t.IsSymbol("("), t.IsSymbol("["):
		return 1
	case t.IsSymbol(")"), t.IsSymbol("]"):
		return -1
	}
	return 0
}
