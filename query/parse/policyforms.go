package parse

import (
	"cmp"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// AmongCall takes x and item, and stands for x IN (SELECT item) in a policy. item may call unnest.
const AmongCall = "\x00among"

// maxForms bounds the rewritten subqueries of a condition, because a rewrite can copy nested ones.
const maxForms = 100

// policyForms rewrites subqueries of a policy to those that policySubquery accepts. Its methods return nil
// for an expression of another form.
type policyForms struct {
	t   *translator
	err error // the first one
}

// rewritePolicyForm translates n if it has one of the forms of policyForms, and otherwise returns nil.
func rewritePolicyForm(t *translator, n *pg.Node) (x expr.Node, _ error) {
	if t.policy.forms > maxForms {
		return nil, problem.New(problem.Unsupported, "the policy has too many subqueries")
	}
	f := &policyForms{t: t}
	if e := n.GetAExpr(); e.GetKind() == pg.A_Expr_Kind_AEXPR_OP_ANY && slices.Equal(names(e.Name), []string{"="}) {
		x = f.anyOf(e.Lexpr, e.Rexpr)
	} else if q := countQuery(n, ">"); q != nil {
		x = f.selecting(nil, q, nil)
	} else if q := countQuery(n, "="); q != nil {
		x = expr.Unary{Op: "NOT", X: f.selecting(nil, q, nil)}
	} else if l := n.GetSubLink(); isIn(l) || l.GetSubLinkType() == pg.SubLinkType_EXISTS_SUBLINK {
		x = f.test(l.Testexpr, l.Subselect.GetSelectStmt())
	}
	if x != nil {
		t.policy.Recent = true
		t.policy.forms++
	}
	return x, f.err
}

func (f *policyForms) node(n *pg.Node) expr.Node {
	x, err := f.t.node(n)
	f.err = cmp.Or(f.err, err)
	return x
}

// in translates x IN (q), or EXISTS (q) if x is nil.
func (f *policyForms) in(x *pg.Node, q *pg.SelectStmt) expr.Node {
	l := &pg.SubLink{SubLinkType: pg.SubLinkType_ANY_SUBLINK, Testexpr: x, Subselect: &pg.Node{Node: &pg.Node_SelectStmt{SelectStmt: q}}, Location: int32(len(policyPrefix))}
	if x == nil {
		l.SubLinkType = pg.SubLinkType_EXISTS_SUBLINK
	}
	if f.err != nil {
		return nil
	}
	return f.node(&pg.Node{Node: &pg.Node_SubLink{SubLink: l}})
}

// selecting is like in for the rows that q aggregates. item is nil if x is.
func (f *policyForms) selecting(x *pg.Node, q *pg.SelectStmt, item *pg.Node) expr.Node {
	rows := &pg.SelectStmt{Op: pg.SetOperation_SETOP_NONE, FromClause: q.FromClause, WhereClause: q.WhereClause}
	if item != nil {
		rows.TargetList = []*pg.Node{pg.MakeResTargetNodeWithVal(item, -1)}
	}
	return f.in(x, rows)
}

// test is like in for a UNION, and for a query without a table.
func (f *policyForms) test(x *pg.Node, q *pg.SelectStmt) expr.Node {
	if q.GetOp() == pg.SetOperation_SETOP_UNION && q.WithClause == nil && q.LimitCount == nil && q.LimitOffset == nil {
		return expr.Binary{Op: "OR", L: f.in(x, q.Larg), R: f.in(x, q.Rarg)}
	}
	if x == nil || onlyItem(q) == nil || q.WhereClause != nil || len(q.FromClause) > 1 {
		return nil
	}
	if len(q.FromClause) == 0 {
		return expr.Call{Name: AmongCall, Args: []expr.Node{f.node(x), f.node(onlyItem(q))}}
	}
	from := q.FromClause[0].GetRangeSubselect() // the translation of a function in FROM
	inner := from.GetSubquery().GetSelectStmt()
	if onlyItem(inner) == nil || len(inner.FromClause) > 0 || inner.WhereClause != nil {
		return nil
	}
	column := []string{from.Alias.GetAliasname(), inner.TargetList[0].GetResTarget().GetName()}
	uses := 0
	item := expr.Rewrite(f.node(onlyItem(q)), func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Column); ok {
			if path, _ := PolicyName(c); uses == 0 && slices.Equal(path, column) {
				n = f.node(onlyItem(inner))
				uses++
			}
		}
		return n
	})
	if uses == 0 {
		return nil
	}
	return expr.Call{Name: AmongCall, Args: []expr.Node{f.node(x), item}}
}

