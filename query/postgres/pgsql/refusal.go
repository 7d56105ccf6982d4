package pgsql

import (
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// origin is an expression of a materialized view, and its translation.
type origin struct {
	written    *pg.Node
	translated *sqltree.Node
}

func (a *analyzer) noteOrigin(written *pg.Node, translated *sqltree.Node) {
	if a.materializes {
		a.out.origins = append(a.out.origins, origin{written, translated})
	}
}

const notIncremental = "the query cannot be maintained incrementally: "

// ExplainRefusal restates the refusal of a materialized view if its Subject is a function which only the
// translation calls. It then quotes the innermost expression that needs the function.
func (s *Statement) ExplainRefusal(err error) error {
	p := problem.As(err)
	if p == nil || p.Code != problem.Unsupported || p.Subject == "" {
		return err
	}
	name := p.Subject
	uses := func(n *sqltree.Node) bool {
		return (n.Is(sqltree.Call) || n.Is(sqltree.Aggregate) || n.Is(sqltree.Lambda)) && n.Text == name
	}
	for _, o := range s.origins {
		if !o.translated.Contains(uses) {
			continue
		}
		succeeds(func() {
			require(lastWord(o.written.GetFuncCall().GetFuncname()) != name)
			q := &pg.SelectStmt{TargetList: []*pg.Node{pg.MakeResTargetNodeWithVal(o.written, -1)}}
			text := strings.TrimPrefix(deparsed(&pg.Node{Node: &pg.Node_SelectStmt{SelectStmt: q}}), "SELECT ")
			err = problem.New(p.Code, notIncremental+"it uses %.200s", text).WithHint("%s", p.Hint)
		})
		break
	}
	return err
}
