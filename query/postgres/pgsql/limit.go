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
	if st.LimitOption == pg.LimitOption_LIMIT_OPTION_WITH_TIES {
		a.unsupported(location(st.LimitCount), "WITH TIES")
	}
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
