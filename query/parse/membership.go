package parse

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
)

// Condition is a condition over one row, which may ask whether values of the row are in other
// tables. Each question is the call MemberCall(i, values ...) in Node, where i is the index of its
// Membership. Node is nil if there is no condition.
type Condition struct {
	Node    expr.Node
	Members []Membership
	Uses    []Use  // of all of it
	Query   string // SELECT and the whole condition; the positions in Uses refer to it
}

// Use is a column that a Condition names.
type Use struct {
	Own    bool      // it is one of the row, else one of Table
	Table  TableName // that a query reads
	Column string    // empty: the table is read
	// The name is that of a column of the row, and Table has no such column. If it gets one, the name
	// means that.
	Free bool
	// FormerName is the position of a qualifier that is a former name of the row's table, or 0.
	FormerName int
}

// MemberCall is the name of the calls in a Condition that stand for a Membership. No function has
// this name.
const MemberCall = "\x00member"

// Membership asks whether Table has a row that fulfils Where and has the given values in Columns.
type Membership struct {
	Table   TableName
	Columns []expr.Node // expressions over a row of Table; there may be none
	Where   Condition   // over a row of Table
	// The answer is never NULL, as for EXISTS. Otherwise it is that of IN, and there is one column.
	Exists bool
	// The answer is the value of the one column in the one row that fulfils Where, or NULL.
	Scalar bool
}

// Columns finds out which columns a table has.
type Columns func(table TableName) (has func(column string) bool, err error)

// ParseCondition parses the condition of a row policy on a table. Columns of an inner query are
// those of its own table first, then those of the row. renamed says that the table may have had
// another name when the condition was written.
func ParseCondition(sql string, of TableName, renamed bool, columns Columns) (Condition, error) {
	const before = "SELECT "
	pieces, err := Split(before + sql)
	if err != nil {
		return Condition{}, shift(err, len(before))
	}
	if len(pieces) != 1 {
		return Condition{}, problem.New(problem.SyntaxError, "expected one expression")
	}
	has, err := columns(of)
	if err != nil {
		return Condition{}, err
	}
	p := pieces[0]
	var uses []Use
	s := &scope{name: of.Name, namespace: of.Namespace, has: has, columns: columns, uses: &uses, renamed: renamed}
	n, err := parseExpr(p, translator{scope: s})
	if err != nil {
		return Condition{}, shift(p.WithOriginalPosition(err), len(before))
	}
	return Condition{Node: n, Members: s.members, Uses: uses, Query: p.text}, s.checkPositive(n)
}

// scope is the table that a part of a Condition is about.
type scope struct {
	name, namespace string
	has             func(column string) bool
	outer           *scope // of the query around it, nil if there is none
	columns         Columns
	renamed         bool      // of the outermost scope: it may have had another name
	reads           TableName // of the outermost scope: none
	uses            *[]Use

	members []Membership
	plain   []int // of members: those that may only stand where NULL is like false
}

// outerColumn marks the names of columns that belong to the row outside of a query, until they are
// taken out of its condition.
const outerColumn = "\x00"

// column resolves the name of a column.
func (s *scope) column(t *translator, c *pg.ColumnRef) (expr.Node, error) {
	path := names(c.Fields)
	last := path[len(path)-1]
	if c.Fields[len(c.Fields)-1].GetAStar() != nil {
		return nil, t.unsupported(c.Location, "* is not an expression")
	}
	if n := len(path) - 2; n >= 0 {
		var err error
		if path[n], err = t.wholeName(path[n], t.pathIndex(c.Location, n)); err != nil {
			return nil, err
		}
	}
	for at := s; at != nil; at = at.outer {
		qualified := len(path) > 1 && path[len(path)-2] == at.name && (len(path) == 2 || path[0] == at.namespace)
		if !qualified && (len(path) > 1 || !at.has(last)) {
			continue
		}
		switch at {
		case s:
			*s.uses = append(*s.uses, Use{Own: s.outer == nil, Table: s.reads, Column: last})
			return expr.Column{Name: last}, nil
		case s.outer:
			*s.uses = append(*s.uses, Use{Own: at.outer == nil, Table: at.reads, Column: last})
			if len(path) == 1 {
				*s.uses = append(*s.uses, Use{Table: s.reads, Column: last, Free: true})
			}
			return expr.Column{Name: outerColumn + last}, nil
		}
		return nil, t.unsupported(c.Location, "a query within a query cannot refer to the row of the policy")
	}
	if len(path) == 1 {
		return expr.Column{Name: last}, nil // compiling tells that it does not exist
	}
	if row := s.outermost(); len(path) == 2 && row.renamed {
		// the table had this name when the policy was made
		*s.uses = append(*s.uses, Use{Own: true, Column: last, FormerName: t.at(c.Location)})
		if s.outer == nil {
			return expr.Column{Name: last}, nil
		}
		if s.outer == row {
			return expr.Column{Name: outerColumn + last}, nil
		}
	}
	return nil, problem.New(problem.UnknownTable, "table %q is not part of this condition", strings.Join(path[:len(path)-1], ".")).At(t.at(c.Location))
}

