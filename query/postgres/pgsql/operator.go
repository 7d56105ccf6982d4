package pgsql

import (
	"cmp"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// operatorTranslator translates operators, comparisons and subqueries in expressions.
type operatorTranslator struct{ *analyzer }

func (a operatorTranslator) operator(e *pg.A_Expr, s *scope) typed {
	op, must := lastWord(e.Name), a.must(e.Location)
	switch e.Kind {
	case pg.A_Expr_Kind_AEXPR_OP_ANY, pg.A_Expr_Kind_AEXPR_OP_ALL:
		return a.withElements(op, e, s)
	case pg.A_Expr_Kind_AEXPR_DISTINCT:
		return a.compareOperands("IS DISTINCT FROM", e, s)
	case pg.A_Expr_Kind_AEXPR_NOT_DISTINCT:
		return a.compareOperands("IS NOT DISTINCT FROM", e, s)
	case pg.A_Expr_Kind_AEXPR_NULLIF:
		left, right := a.expr(e.Lexpr, s), a.expr(e.Rexpr, s)
		a.citextUses.noteOperator(op, e.Location, left.Type, right.Type)
		return must(a.env.NullIf(left, right))
	case pg.A_Expr_Kind_AEXPR_IN:
		return a.in(op, e, s)
	case pg.A_Expr_Kind_AEXPR_BETWEEN, pg.A_Expr_Kind_AEXPR_NOT_BETWEEN, pg.A_Expr_Kind_AEXPR_BETWEEN_SYM, pg.A_Expr_Kind_AEXPR_NOT_BETWEEN_SYM:
		return a.between(op, e, s)
	default:
	}
	switch link := e.Rexpr.GetSubLink(); {
	case e.Lexpr == nil:
		return must(a.env.Operator(op, a.expr(e.Rexpr, s)))
	case e.Lexpr.GetRowExpr() != nil && e.Rexpr.GetRowExpr() != nil:
		return a.compareOperands(op, e, s)
	case e.Lexpr.GetRowExpr() != nil && link.GetSubLinkType() == pg.SubLinkType_EXPR_SUBLINK:
		left, q := a.operands(e.Lexpr, s), a.subquery(link.Subselect, s)
		a.citextUses.noteFields(e.Location, left, valuesOf(q.targets))
		return truth(a.compareWithRows(op, left, q, e.Location).node())
	}
	left, right := a.expr(e.Lexpr, s), a.expr(e.Rexpr, s)
	x := must(a.env.Operator(op, left, right))
	a.citextUses.noteOperator(op, e.Location, left.Type, right.Type)
	if a.defines {
		markExtension(e, x.Type)
	}
	return x
}

// compareOperands translates an operator whose operands may be rows.
func (a operatorTranslator) compareOperands(op string, e *pg.A_Expr, s *scope) typed {
	left, right := a.operands(e.Lexpr, s), a.operands(e.Rexpr, s)
	a.citextUses.noteFields(e.Location, left, right)
	return a.compare(op, left, right, e.Location)
}

// withElements translates ANY or ALL with an array. The catalog prints IN in this form, so a definition
// must accept it even if the elements need a conversion, for which a query uses a lambda.
func (a operatorTranslator) withElements(op string, e *pg.A_Expr, s *scope) typed {
	all := e.Kind == pg.A_Expr_Kind_AEXPR_OP_ALL
	left, array := a.expr(e.Lexpr, s), branchGuard(a).quantifiedArray(e.Rexpr, s)
	x, element := a.must(e.Location)(a.env.Quantified(op, left, array, all)), array.Type
	if element.IsArray() {
		element = element.Element()
	}
	a.citextUses.noteOperator(op, e.Location, left.Type, element)
	items, isIn := e.Rexpr.GetAArrayExpr().GetElements(), op == "=" && !all || op == "<>" && all
	if a.defines && !a.stores && isIn && len(items) > 0 && x.Node.Contains(func(n *sqltree.Node) bool { return n.Is(sqltree.Lambda) }) {
		return a.in(op, &pg.A_Expr{Lexpr: e.Lexpr, Rexpr: pg.MakeListNode(items), Location: e.Location}, s)
	}
	return x
}

// operands returns the fields of a row constructor, or any other expression by itself.
func (a operatorTranslator) operands(n *pg.Node, s *scope) []typed {
	if row := n.GetRowExpr(); row != nil {
		return each(exprTranslator(a).rowFields(row, s), func(t target) typed { return t.typed })
	}
	return []typed{a.expr(n, s)}
}

// comparands converts two values so that Kalam compares them as PostgreSQL does.
func (a operatorTranslator) comparands(op string, l, r typed, at int32) (left, right typed) {
	left, right, err := a.env.Comparands(op, l, r)
	a.check(at, err)
	return left, right
}

func isComparison(op string) bool {
	return slices.Contains([]string{"=", "<>", "<", "<=", ">", ">="}, op)
}

// compare compares two rows field by field.
func (a operatorTranslator) compare(op string, l, r []typed, at int32) typed {
	if len(l) == 1 && len(r) > 1 && l[0].Type.IsComposite() {
		r = []typed{a.must(at)(a.env.Pack(l[0].Type, r))}
	} else if len(r) == 1 && len(l) > 1 && r[0].Type.IsComposite() {
		l = []typed{a.must(at)(a.env.Pack(r[0].Type, l))}
	}
	resolved := op
	switch {
	case len(l) != len(r) || len(l) == 0:
		a.fail(at, problem.SyntaxError, "unequal number of entries in row expressions")
	case strings.HasPrefix(op, "IS "):
		resolved = "="
	case len(l) == 1:
		return a.must(at)(a.env.Operator(op, l[0], r[0]))
	case !isComparison(op):
		a.unsupported(at, "the operator "+op+" between rows")
	}
	l, r = slices.Clone(l), slices.Clone(r)
	for i := range l {
		l[i], r[i] = a.comparands(resolved, l[i], r[i], at)
	}
	return truth(sqltree.Infix.With(op, tuple(pgfunc.Nodes(l)), tuple(pgfunc.Nodes(r))))
}

func tuple(fields []*sqltree.Node) *sqltree.Node {
	if len(fields) == 1 {
		return fields[0]
	}
	return sqltree.Group.Of(fields...)
}

func (a operatorTranslator) between(words string, e *pg.A_Expr, s *scope) typed {
	x, bounds := a.operands(e.Lexpr, s), e.Rexpr.GetList().Items
	low, high := a.operands(bounds[0], s), a.operands(bounds[1], s)
	a.citextUses.noteList(e.Location, x, low, high)
	within := func(low, high []typed) *sqltree.Node {
		return sqltree.Fill("($1 AND $2)", a.compare(">=", x, low, e.Location).Node, a.compare("<=", x, high, e.Location).Node)
	}
	test := within(low, high)
	if strings.HasSuffix(words, "SYMMETRIC") {
		test = sqltree.Fill("($1 OR $2)", test, within(high, low))
	}
	return truth(negatedIf(strings.HasPrefix(words, "NOT"), test))
}

func (a operatorTranslator) in(op string, e *pg.A_Expr, s *scope) typed {
	left := a.operands(e.Lexpr, s)
	items := each(e.Rexpr.GetList().Items, func(n *pg.Node) []typed { return a.operands(n, s) })
	a.citextUses.noteList(e.Location, left, items...)
	if list := slices.Concat(items...); len(left) == 1 && len(list) == len(items) {
		a.resolveItems(left[0], list, e.Location)
		items = each(list, func(x typed) []typed { return []typed{x} })
		if x, ok := a.inList(left[0], list, e.Location); ok {
			return truth(sqltree.Infix.With(when(op == "<>", "NOT ")+"IN", x.Node, sqltree.Group.Of(pgfunc.Nodes(list)...)))
		}
	}
	tests := each(items, func(item []typed) *sqltree.Node { return a.compare("=", left, item, e.Location).Node })
	return truth(negatedIf(op == "<>", sqltree.Group.Of(sqltree.Chain("OR", tests...))))
}

func isFixed(x typed) bool { return x.Constant != nil || x.Param != nil || x.Null }

// resolveItems gives the constants and parameters of a list the type that they have in common with x, where
// that differs from comparing each by itself.
func (a operatorTranslator) resolveItems(x typed, list []typed, at int32) {
	fixed := slices.DeleteFunc(slices.Clone(list), func(item typed) bool { return !isFixed(item) })
	known := slices.DeleteFunc(append([]typed{x}, fixed...), func(item typed) bool { return item.Type.OID == pgvalue.Unknown })
	if len(fixed) < 2 || len(known) < 2 {
		return
	}
	common, err := a.env.Unify("IN", known)
	if err != nil || common[0].Type.Definition().Category != 'N' {
		return
	}
	to := pgvalue.Builtin(common[0].Type.OID)
	for i, item := range list {
		if isFixed(item) && (item.Type.OID == pgvalue.Unknown || to.OID == pgvalue.Float4) {
			list[i] = a.coerce(item, to, pgfunc.Implicit, at)
		}
	}
}

// inList converts the items of list, and reports whether all are compared with the same form of x.
func (a operatorTranslator) inList(x typed, list []typed, at int32) (left typed, ok bool) {
	params := list[0].Param != nil
	for i, item := range list {
		l, r := a.comparands("=", x, item, at)
		// A numeric parameter needs all digits at the scale of x, so it fits no type of other items.
		if i > 0 && !l.Node.Equal(left.Node) || l.Type.OID == pgvalue.Numeric && params != (item.Param != nil) {
			return left, false
		}
		left, list[i] = l, r
	}
	return left, true
}

// compareWithRows returns a query that compares left with each row of q.
func (a operatorTranslator) compareWithRows(op string, left []typed, q *query, at int32) *query {
	q = a.wrap(q)
	test := a.compare(op, left, each(q.targets, func(t target) typed { return t.typed }), at)
	q.targets, q.order = []target{{typed: test, name: "test"}}, nil
	return q
}

func (a operatorTranslator) subLink(link *pg.SubLink, s *scope) typed {
	used := s.watchAll()
	q := branchGuard(a).guardedSubquery(link, s)
	correlated := len(used()) > 0
	switch link.SubLinkType {
	case pg.SubLinkType_EXISTS_SUBLINK:
		return truth(sqltree.Exists.Of(q.node()))
	case pg.SubLinkType_ANY_SUBLINK, pg.SubLinkType_ALL_SUBLINK:
		return a.quantified(link, branchGuard(a).guardedOperands(link.Testexpr, s), q, correlated)
	default:
	}
	if len(q.targets) != 1 {
		a.fail(link.Location, problem.SyntaxError, "subquery must return only one column")
	}
	if link.SubLinkType == pg.SubLinkType_ARRAY_SUBLINK {
		return typed{Node: sqltree.Group.Of(sqltree.ArrayQuery.Of(q.node())), Type: q.targets[0].Type.Array()}
	}
	return typed{Node: branchGuard(a).scalar(q, s), Type: q.targets[0].Type}
}

func (a operatorTranslator) quantified(link *pg.SubLink, left []typed, q *query, correlated bool) typed {
	op, word := "=", strings.TrimSuffix(link.SubLinkType.String(), "_SUBLINK")
	if len(link.OperName) > 0 {
		op = lastWord(link.OperName)
	}
	if len(left) != len(q.targets) {
		a.fail(link.Location, problem.SyntaxError, "subquery has %d columns instead of %d", len(q.targets), len(left))
	}
	if len(left) == 1 {
		a.citextUses.noteOperator(op, link.Location, left[0].Type, q.targets[0].Type)
	} else {
		a.citextUses.noteFields(link.Location, left, valuesOf(q.targets))
	}
	test := cmp.Or(when(op == "=" && word == "ANY", "IN"), op+" "+word)
	// DuckDB has IN for rows only with an independent subquery. Policies and incremental queries need that form.
	byRow := test != "IN" || correlated && !caller(a).mustInline()
	if !isComparison(op) || len(left) > 1 && byRow {
		return truth(sqltree.Infix.With("= "+word, sqltree.True, a.compareWithRows(op, left, q, link.Location).nested()))
	}
	converted := slices.Clone(left)
	q = a.convert(q, func(i int, x typed) typed {
		if x.Bare.Is(sqltree.String) { // in a select list, it would not adapt to the other operand
			x.Bare = nil
		}
		converted[i], x = a.comparands(op, left[i], x, link.Location)
		return x
	}, false)
	return truth(sqltree.Infix.With(test, tuple(pgfunc.Nodes(converted)), q.nested()))
}
