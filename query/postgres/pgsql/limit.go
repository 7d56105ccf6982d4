package pgsql

import (
	"cmp"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

func (a orderTranslator) limit(st *pg.SelectStmt, s *scope) tail {
	count := func(word, state string, n *pg.Node) *sqltree.Node {
		if c := n.GetAConst(); n == nil || c.GetIsnull() {
			return nil
		} else if i := c.GetIval(); i.GetIval() < 0 {
			a.invalid(-1, state, "%s must not be negative", word)
		} else if i != nil {
			return sqltree.Int(i.Ival)
		}
		x := a.coerce(a.expr(n, s.within(from{})), pgvalue.Builtin(pgvalue.Int8), pgfunc.Assignment, location(n))
		if p := cmp.Or(n.GetTypeCast().GetArg(), n).GetParamRef(); p != nil && a.Value != nil && s.seesOuterColumns() {
			return a.constantCount(p, state) // DuckDB needs that in a correlated subquery
		} else if p != nil {
			a.out.counts = append(a.out.counts, countParam{int(p.Number), word, state})
		}
		return cmp.Or(x.Bare, x.Node)
	}
	return tail{limit: count("LIMIT", "2201W", st.LimitCount), offset: count("OFFSET", "2201X", st.LimitOffset)}
}

func hasTies(st *pg.SelectStmt) bool { return st.LimitOption == pg.LimitOption_LIMIT_OPTION_WITH_TIES }

// withTies replaces the limit of q with a condition on the rank of its rows.
func (a orderTranslator) withTies(st *pg.SelectStmt, q *query) *query {
	count, offset := q.tail.limit, q.tail.offset
	if count == nil {
		a.invalid(-1, "2201W", "row count cannot be null in FETCH FIRST ... WITH TIES clause")
	}
	if q.tail.locking != nil {
		a.unsupported(-1, "WITH TIES with a locking clause")
	}
	if pgfunc.IsVolatile(typed{Node: sqltree.List.Of(count, offset)}) {
		a.unsupported(-1, "WITH TIES with a volatile count or offset")
	}
	ranked := a.withKeyColumns(q)
	keys := each(ranked.order[:len(st.SortClause)], func(by pgfunc.Sort) *sqltree.Node { return by.Apply(pgfunc.Ordered(by.Expr).Node) })
	rank, err := a.env.Call(pgfunc.Call{Name: "rank", Over: sqltree.Window.With("", sqltree.OrderBy.Of(keys...))})
	a.check(-1, err)
	ranked.targets, ranked.with, ranked.tail = append(ranked.targets, target{typed: rank.Expr, name: "rank"}), nil, tail{}
	outer := a.wrap(ranked)
	const within = "coalesce($1 - coalesce(CAST($3 AS BIGINT), 0) <= CAST($2 AS BIGINT), true)"
	outer.where = sqltree.Fill(within, outer.targets[len(outer.targets)-1].Node, count, cmp.Or(offset, sqltree.Null))
	outer.with, outer.tail = q.with, q.tail
	if st.LimitCount.GetAConst().GetIval().GetIval() > 0 {
		outer.tail.limit = nil
	} else { // a count of 0 has no ties, and a negative one must fail
		outer.tail.limit = sqltree.Fill("(CASE WHEN CAST($1 AS BIGINT) <= 0 THEN CAST($1 AS BIGINT) END)", count)
	}
	return outer.withColumnsOf(q)
}

// constantCount returns the value of a parameter of LIMIT or OFFSET, or nil for NULL.
func (a orderTranslator) constantCount(p *pg.ParamRef, state string) *sqltree.Node {
	v, err := datum.Convert(a.Value(int(p.Number)), datum.Type{Kind: datum.BigInt})
	if a.check(p.Location, err); v.IsNull() {
		return nil
	}
	if v.Int() < 0 {
		a.invalid(p.Location, state, "a row count must not be negative")
	}
	return sqltree.Int(v.Int())
}

// countParam is a parameter of LIMIT or OFFSET, with the SQLSTATE of a negative value.
type countParam struct {
	number      int
	word, state string
}

// ExplainCounts replaces the engine's error for a negative parameter of LIMIT or OFFSET with
// PostgreSQL's. A check in advance would also refuse a subquery that never runs.
func (s *Statement) ExplainCounts(err error, params []datum.Value) error {
	if !problem.Is(err, problem.InvalidValue) && !problem.Is(err, problem.OutOfRange) {
		return err
	}
	for _, c := range slices.Backward(s.counts) { // PostgreSQL checks OFFSET first
		if c.number > len(params) {
			continue
		}
		v, invalid := datum.Convert(params[c.number-1], datum.Type{Kind: datum.BigInt})
		if invalid == nil && !v.IsNull() && v.Int() < 0 {
			return problem.New(problem.As(err).Code, "%s must not be negative", c.word).WithState(c.state)
		}
	}
	return err
}