// anyOf translates x = ANY (list) if ARRAY or array_agg makes the list of a subquery.
func (f *policyForms) anyOf(x, list *pg.Node) expr.Node {
	if args := list.GetCoalesceExpr().GetArgs(); len(args) == 2 { // the translation from PostgreSQL's dialect
		if other := args[1].GetAArrayExpr().GetElements(); len(other) == 1 && other[0].GetAConst().GetIsnull() {
			list = args[0]
		}
	}
	list, outside := orEmpty(list)
	if l := list.GetSubLink(); l.GetSubLinkType() == pg.SubLinkType_ARRAY_SUBLINK {
		return f.in(x, l.Subselect.GetSelectStmt())
	}
	q := scalarQuery(list)
	item, inside := orEmpty(onlyItem(q))
	args := aggregateCall(item, "array_agg").GetArgs()
	if len(args) != 1 {
		return nil
	}
	found := f.selecting(x, q, args[0])
	if inside || outside {
		return found
	}
	null := expr.Cast{X: expr.Literal{}, Type: datum.Type{Kind: datum.Bool}} // as is the aggregate of no rows
	return expr.Binary{Op: "OR", L: found, R: expr.Binary{Op: "AND", L: null, R: expr.Unary{Op: "NOT", X: f.selecting(nil, q, nil)}}}
}

// orEmpty removes a call of coalesce with an empty list from n.
func orEmpty(n *pg.Node) (_ *pg.Node, removed bool) {
	if args := n.GetCoalesceExpr().GetArgs(); len(args) == 2 {
		list := cmp.Or(args[1].GetTypeCast().GetArg(), args[1])
		if array := list.GetAArrayExpr(); array != nil && len(array.Elements) == 0 || list.GetAConst().GetSval().GetSval() == "[]" {
			return args[0], true
		}
	}
	return n, false
}

func isIn(l *pg.SubLink) bool {
	return l.GetSubLinkType() == pg.SubLinkType_ANY_SUBLINK && (len(l.OperName) == 0 || names(l.OperName)[0] == "=")
}

func scalarQuery(n *pg.Node) *pg.SelectStmt {
	if l := n.GetSubLink(); l.GetSubLinkType() == pg.SubLinkType_EXPR_SUBLINK {
		return l.Subselect.GetSelectStmt()
	}
	return nil
}

// onlyItem returns the item of SELECT item [FROM ...] [WHERE ...], or nil. q may be nil.
func onlyItem(q *pg.SelectStmt) *pg.Node {
	if len(q.GetTargetList()) != 1 || !plainSelect(q) || q.LimitCount != nil || q.LimitOffset != nil {
		return nil
	}
	return q.TargetList[0].GetResTarget().GetVal()
}

// countQuery returns the subquery whose count(*) n compares with 0 by op, or nil.
func countQuery(n *pg.Node, op string) *pg.SelectStmt {
	if q := scalarQuery(comparedWithZero(n, op)); isCount(onlyItem(q)) {
		return q
	}
	if q := scalarQuery(n); isCount(comparedWithZero(onlyItem(q), op)) {
		return q
	}
	return nil
}

// comparedWithZero returns x if n is x op 0.
func comparedWithZero(n *pg.Node, op string) *pg.Node {
	e := n.GetAExpr()
	if zero := e.GetRexpr().GetAConst().GetIval(); zero != nil && zero.Ival == 0 && e.Kind == pg.A_Expr_Kind_AEXPR_OP && slices.Equal(names(e.Name), []string{op}) {
		return e.Lexpr
	}
	return nil
}

func isCount(n *pg.Node) bool { return aggregateCall(n, "count").GetAggStar() }

// aggregateCall returns n if it applies an aggregate to all rows.
func aggregateCall(n *pg.Node, name string) *pg.FuncCall {
	if f := n.GetFuncCall(); f != nil && slices.Equal(names(f.Funcname), []string{name}) && f.AggFilter == nil && f.Over == nil {
		return f
	}
	return nil
}
