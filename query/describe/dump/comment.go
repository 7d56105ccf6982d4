package dump

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Comment is the comment on a table, view or sequence, or on the Part of a table.
type Comment struct{ Kind, Namespace, Name, Part, Text string }

// Comments returns all comments of a catalog.
func Comments(c *catalog.Catalog) (all []Comment) {
	for _, t := range c.Tables() {
		all = append(all, tableComments(t)...)
	}
	for _, v := range c.StoredViews() {
		all = append(all, viewComments(v)...)
	}
	for _, q := range c.Sequences() {
		all = append(all, sequenceComments(q)...)
	}
	return all
}

func withText(all ...Comment) []Comment {
	return slices.DeleteFunc(all, func(c Comment) bool { return c.Text == "" })
}

func viewComments(v *catalog.StoredView) []Comment {
	return withText(Comment{"view", v.Namespace, v.Name, "", v.Comment})
}

func sequenceComments(q *catalog.Sequence) []Comment {
	return withText(Comment{"sequence", q.Namespace, q.Name, "", q.Comment})
}

func tableComments(t *catalog.Table) (all []Comment) {
	add := func(kind, part, text string) { all = append(all, Comment{kind, t.Namespace, t.Name, part, text}) }
	add("table", "", t.Comments[0])
	for _, c := range t.Schema().Columns {
		add("column", c.Name, t.Comments[c.ID])
	}
	for _, k := range t.Checks {
		add("constraint", k.Name, k.Comment)
	}
	for _, k := range t.DeclaredKeys() {
		add(cmp.Or(when(k.IsIndex, "index"), "constraint"), k.Name, k.Comment)
	}
	for _, ix := range t.ListedIndexes() {
		add("index", ix.Name, ix.Comment)
	}
	for _, name := range slices.Sorted(maps.Keys(t.PolicyComments)) {
		add("policy", name, t.PolicyComments[name])
	}
	return withText(all...)
}

func (s *Script) comments(all []Comment) {
	for _, c := range all {
		on := qualified(c.Namespace, c.Name)
		switch c.Kind {
		case "column":
			on += "." + sqlquote.Ident(c.Part)
		case "constraint", "policy":
			on = sqlquote.Ident(c.Part) + " ON " + on
		case "index":
			on = qualified(c.Namespace, c.Part)
		}
		s.addf("COMMENT ON %s %s IS %s", strings.ToUpper(c.Kind), on, sqlquote.String(c.Text))
	}
}
