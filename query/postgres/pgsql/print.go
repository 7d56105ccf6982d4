package pgsql

import (
	"cmp"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// printer spells an expression as pg_get_expr does in PostgreSQL 15, because migration tools compare these
// texts. PostgreSQL prints its analyzed tree, which has implicit casts, and lacks IN, BETWEEN and LIKE.
type printer struct {
	*restater
	scope *scope
}

// print returns the text of an expression of the definition.
func (r *restater) print(n *pg.Node, s *scope) string {
	zone := r.neededZone(n, s)
	r.a.stores = true // users' functions need not be inlined
	p := printer{r, s}
	n = r.withShortNames(n)
	p.addCitextSchema(n)
	t := p.term(n)
	if t.Type.OID == pgvalue.Unknown {
		t = p.converted(t, r.Columns[0].Type)
	}
	if zone != "" {
		t = term{sql: zoneFunction + "(" + literal(zone) + ", " + p.item(t) + ")"}
	}
	return p.finished(t)
}

func (p printer) terms(list []*pg.Node) []term { return each(list, p.term) }

func (p printer) term(n *pg.Node) term {
	var x typed
	succeeds(func() { x = p.a.expr(n, p.scope) }) // the caller may be unable to name a type or call a function
	switch e := n.Node.(type) {
	case *pg.Node_AConst:
		if x.Type.OID == pgvalue.Unknown || x.Constant == nil {
			return term{typed: x, sql: deparsedConstant(n)}
		}
		return p.literalOf(term{typed: x}, pgfunc.Unmodified(x.Type))
	case *pg.Node_ColumnRef:
		return term{typed: x, sql: p.columnName(e.ColumnRef), domain: p.hasDomain(lastWord(e.ColumnRef.Fields))}
	case *pg.Node_TypeCast:
		return p.explicitCast(e.TypeCast.Arg, p.a.typeName(e.TypeCast.TypeName))
	}
	t := p.compound(n)
	t.typed = x
	return t
}

func deparsedConstant(n *pg.Node) string {
	if text := n.GetAConst().GetSval(); text != nil {
		return literal(text.Sval)
	}
	return deparsedExpression(n)
}

func (p printer) columnName(ref *pg.ColumnRef) string {
	switch names := words(ref.Fields); {
	case p.Kind == pgcatalog.DomainCheck:
		return "VALUE"
	case p.Kind != pgcatalog.TriggerCondition && isStar(ref.Fields):
		return pgcatalog.Identifier(lastWord(ref.Fields)) + ".*"
	case p.Kind != pgcatalog.TriggerCondition:
		return pgcatalog.Identifier(lastWord(ref.Fields))
	case len(names) == 1 || isStar(ref.Fields):
		return names[0] + ".*"
	default:
		return names[0] + "." + pgcatalog.Identifier(names[1])
	}
}

func (p printer) hasDomain(column string) bool {
	t := p.Catalog.Catalog.TableNamed(p.Namespace, p.Name)
	if t == nil {
		return false
	}
	place, ok := t.Schema().Column(column)
	return ok && t.Schema().Columns[place].Type.Domains() != nil
}

func (p printer) explicitCast(n *pg.Node, to pgvalue.Type) term {
	if array := n.GetAArrayExpr(); array != nil && to.IsArray() && to.Domain == nil {
		elements := each(array.Elements, func(n *pg.Node) term {
			if n.GetAArrayExpr() != nil {
				return p.explicitCast(n, to)
			}
			return p.explicitCast(n, to.Element())
		})
		t := p.array(elements, pgfunc.Unmodified(to))
		t.sql += when(len(elements) == 0, p.label(to))
		return t
	}
	switch t := p.term(n); {
	case t.Type.OID == pgvalue.Unknown && to.Domain == nil:
		return p.literalOf(t, to)
	case t.Type.OID == pgvalue.Unknown:
		return p.castTo(p.converted(t, to), to)
	case t.Type.OID != to.OID || t.domain || to.Domain != nil:
		return p.castTo(t, to)
	case to.Modifier() >= 0 && n.GetAConst() != nil:
		return p.literalOf(term{typed: p.a.expr(n, p.scope)}, to)
	case to.Modifier() >= 0 && to.Modifier() != t.Type.Modifier():
		return p.castTo(t, to)
	default:
		return t
	}
}

func (p printer) array(elements []term, of pgvalue.Type) term {
	return term{typed: typed{Node: null.Node, Type: of}, sql: "ARRAY[" + p.items(elements) + "]"}
}

// compound prints an expression that has operands. It need not set the type.
func (p printer) compound(n *pg.Node) term {
	test := func(arg *pg.Node, words string) term {
		return term{sql: p.operand(p.term(arg), operatorForm, true) + " " + strings.ReplaceAll(words, "_", " "), form: operatorForm}
	}
	switch e := n.Node.(type) {
	case *pg.Node_AExpr:
		return p.operator(e.AExpr)
	case *pg.Node_BoolExpr:
		return p.logical(e.BoolExpr.Boolop, p.terms(e.BoolExpr.Args)...)
	case *pg.Node_NullTest:
		return test(e.NullTest.Arg, e.NullTest.Nulltesttype.String())
	case *pg.Node_BooleanTest:
		return test(e.BooleanTest.Arg, e.BooleanTest.Booltesttype.String())
	case *pg.Node_FuncCall:
		return p.call(e.FuncCall)
	case *pg.Node_CaseExpr:
		return p.caseExpr(e.CaseExpr)
	case *pg.Node_CoalesceExpr:
		return term{sql: "COALESCE(" + p.items(p.unified(p.terms(e.CoalesceExpr.Args))) + ")"}
	case *pg.Node_MinMaxExpr:
		return term{sql: strings.ToUpper(ownName(n)) + "(" + p.items(p.unified(p.terms(e.MinMaxExpr.Args))) + ")"}
	case *pg.Node_AArrayExpr:
		return p.array(p.unified(p.terms(e.AArrayExpr.Elements)), pgvalue.Type{})
	case *pg.Node_RowExpr:
		return term{sql: "ROW(" + p.items(p.terms(e.RowExpr.Args)) + ")"}
	case *pg.Node_SqlvalueFunction:
		return term{sql: strings.ToUpper(deparsedExpression(n))}
	case *pg.Node_CollateClause:
		name := pgcatalog.Identifier(lastWord(e.CollateClause.Collname))
		return term{sql: p.operand(p.term(e.CollateClause.Arg), anyForm, true) + " COLLATE " + name, form: anyForm}
	case *pg.Node_SubLink:
		return term{sql: deparsedExpression(n), form: when(e.SubLink.SubLinkType != pg.SubLinkType_EXPR_SUBLINK, operatorForm)}
	}
	return term{sql: deparsedExpression(n)}
}

func (p printer) logical(op pg.BoolExprType, operands ...term) term {
	if op == pg.BoolExprType_NOT_EXPR {
		return term{sql: "NOT " + p.operand(operands[0], notForm, false), form: notForm}
	}
	if len(operands) == 1 {
		return operands[0]
	}
	outer, word := andForm, " AND "
	if op == pg.BoolExprType_OR_EXPR {
		outer, word = orForm, " OR "
	}
	return term{sql: strings.Join(each(operands, func(t term) string { return p.operand(t, outer, false) }), word), form: outer}
}

func (p printer) operator(e *pg.A_Expr) term {
	op := lastWord(e.Name)
	switch e.Kind {
	case pg.A_Expr_Kind_AEXPR_OP_ANY:
		return p.quantified(op, "ANY", p.term(e.Lexpr), p.term(e.Rexpr))
	case pg.A_Expr_Kind_AEXPR_OP_ALL:
		return p.quantified(op, "ALL", p.term(e.Lexpr), p.term(e.Rexpr))
	case pg.A_Expr_Kind_AEXPR_DISTINCT, pg.A_Expr_Kind_AEXPR_NOT_DISTINCT:
		t := p.between("IS DISTINCT FROM", p.asArguments(op, p.term(e.Lexpr), p.term(e.Rexpr)))
		if e.Kind == pg.A_Expr_Kind_AEXPR_NOT_DISTINCT {
			return p.logical(pg.BoolExprType_NOT_EXPR, t)
		}
		return t
	case pg.A_Expr_Kind_AEXPR_NULLIF:
		return term{sql: "NULLIF(" + p.items(p.asArguments(op, p.term(e.Lexpr), p.term(e.Rexpr))) + ")"}
	case pg.A_Expr_Kind_AEXPR_IN:
		return p.in(op, p.term(e.Lexpr), e.Rexpr.GetList().Items)
	case pg.A_Expr_Kind_AEXPR_BETWEEN, pg.A_Expr_Kind_AEXPR_NOT_BETWEEN, pg.A_Expr_Kind_AEXPR_BETWEEN_SYM, pg.A_Expr_Kind_AEXPR_NOT_BETWEEN_SYM:
		return p.withinBounds(op, p.term(e.Lexpr), p.terms(e.Rexpr.GetList().Items))
	default:
	}
	if e.Lexpr == nil {
		return term{sql: op + " " + p.operand(p.asArguments(op, p.term(e.Rexpr))[0], operatorForm, false), form: operatorForm}
	}
	return p.binary(op, p.term(e.Lexpr), p.term(e.Rexpr))
}

func (p printer) binary(op string, left, right term) term {
	return p.between(op, p.asArguments(op, left, right))
}

// between puts an operator between two converted operands.
func (p printer) between(op string, operands []term) term {
	outer := cmp.Or(map[string]form{"+": sumForm, "-": sumForm, "*": productForm, "/": productForm, "%": productForm}[op], operatorForm)
	return term{sql: p.operand(operands[0], outer, true) + " " + p.symbol(op, operands) + " " + p.operand(operands[1], outer, false), form: outer}
}

// symbol qualifies an operator of citext if search_path would find that of text instead.
func (p printer) symbol(op string, operands []term) string {
	schema := p.Catalog.ExtensionQualifier(when(isCitextOperator(op, operands[0].Type, operands[1].Type), pgcatalog.CitextExtension))
	if schema == "" {
		return op
	}
	return "OPERATOR(" + pgcatalog.Identifier(schema) + "." + op + ")"
}

func (p printer) quantified(op, word string, x, array term) term {
	item := term{typed: array.typed}
	if array.Type.IsArray() {
		item.typed = typed{Node: pgfunc.LambdaItem, Type: array.Type.Element()}
	}
	both := p.asArguments(op, x, item)
	if element := both[1].Type; element.OID != item.Type.OID {
		array = p.converted(array, element.Array())
	}
	return term{sql: p.operand(both[0], anyForm, true) + " " + p.symbol(op, both) + " " + word + " (" + p.operand(array, anyForm, false) + ")", form: anyForm}
}

// in collects the items without columns in an array, if there are several, and compares the others one by one.
func (p printer) in(op string, x term, list []*pg.Node) term {
	word, joint := "ANY", pg.BoolExprType_OR_EXPR
	if op == "<>" {
		word, joint = "ALL", pg.BoolExprType_AND_EXPR
	}
	var tests []term
	isSingle := func(n *pg.Node) bool { return contains[*pg.ColumnRef](n) || n.GetRowExpr() != nil }
	if fixed := slices.DeleteFunc(slices.Clone(list), isSingle); len(fixed) > 1 {
		elements := p.unified(append([]term{x}, p.terms(fixed)...))[1:]
		tests = append(tests, p.quantified(op, word, x, p.array(elements, elements[0].Type.Array())))
		list = slices.DeleteFunc(slices.Clone(list), func(n *pg.Node) bool { return !isSingle(n) })
	}
	for _, n := range list {
		tests = []term{p.logical(joint, append(tests, p.binary(op, x, p.term(n)))...)}
	}
	return tests[0]
}

func (p printer) withinBounds(words string, x term, bounds []term) term {
	inner, outer, low, high := pg.BoolExprType_AND_EXPR, pg.BoolExprType_OR_EXPR, ">=", "<="
	if strings.HasPrefix(words, "NOT") {
		inner, outer, low, high = outer, inner, "<", ">"
	}
	test := func(first, second term) term {
		return p.logical(inner, p.binary(low, x, first), p.binary(high, x, second))
	}
	if strings.HasSuffix(words, "SYMMETRIC") {
		return p.logical(outer, test(bounds[0], bounds[1]), test(bounds[1], bounds[0]))
	}
	return test(bounds[0], bounds[1])
}

func (p printer) caseExpr(c *pg.CaseExpr) term {
	results := []term{{typed: null, sql: "NULL"}}
	if c.Defresult != nil {
		results[0] = p.term(c.Defresult)
	}
	results = p.unified(append(results, each(c.Args, func(n *pg.Node) term { return p.term(n.GetCaseWhen().Result) })...))
	var head string
	var subject term
	var branches []string
	if c.Arg != nil {
		subject = p.term(c.Arg)
		head = " " + p.item(subject)
	}
	for i, n := range c.Args {
		test := p.term(n.GetCaseWhen().Expr)
		if c.Arg != nil && test.Type.OID == pgvalue.Unknown {
			test = p.asArguments("=", subject, test)[1]
		}
		branches = append(branches, "WHEN "+p.item(test)+" THEN "+p.item(results[i+1]))
	}
	body := lineBreak + strings.Join(append(branches, "ELSE "+p.item(results[0])), lineBreak)
	return term{sql: lineBreak + "CASE" + head + strings.ReplaceAll(body, lineBreak, lineBreak+"    ") + lineBreak + "END"}
}

func deparsedExpression(n *pg.Node) string {
	query := queryTree("SELECT 1")
	firstItem(query).Node = n.Node
	return strings.TrimPrefix(deparsed(query), "SELECT ")
}
