package pgsql

import (
	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Relabeling replaces an enum with one of the same schema in which a label has another name.
type Relabeling struct {
	From, To *datum.Enum
	// Constant returns a constant of the enum or of its arrays with the new label.
	Constant func(string) string
}

// apply edits an expression in the scope of d, whose columns have the type From. A constant has that type
// too if the new label makes the expression invalid.
func (l *Relabeling) apply(d *definer, tree *pg.Node) {
	labels := map[*pg.String]string{}
	visit(tree, func(c *pg.A_Const) {
		if c.GetSval() == nil {
			return
		}
		constant, old := c.GetSval(), c.GetSval().Sval
		if constant.Sval = l.Constant(old); constant.Sval != old && !succeeds(func() { d.expr(tree, d.scope) }) {
			labels[constant] = constant.Sval
		}
		constant.Sval = old
	})
	for constant, next := range labels {
		constant.Sval = next
	}
	visit(tree, func(t *pg.TypeName) {
		if lastWord(t.Names) == l.From.Name {
			t.Names = each([]string{l.To.Namespace, l.To.Name}, pg.MakeStrNode)
		}
	})
}
