package pgsql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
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

// RenamedLabel is a Relabeling in which the enum keeps its name.
type RenamedLabel struct {
	Constant func(string) string // see Relabeling
	// Before is the catalog with the old label. Both returns one in which the enum has the new label too.
	Before *catalog.Catalog
	Both   func() *catalog.Catalog
}

// Apply returns SQL of either dialect with the new label. binds reports whether a variant of it is valid in a
// catalog. A constant has the type of the enum if the text needs Both once that constant is renamed.
func (l *RenamedLabel) Apply(sql string, binds func(string, *catalog.Catalog) bool) string {
	next := sql
	for _, t := range slices.Backward(slices.Collect(parse.Tokens(sql))) {
		var old string
		isText := t.Kind == parse.TokenString && succeeds(func() { old = firstItem(queryTree("SELECT " + t.Text)).GetAConst().GetSval().Sval })
		if !isText || l.Constant(old) == old {
			continue
		}
		constant := literal(l.Constant(old))
		if variant := sql[:t.Start] + constant + sql[t.End:]; !binds(variant, l.Before) && binds(variant, l.Both()) {
			next = next[:t.Start] + constant + next[t.End:]
		}
	}
	return next
}
