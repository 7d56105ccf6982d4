package parse

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// PolicyQuery is the condition of a row policy as SELECT true FROM table WHERE condition. Its
// subqueries have tables, at most one item and WHERE. PolicyName decodes its columns.
type PolicyQuery struct {
	Relational
	Recent bool // a subquery has a form that requires feature.Routines
	forms  int  // see maxForms
	piece  Piece
	stored bool
}

// FirstRowCall encloses the item of a scalar subquery with LIMIT 1. Three more arguments follow for each
// item of ORDER BY: its expression, and the constants OrderItem.Desc and OrderItem.NullsFirst.
const FirstRowCall = "\x00first"

const policyPrefix = "SELECT "

// ParsePolicy parses a condition on a table. stored also accepts what only earlier releases did.
func ParsePolicy(sql string, table TableName, stored bool) (*PolicyQuery, error) {
	pieces, err := Split(policyPrefix + sql)
	if err != nil {
		return nil, shift(err, len(policyPrefix))
	}
	if len(pieces) != 1 {
		return nil, problem.New(problem.SyntaxError, "expected one expression")
	}
	q := &PolicyQuery{piece: pieces[0], stored: stored}
	q.From, q.Items = &Relation{Table: table, Alias: table.Name}, []SelectItem{{Expr: expr.Literal{Value: datum.BoolOf(true)}}}
	q.Where, err = parseExpr(q.piece, translator{relational: &q.Relational, policy: q})
	return q, q.Locate(err)
}

// Locate converts the position of an error from one in q to one in the condition as it was written.
func (q *PolicyQuery) Locate(err error) error {
	return shift(q.piece.WithOriginalPosition(err), len(policyPrefix))
}

// Replace returns the condition with other texts for the identifiers at some positions of q.
func (q *PolicyQuery) Replace(texts map[int]string) string {
	text := q.piece.text
	for _, position := range slices.Backward(slices.Sorted(maps.Keys(texts))) {
		old := TokenAt(text, len(string([]rune(text)[:position-1])))
		text = text[:old.Start] + texts[position] + text[old.End:]
	}
	return text[len(policyPrefix):]
}

// PolicyName returns the parts and the position of a column's name in a PolicyQuery.
func PolicyName(c expr.Column) (path []string, position int) {
	path = ColumnPath(c)
	position, _ = strconv.Atoi(path[0])
	return path[1:], position
}

func (t *translator) policyColumn(c *pg.ColumnRef) (_ expr.Node, err error) {
	if c.Fields[len(c.Fields)-1].GetAStar() != nil {
		return nil, t.unsupported(c.Location, "* is not an expression")
	}
	path := names(c.Fields)
	if n := len(path) - 2; n >= 0 {
		path[n], err = t.wholeName(path[n], t.pathIndex(c.Location, n))
	}
	return expr.Column{Name: strconv.Itoa(t.at(c.Location)) + "\x00" + strings.Join(path, "\x00")}, err
}

// policySubquery translates a subquery without the clauses that have no effect in a policy.
func (t *translator) policySubquery(l *pg.SubLink) (expr.Node, error) {
	q := l.Subselect.GetSelectStmt()
	if err := t.checkSubquery(l, q, t.policy.stored); err != nil {
		return nil, err
	}
	t.policy.Recent = t.policy.Recent || q.LimitCount != nil
	if len(q.FromClause) == 0 {
		return t.node(q.TargetList[0].GetResTarget().GetVal())
	}
	r := &Relational{}
	term, inner := Term{Kind: ExistsTerm, Query: r}, translator{Piece: t.Piece, relational: r, policy: t.policy}
	var errs [4]error
	errs[0] = addPolicyTables(&inner, q.FromClause...)
	if l.SubLinkType != pg.SubLinkType_EXISTS_SUBLINK {
		term.Kind, r.Items = ScalarTerm, make([]SelectItem, 1)
		r.Items[0].Expr, errs[2] = inner.node(q.TargetList[0].GetResTarget().GetVal())
		if q.LimitCount != nil && errs[2] == nil {
			r.Items[0].Expr, errs[2] = firstRowCall(&inner, q, r.Items[0].Expr)
		}
	}
	if l.Testexpr != nil {
		term.Kind = InTerm
		term.Args, errs[1] = t.nodes([]*pg.Node{l.Testexpr})
	}
	errs[3] = addPolicyCondition(&inner, q.WhereClause)
	return t.relational.addTerm(term), cmp.Or(errs[:]...)
}

// firstRowCall returns the FirstRowCall of q, whose only item is item.
func firstRowCall(t *translator, q *pg.SelectStmt, item expr.Node) (expr.Node, error) {
	order, err := t.orderItems(q.SortClause)
	if err != nil {
		return item, err
	}
	target := q.TargetList[0].GetResTarget()
	output := names(target.GetVal().GetColumnRef().GetFields())
	if target.GetName() != "" {
		output = []string{target.GetName()}
	}
	args := []expr.Node{item}
	for i, by := range order {
		written := q.SortClause[i].GetSortBy().GetNode()
		name, number := names(written.GetColumnRef().GetFields()), written.GetAConst()
		switch {
		case number.GetIval().GetIval() == 1, len(name) == 1 && len(output) > 0 && strings.EqualFold(name[0], output[len(output)-1]):
			by.Expr = item
		case number != nil:
			return item, t.unsupported(number.Location, "ORDER BY has a constant that is not the position of a column")
		}
		args = append(args, by.Expr, expr.Literal{Value: datum.BoolOf(by.Desc)}, expr.Literal{Value: datum.BoolOf(by.NullsFirst)})
	}
	return expr.Call{Name: FirstRowCall, Args: args}, nil
}

