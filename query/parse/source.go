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

func takeIndexSources(s *pg.IndexStmt) []*expr.Source {
	all := []*expr.Source{takeSource(s.WhereClause)}
	for _, n := range s.IndexParams {
		all = append(all, takeSource(n.GetIndexElem().Expr))
	}
	return slices.DeleteFunc(all, func(s *expr.Source) bool { return s == nil })
}
