package parse

import (
	"encoding/json"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/expr"
)

// SourceFunction can enclose a translated default, check or expression of an index. Its second
// argument is an expr.Source in JSON.
const SourceFunction = "pg_source"

// WholeRow stands among the functions of a source that refers to a whole row, because its translation has the
// names of all columns. Among the columns of an expr.Source, it stands for the row of the table.
const WholeRow = "{row}"

// ReturningOrder can name a column in the FROM of a translated UPDATE, or in the USING of a DELETE. The
// rows are then changed and returned in its order.
const ReturningOrder = "_returning_order"

// takeSource removes a call of SourceFunction from the root of n. It returns nil if there is none.
func takeSource(n *pg.Node) *expr.Source {
	f, s := n.GetFuncCall(), new(expr.Source)
	if len(f.GetArgs()) != 2 || !slices.Equal(names(f.Funcname), []string{SourceFunction}) ||
		json.Unmarshal([]byte(f.Args[1].GetAConst().GetSval().GetSval()), s) != nil {
		return nil
	}
	n.Node = f.Args[0].Node
	return s
}

func takeIndexSources(s *pg.IndexStmt) (all []*expr.Source, written []string) {
	all = []*expr.Source{takeSource(s.WhereClause)}
	for _, n := range s.IndexParams {
		all = append(all, takeSource(n.GetIndexElem().Expr))
		written = append(written, writtenName(all[len(all)-1]))
	}
	return slices.DeleteFunc(all, func(s *expr.Source) bool { return s == nil }), written
}

// writtenName returns the name that PostgreSQL gives a part of an index, if that calls users' functions.
func writtenName(s *expr.Source) string {
	if !s.HasFunctions() {
		return ""
	}
	t := TokenAt(s.SQL, 0) // an operator has parentheses
	if dot := TokenAt(s.SQL, t.End); dot.IsSymbol(".") {
		t = TokenAt(s.SQL, dot.End)
	}
	if t.Name() == "" || !TokenAt(s.SQL, t.End).IsSymbol("(") {
		return "expr"
	}
	return t.Name()
}

// QueryFunction stands in USING for a query in PostgreSQL's dialect, which is run for each row. Its arguments
// are the text of the query, and the columns that are its parameters.
const QueryFunction = "kalam_query"
