package parse

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
)

// clauseOfDuckDB names a clause of a query that a SELECT may have but PostgreSQL's grammar lacks.
// It returns "" if it finds none. It only looks at words, so it is for queries that the grammar has
// refused.
func (ts tokens) clauseOfDuckDB() string {
	if ts.peek().Is("from") {
		return "FROM before SELECT"
	}
	clauses := []string{
		"qualify", "group by all", "order by all", "* exclude", "* replace", "* rename", "using sample", "as of",
		"asof join", "semi join", "anti join", "positional join", "pivot", "unpivot",
	}
	for at := range ts {
		for _, clause := range clauses {
			if (mistake{tokens: ts, at: at}).is("^ " + clause) {
				return strings.ToUpper(clause)
			}
		}
	}
	return ""
}

// checkLiveAggregates returns an error if a query calls a window function, or an aggregate that
// live queries do not have.
func (p Piece) checkLiveAggregates() error {
	for at, t := range p.tokens {
		m := mistake{tokens: p.tokens, at: at}
		if m.is(") ^ over (") {
			return beyondResult("it has a window function")
		}
		if t.Kind != TokenWord || !m.token(1).IsSymbol("(") || m.token(-1).Is("fetch") {
			continue
		}
		if name := t.Name(); builtin.FunctionKindOf(name) == funckind.Aggregate && !slices.Contains(aggregateNames(), name) {
			lack := &funckind.SelectOnly{What: "function " + name, Name: name, Kind: funckind.Aggregate}
			refused := problem.New(problem.Unsupported, "%s", lack.Error()).At(CharPosition(p.text, t.Start))
			return expr.InLiveQuery.Explain(refused.Because(lack))
		}
	}
	return nil
}
