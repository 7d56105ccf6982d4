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

// apply edits an expression in the scope of d, and gives the columns there the types that they have
// in next. The parameters of functions must already have the type To. A constant has that type too
// if only the new label makes the expression valid, while NULL replaces the others like it.
func (l *Relabeling) apply(d *definer, tree *pg.Node, next *catalog.Table) {
	d.retypeColumns(next)
	visit(tree, func(t *pg.TypeName) {
		if lastWord(t.Names) == l.From.Name {
			t.Names = each([]string{l.To.Namespace, l.To.Name}, pg.MakeStrNode)
		}
	})
	set := func(c *pg.A_Const, text string) {
		c.Val, c.Isnull = &pg.A_Const_Sval{Sval: &pg.String{Sval: text}}, false
	}
	texts := map[*pg.A_Const]string{}
	visit(tree, func(c *pg.A_Const) {
		if text := c.GetSval().GetSval(); c.GetSval() != nil && l.Constant(text) != text {
			texts[c], c.Val, c.Isnull = text, nil, true
		}
	})
	binds := func(c *pg.A_Const, text string) bool {
		defer func() { c.Val, c.Isnull = nil, true }()
		set(c, text)
		return succeeds(func() { d.expr(tree, d.scope) })
	}
	for c, text := range texts {
		if !binds(c, text) && binds(c, l.Constant(text)) {
			texts[c] = l.Constant(text)
		}
	}
	for c, text := range texts {
		set(c, text)
	}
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
