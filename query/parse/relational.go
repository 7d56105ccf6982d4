package parse

import (
	"cmp"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// Relational is a query with joins and subqueries, which package bind takes. Its
// names are not resolved; see ColumnPath.
type Relational struct {
	With  []Relation    // each has an Alias and a Query
	Union []*Relational // the operands of UNION; Distinct is set unless it is UNION ALL

	Recursive         bool // WITH RECURSIVE
	Intersect, Except bool // in place of UNION
	Values            [][]expr.Node
	// Respelled is set on the outermost query if DuckDB may show an alias differently.
	Respelled bool
	// Shortened is set if a table has lost its database, or a * its schema.
	Shortened bool
	// NamesWindows is set if it has a WINDOW clause. The terms have copies of the definitions.
	NamesWindows bool

	From                   *Relation
	Items                  []SelectItem // the Alias of table.* is the table
	Where, Having, Qualify expr.Node
	GroupBy                []expr.Node
	GroupingSets           [][]int // positions in GroupBy; only from ParseMaintained
	GroupByAll             bool
	Distinct               bool
	DistinctOn             []expr.Node
	OrderBy                []OrderItem
	Limit, Offset          LimitValue

	// Terms are the parts of expressions that package expr cannot represent; see TermOf.
	Terms []Term
}

// Relation is an item of FROM. It has one of Table, Query, Function and Left.
type Relation struct {
	Table    TableName
	Query    *Relational
	Function *expr.Call
	Alias    string
	Columns  []string // aliases of the first columns

	Left, Right *Relation
	Preserved   *Relation // Left or Right in an outer join, else nil
	Full, AsOf  bool
	On          expr.Node
	Using       []string
}

// marker stands for DuckDB's clauses in the text that PostgreSQL's grammar reads.
const marker = "\x01"

// ParseRelational parses a query. The message of an error names what is not supported.
func ParseRelational(sql string) (*Relational, error) { return parseRelational(sql, false) }

func parseRelational(sql string, maintained bool) (*Relational, error) {
	pieces, err := Split(sql)
	if err != nil || len(pieces) != 1 {
		return nil, lacks("this syntax")
	}
	p := pieces[0]
	p.changes = append(p.changes, markClauses(p.tokens)...)
	if maintained {
		p.changes = append(p.changes, markIgnoredNulls(p.tokens)...)
	}
	slices.SortStableFunc(p.changes, func(a, b change) int { return cmp.Compare(a.at, b.at) })
	stmt, err := parsePG(&p)
	if err != nil {
		cause := problem.As(err)
		return nil, problem.As(lacks("syntax beyond PostgreSQL's (" + cause.Message + ")")).About(cause.Subject)
	}
	t := &translator{Piece: p, maintained: maintained}
	r, err := t.relationalQuery(stmt.GetSelectStmt())
	if err == nil {
		r.Respelled = respelled(p.tokens, t.aliases)
	}
	return r, err
}

// markClauses returns the changes that express DuckDB's clauses in PostgreSQL's grammar.
func markClauses(ts tokens) (all []change) {
	const name = `"` + marker + `"`
	afterWindows := map[int]bool{} // the indexes of the tokens that follow a WINDOW clause
	for i, t := range ts {
		switch rest := ts[i+1:]; {
		case ts[:i+1].endWith("group", "by", "all"):
			all = append(all, change{t.Start, t.End, name, hiddenNothing})
		case i == 0 || ts[i-1].Is("as") || ts[i-1].IsSymbol("."):
		case t.Is("asof") && rest.peek().isAny("join inner left right full"):
			all = append(all, change{t.Start, t.End, "CROSS JOIN " + name, hiddenNothing})
		case t.Is("window"):
			afterWindows[i+1+len(rest.until("qualify", "select"))] = true
		case t.Is("qualify"):
			start, end := "WINDOW ", max(t.End, rest.until("order", "limit", "offset", "union").part().End)
			if afterWindows[i] {
				start = ", "
			}
			all = append(all, change{t.Start, t.End, start + name + " AS (PARTITION BY ", hiddenNothing}, change{end, end, ")", hiddenNothing})
		}
	}
	return all
}

func lacks(what string) error { return problem.New(problem.Unsupported, "it uses %s", what) }

// beyondRelational names the first clause of q that a Relational cannot have, or returns "".
func beyondRelational(q *pg.SelectStmt) string {
	switch {
	case q == nil || q.IntoClause != nil || len(q.LockingClause) > 0:
		return "this kind of statement"
	case q.LimitOption == pg.LimitOption_LIMIT_OPTION_WITH_TIES:
		return "WITH TIES"
	}
	return ""
}

func (t *translator) relationalQuery(q *pg.SelectStmt) (*Relational, error) {
	if what := beyondRelational(q); what != "" {
		return nil, lacks(what)
	}
	r := &Relational{Recursive: q.WithClause.GetRecursive()}
	defer func(outer *Relational, windows []*pg.Node) { t.relational, t.windows = outer, windows }(t.relational, t.windows)
	t.relational, t.windows = r, q.WindowClause
	for _, n := range q.WithClause.GetCtes() {
		cte := n.GetCommonTableExpr()
		inner, err := t.relationalQuery(cte.Ctequery.GetSelectStmt())
		if err != nil {
			return nil, err
		}
		r.With = append(r.With, Relation{Alias: cte.Ctename, Columns: names(cte.Aliascolnames), Query: inner})
	}
	var errs [6]error
	for _, row := range q.ValuesLists {
		values, err := t.nodes(row.GetList().GetItems())
		r.Values, r.Items, errs[2] = append(r.Values, values), []SelectItem{{Star: true}}, cmp.Or(errs[2], err)
	}
	if q.Op != pg.SetOperation_SETOP_NONE {
		r.Intersect, r.Except = q.Op == pg.SetOperation_SETOP_INTERSECT, q.Op == pg.SetOperation_SETOP_EXCEPT
		r.Union, r.Distinct, r.Items = make([]*Relational, 2), !q.All, []SelectItem{{Star: true}}
		r.Union[0], errs[0] = t.relationalQuery(q.Larg)
		r.Union[1], errs[1] = t.relationalQuery(q.Rarg)
	} else {
		errs[0], errs[1] = t.fromAndItems(r, q), t.relationalClauses(r, q)
	}
	r.OrderBy, errs[5] = t.orderItems(q.SortClause)
	r.Limit, errs[3] = bound(t.uncast(q.LimitCount), "LIMIT")
	r.Offset, errs[4] = bound(t.uncast(q.LimitOffset), "OFFSET")
	return r, cmp.Or(errs[:]...)
}

// uncast removes the casts to integer types from a LIMIT or OFFSET.
func (t *translator) uncast(n *pg.Node) *pg.Node {
	if c := n.GetTypeCast(); c != nil {
		if to, err := t.typeName(c.TypeName); err == nil && to.Kind.IsInteger() {
			return t.uncast(c.Arg)
		}
	}
	return n
}

func (t *translator) fromAndItems(r *Relational, q *pg.SelectStmt) error {
	for _, n := range q.FromClause {
		next, err := t.relation(n)
		if err != nil {
			return err
		}
		if r.From != nil {
			next = &Relation{Left: r.From, Right: next}
		}
		r.From = next
	}
	for _, n := range q.TargetList {
		target := n.GetResTarget()
		if fields := target.Val.GetColumnRef().GetFields(); len(fields) > 0 && fields[len(fields)-1].GetAStar() != nil {
			r.Shortened = r.Shortened || len(fields) > 2
			r.Items = append(r.Items, SelectItem{Star: true, Alias: names(fields)[max(0, len(fields)-2)]})
			continue
		}
		x, err := t.node(target.Val)
		if err != nil {
			return err
		}
		r.Items = append(r.Items, SelectItem{Expr: x, Alias: target.Name})
		t.aliases = append(t.aliases, SelectItem{Alias: target.Name})
	}
	return nil
}

func (t *translator) relationalClauses(r *Relational, q *pg.SelectStmt) error {
	var errs [5]error
	r.Where, errs[0] = t.optional(q.WhereClause)
	r.Having, errs[1] = t.optional(q.HavingClause)
	if r.GroupByAll = len(q.GroupClause) == 1 && slices.Equal(names(q.GroupClause[0].GetColumnRef().GetFields()), []string{marker}); !r.GroupByAll {
		errs[2] = t.groupBy(r, q.GroupClause)
	}
	if r.Distinct = len(q.DistinctClause) == 1 && q.DistinctClause[0].GetNode() == nil; !r.Distinct {
		r.DistinctOn, errs[3] = t.nodes(q.DistinctClause)
	}
	for _, w := range q.WindowClause {
		if w.GetWindowDef().Name != marker {
			r.NamesWindows = true
			continue
		}
		for _, condition := range w.GetWindowDef().PartitionClause {
			r.Qualify, errs[4] = t.node(condition)
		}
	}
	return cmp.Or(errs[:]...)
}

func (t *translator) relation(n *pg.Node) (_ *Relation, err error) {
	var r Relation
	var alias *pg.Alias
	switch from := n.GetNode().(type) {
	case *pg.Node_JoinExpr:
		return t.joinRelation(from.JoinExpr)
	case *pg.Node_RangeVar:
		v := from.RangeVar
		alias, r.Table.Namespace = v.Alias, v.Schemaname
		r.Table.Name, err = t.tableIn(v.Schemaname, v.Relname, t.relationIndex(v))
		r.Alias = v.Relname
		t.relational.Shortened = t.relational.Shortened || v.Catalogname != ""
	case *pg.Node_RangeSubselect:
		alias = from.RangeSubselect.Alias
		r.Query, err = t.relationalQuery(from.RangeSubselect.Subquery.GetSelectStmt())
	case *pg.Node_RangeFunction:
		f := from.RangeFunction
		call := f.Functions[0].GetList().GetItems()[0].GetFuncCall()
		if f.Ordinality || len(f.Functions) > 1 || call == nil {
			return nil, lacks("WITH ORDINALITY or ROWS FROM")
		}
		path := names(call.Funcname)
		alias, r.Function = f.Alias, &expr.Call{Name: path[len(path)-1]}
		r.Function.Args, err = t.nodes(call.Args)
	default:
		return nil, lacks("this kind of FROM item")
	}
	r.Alias, r.Columns = cmp.Or(alias.GetAliasname(), r.Alias), names(alias.GetColnames())
	if slices.Contains([]string{"semi", "anti", "positional"}, alias.GetAliasname()) {
		return nil, lacks("a SEMI, ANTI or POSITIONAL join") // PostgreSQL reads these words as aliases
	}
	return &r, err
}

func (t *translator) joinRelation(j *pg.JoinExpr) (*Relation, error) {
	switch {
	case j.IsNatural:
		return nil, lacks("a NATURAL JOIN")
	case j.Alias != nil:
		return nil, lacks("an alias for a join")
	}
	r := &Relation{Using: names(j.UsingClause), Full: j.Jointype == pg.JoinType_JOIN_FULL}
	left := j.Larg
	if inner := left.GetJoinExpr(); inner.GetRarg().GetRangeVar().GetRelname() == marker {
		left, r.AsOf = inner.Larg, true
	}
	var errs [3]error
	r.Left, errs[0] = t.relation(left)
	r.Right, errs[1] = t.relation(j.Rarg)
	r.On, errs[2] = t.optional(j.Quals)
	switch j.Jointype {
	case pg.JoinType_JOIN_LEFT:
		r.Preserved = r.Left
	case pg.JoinType_JOIN_RIGHT:
		r.Preserved = r.Right
	default:
	}
	return r, cmp.Or(errs[:]...)
}