func (s *scope) outermost() *scope {
	for s.outer != nil {
		s = s.outer
	}
	return s
}

// membership translates x IN (SELECT ...), EXISTS (SELECT ...) and (SELECT ...).
func (s *scope) membership(t *translator, l *pg.SubLink) (expr.Node, error) {
	in, scalar := l.SubLinkType == pg.SubLinkType_ANY_SUBLINK, l.SubLinkType == pg.SubLinkType_EXPR_SUBLINK
	q := l.Subselect.GetSelectStmt()
	if err := checkSubquery(t, l, q, s.outermost().renamed); err != nil {
		return nil, err
	}
	if len(q.FromClause) == 0 {
		return t.node(q.TargetList[0].GetResTarget().GetVal())
	}
	inner, m, err := s.table(t, q.FromClause[0].GetRangeVar())
	if err != nil {
		return nil, err
	}
	m.Exists, m.Scalar = !in && !scalar, scalar
	it := &translator{Piece: t.Piece, scope: inner}
	var values []expr.Node
	if in {
		x, err := t.node(l.Testexpr)
		if err != nil {
			return nil, err
		}
		values = append(values, x)
	}
	if !m.Exists {
		column, err := it.node(q.TargetList[0].GetResTarget().GetVal())
		if err != nil {
			return nil, err
		}
		if refers, _ := sides(column); refers {
			return nil, t.unsupported(l.Location, "the subquery gives a column of the row, not of its own table")
		}
		m.Columns = append(m.Columns, column)
	}
	if values, err = m.filter(it, l, q, values); err != nil {
		return nil, err
	}
	if in && len(values) > 1 {
		m.Exists = true
		s.plain = append(s.plain, len(s.members))
	}
	index := expr.Literal{Value: expr.IntOf(expr.Integer, int64(len(s.members)))}
	s.members = append(s.members, m)
	return expr.Call{Name: MemberCall, Args: append([]expr.Node{index}, values...)}, nil
}