// addPolicyTables adds items of FROM to the subquery of t. The conditions of joins become a part of WHERE.
func addPolicyTables(t *translator, items ...*pg.Node) error {
	for _, item := range items {
		if j := item.GetJoinExpr(); j != nil {
			if err := cmp.Or(addPolicyTables(t, j.Larg, j.Rarg), addPolicyCondition(t, j.Quals)); err != nil {
				return err
			}
			continue
		}
		name, err := t.tableName(item.GetRangeVar())
		alias, invalid := t.wholeQualifier(item.GetRangeVar())
		if err := cmp.Or(err, invalid); err != nil {
			return err
		}
		from := &Relation{Table: name, Alias: alias}
		if t.relational.From != nil {
			from, t.policy.Recent = &Relation{Left: t.relational.From, Right: from}, true
		}
		t.relational.From = from
	}
	return nil
}

// addPolicyCondition adds an optional condition to the WHERE clause of the subquery of t.
func addPolicyCondition(t *translator, n *pg.Node) error {
	x, err := t.optional(n)
	if r := t.relational; r.Where == nil {
		r.Where = x
	} else if x != nil {
		r.Where = expr.Binary{Op: "AND", L: r.Where, R: x}
	}
	return err
}

// areInnerJoins reports whether items of FROM consist of tables, cross joins and inner joins with ON.
func areInnerJoins(items ...*pg.Node) bool {
	return !slices.ContainsFunc(items, func(n *pg.Node) bool {
		if j := n.GetJoinExpr(); j != nil {
			return j.Jointype != pg.JoinType_JOIN_INNER || j.IsNatural || len(j.UsingClause) > 0 || j.Alias != nil || !areInnerJoins(j.Larg, j.Rarg) ||
				slices.Contains([]string{"anti", "semi", "asof"}, j.Larg.GetRangeVar().GetAlias().GetAliasname()) // kinds of joins in DuckDB
		}
		return n.GetRangeVar() == nil
	})
}

// checkSubquery refuses a subquery that has more than a policy supports. A scalar one without
// FROM is just its expression. stored accepts what earlier releases did, so that tables stay readable.
func (t *translator) checkSubquery(l *pg.SubLink, q *pg.SelectStmt, stored bool) error {
	exists, scalar := l.SubLinkType == pg.SubLinkType_EXISTS_SUBLINK, l.SubLinkType == pg.SubLinkType_EXPR_SUBLINK
	if !isIn(l) && !exists && !scalar || q == nil {
		return t.unsupported(l.Location, "this subquery is not supported in a policy").
			WithHint("write x IN (SELECT column FROM table WHERE ...), EXISTS (SELECT ...) or x = (SELECT ...)")
	}
	// DISTINCT without ON does not change the answer of IN or EXISTS.
	distinct := !scalar && len(q.DistinctClause) == 1 && q.DistinctClause[0].GetNode() == nil
	plain := plainSelect(q) || stored && len(q.DistinctClause) > 0 && q.HavingClause == nil || distinct && len(q.GroupClause) == 0 && q.HavingClause == nil && q.WithClause == nil
	tables := len(q.FromClause) > 0 && areInnerJoins(q.FromClause...)
	noTable := scalar && len(q.FromClause) == 0 && q.WhereClause == nil
	limit := q.LimitCount.GetAConst().GetIval().GetIval()
	limited := q.LimitCount != nil && (!exists || limit < 1) && (!scalar || limit != 1)
	if !plain || !tables && !noTable || limited || q.LimitOffset != nil {
		return t.unsupported(l.Location, "a subquery of a policy reads tables and their inner joins with ON, without GROUP BY or LIMIT").
			WithHint("put one within the other: x IN (SELECT a FROM t WHERE b IN (SELECT ...))")
	}
	if !exists && len(q.TargetList) != 1 {
		return t.unsupported(l.Location, "this subquery must give one column")
	}
	// An aggregate would give a row even if there is none.
	if exists && !stored && slices.ContainsFunc(q.TargetList, func(n *pg.Node) bool {
		v := n.GetResTarget().GetVal()
		return v.GetAConst() == nil && v.GetColumnRef() == nil
	}) {
		return t.unsupported(l.Location, "the subquery of EXISTS may only select columns and constants").WithHint("write EXISTS (SELECT 1 FROM ...)")
	}
	return nil
}

// Definer tells how an inlined SECURITY DEFINER function reads a table in a policy.
type Definer struct {
	Role       string // whose privileges apply; empty for the caller
	CallerRows bool   // of a user table, it reads only the rows of the caller
}

// These are parts of the aliases that policies store.
const (
	definerPrefix    = "pg_as:"
	callerRowsSuffix = "+caller"
)

// Alias returns an alias that makes a policy read a table as d. name makes it unique.
func (d Definer) Alias(name string) string {
	if d.CallerRows {
		name += callerRowsSuffix
	}
	return definerPrefix + name + ":" + d.Role
}

// DefinerOf is the inverse of Definer.Alias. It returns the zero value for any other alias.
func DefinerOf(alias string) Definer {
	rest, ok := strings.CutPrefix(alias, definerPrefix)
	if !ok {
		return Definer{}
	}
	name, role, _ := strings.Cut(rest, ":")
	return Definer{Role: role, CallerRows: strings.HasSuffix(name, callerRowsSuffix)}
}