// checkSubquery refuses a subquery that has more than a Membership can express. A scalar one without
// FROM is just its expression. stored accepts what earlier releases did, so that tables stay readable.
func checkSubquery(t *translator, l *pg.SubLink, q *pg.SelectStmt, stored bool) error {
	exists, scalar := l.SubLinkType == pg.SubLinkType_EXISTS_SUBLINK, l.SubLinkType == pg.SubLinkType_EXPR_SUBLINK
	in := l.SubLinkType == pg.SubLinkType_ANY_SUBLINK && (len(l.OperName) == 0 || names(l.OperName)[0] == "=")
	if !in && !exists && !scalar || q == nil {
		return t.unsupported(l.Location, "this subquery is not supported in a policy").
			WithHint("write x IN (SELECT column FROM table WHERE ...), EXISTS (SELECT ...) or x = (SELECT ...)")
	}
	// DISTINCT without ON does not change the answer of IN or EXISTS.
	distinct := !scalar && len(q.DistinctClause) == 1 && q.DistinctClause[0].GetNode() == nil
	plain := plainSelect(q) || stored && len(q.DistinctClause) > 0 && q.HavingClause == nil || distinct && len(q.GroupClause) == 0 && q.HavingClause == nil && q.WithClause == nil
	oneTable := len(q.FromClause) == 1 && q.FromClause[0].GetRangeVar() != nil
	noTable := scalar && len(q.FromClause) == 0 && q.WhereClause == nil
	if !plain || !oneTable && !noTable || q.LimitCount != nil || q.LimitOffset != nil {
		return t.unsupported(l.Location, "a subquery of a policy reads from one table, without GROUP BY or LIMIT").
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

// filter translates the WHERE of a subquery, whose scope t has. It appends to values as split does.
func (m *Membership) filter(t *translator, l *pg.SubLink, q *pg.SelectStmt, values []expr.Node) ([]expr.Node, error) {
	where, err := t.optional(q.WhereClause)
	if err != nil {
		return nil, err
	}
	if err := t.scope.checkPositive(where); err != nil {
		return nil, call(t, l, err)
	}
	if refers, _ := sides(where); refers && m.Scalar {
		return nil, t.unsupported(l.Location, "a scalar subquery of a policy cannot refer to the row").
			WithHint("write EXISTS (SELECT 1 FROM t WHERE t.column = x AND ...)")
	}
	m.Where.Members = t.scope.members
	return m.split(t, l, where, values)
}

func call(t *translator, l *pg.SubLink, err error) error {
	if p := problem.As(err); p != nil && p.Position == 0 {
		return p.At(t.at(l.Location))
	}
	return err
}

// table begins the scope of a query's table.
func (s *scope) table(t *translator, r *pg.RangeVar) (*scope, Membership, error) {
	plain := translator{Piece: t.Piece}
	name, err := plain.tableName(r)
	if err != nil {
		return nil, Membership{}, err
	}
	qualifier, err := t.wholeQualifier(r)
	if err != nil {
		return nil, Membership{}, err
	}
	has, err := s.columns(name)
	if p := problem.As(err); p != nil {
		return nil, Membership{}, p.At(name.Position)
	}
	*s.uses = append(*s.uses, Use{Table: name})
	inner := &scope{name: qualifier, namespace: name.Namespace, has: has, outer: s, columns: s.columns, reads: name, uses: s.uses}
	return inner, Membership{Table: name}, err
}

// split divides the condition of a query into what is about its own table, and comparisons of its
// columns with values of the row outside, which it appends to values.
func (m *Membership) split(t *translator, l *pg.SubLink, where expr.Node, values []expr.Node) ([]expr.Node, error) {
	var own []expr.Node
	for _, n := range expr.Conjuncts(where) {
		if refers, _ := sides(n); !refers {
			own = append(own, n)
			continue
		}
		b, ok := n.(expr.Binary)
		if ok && b.Op == "=" {
			if refers, _ := sides(b.L); refers {
				b.L, b.R = b.R, b.L
			}
			left, _ := sides(b.L)
			_, inner := sides(b.R)
			if !left && !inner {
				m.Columns, values = append(m.Columns, b.L), append(values, outside(b.R))
				continue
			}
		}
		return nil, t.unsupported(l.Location, "a subquery of a policy may only compare its columns with those of the row by =").
			WithHint("write what is about the row alone outside of the subquery")
	}
	m.Where.Node = nil
	if len(own) > 0 {
		m.Where.Node = fold("AND", own)
	}
	return values, nil
}

// sides reports whether an expression refers to the row outside of its query, and whether it refers
// to that within.
func sides(n expr.Node) (outer, inner bool) {
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Column); ok {
			if strings.HasPrefix(c.Name, outerColumn) {
				outer = true
			} else {
				inner = true
			}
		}
		if c, ok := n.(expr.Call); ok && c.Name == MemberCall {
			inner = true // its index is that of the inner scope
		}
		return n
	})
	return outer, inner
}

// outside returns an expression over the row outside of a query as that row's own.
func outside(n expr.Node) expr.Node {
	return expr.Rewrite(n, func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Column); ok {
			return expr.Column{Name: strings.TrimPrefix(c.Name, outerColumn)}
		}
		return n
	})
}

// checkPositive refuses x IN (SELECT ... WHERE column = y) below anything but AND and OR: there its
// NULL would differ from false.
func (s *scope) checkPositive(n expr.Node) error {
	if len(s.plain) == 0 || n == nil {
		return nil
	}
	if b, ok := n.(expr.Binary); ok && (b.Op == "AND" || b.Op == "OR") {
		if err := s.checkPositive(b.L); err != nil {
			return err
		}
		return s.checkPositive(b.R)
	}
	if c, ok := n.(expr.Call); ok && c.Name == MemberCall {
		return nil
	}
	found := false
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Call); ok && c.Name == MemberCall {
			i := c.Args[0].(expr.Literal).Value.Int() //nolint:forcetypeassert // membership makes it
			found = found || slices.Contains(s.plain, int(i))
		}
		return n
	})
	if found {
		return problem.New(problem.Unsupported, "NOT IN with a subquery that refers to the row is not supported in a policy").WithHint("write NOT EXISTS (SELECT ...)")
	}
	return nil
}
