package pgsql

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/materializer/catalog"
)

// tellsUsersApart reports whether a relation with the rows of users can be opened to all of them. A
// view must have the column _user, and its query must name that of every such relation that it reads.
// The query is in Kalam's dialect and cannot be analyzed here, so a doubtful case counts as false.
func tellsUsersApart(c *catalog.Catalog, name catalog.ViewUse) bool {
	v := c.StoredView(name.Namespace, name.Name)
	if v == nil {
		return true
	}
	if !slices.ContainsFunc(v.ColumnNames(), isUserColumn) {
		return false
	}
	uses := slices.DeleteFunc(slices.Clone(v.Uses), func(u catalog.ViewUse) bool { return !hasUserRows(c, u) })
	var tree *pg.Node
	if !succeeds(func() { tree = queryTree(v.Query) }) {
		return len(uses) == 1 && slices.ContainsFunc(uses[0].Columns, isUserColumn) &&
			mentions(v.Query, uses[0].Name) == 1 && tellsUsersApart(c, uses[0])
	}
	return !slices.ContainsFunc(uses, func(u catalog.ViewUse) bool {
		return !namesEachUser(tree, u.Name, c.StoredView(u.Namespace, u.Name) != nil) || !tellsUsersApart(c, u)
	})
}

func isUserColumn(name string) bool { return strings.EqualFold(name, catalog.UserColumn) }

// mentions counts the occurrences of a name in a text, except as a qualifier.
func mentions(text, name string) (n int) {
	scanned, _ := pg.Scan(text) // an invalid text has no tokens
	for _, t := range scanned.GetTokens() {
		if strings.EqualFold(strings.Trim(text[t.Start:t.End], `"`), name) && !strings.HasPrefix(text[t.End:], ".") {
			n++
		}
	}
	return n
}

// namesEachUser reports whether a query names the column _user of every reference to a relation. The *
// of the outermost query includes that of a view.
func namesEachUser(tree *pg.Node, relation string, isView bool) bool {
	references, named := 0, 0
	visit(tree, func(st *pg.SelectStmt) {
		for r, joined := range relationsIn(st) {
			if !strings.EqualFold(r.Relname, relation) {
				continue
			}
			references++
			if joined || namesUserOf(st, r) || isView && st == tree.GetSelectStmt() && hasStarFor(st, r) {
				named++
			}
		}
	})
	return references > 0 && named == references
}

// relationsIn returns the relations in the FROM clause of st, and whether each is joined USING (_user).
func relationsIn(st *pg.SelectStmt) map[*pg.RangeVar]bool {
	all := map[*pg.RangeVar]bool{}
	var add func(n *pg.Node, joined bool)
	add = func(n *pg.Node, joined bool) {
		if j := n.GetJoinExpr(); j != nil {
			joined = joined || slices.ContainsFunc(words(j.UsingClause), isUserColumn)
			add(j.Larg, joined)
			add(j.Rarg, joined)
		} else if r := n.GetRangeVar(); r != nil {
			all[r] = joined
		}
	}
	for _, n := range st.FromClause {
		add(n, false)
	}
	return all
}

func isKnownAs(r *pg.RangeVar, name string) bool {
	return strings.EqualFold(cmp.Or(r.Alias.GetAliasname(), r.Relname), name)
}

// namesUserOf reports whether st names the column _user of r, which is in its FROM clause.
func namesUserOf(st *pg.SelectStmt, r *pg.RangeVar) bool {
	qualifiers := map[*pg.ColumnRef]string{}
	for _, n := range slices.Concat(st.TargetList, st.FromClause, []*pg.Node{cmp.Or(st.WhereClause, new(pg.Node))}) {
		visit(n, func(ref *pg.ColumnRef) {
			if table, column := qualified(ref.Fields); isUserColumn(column) && (table == "" || isKnownAs(r, table)) {
				qualifiers[ref] = table
			}
		})
	}
	visit(st, func(inner *pg.SelectStmt) {
		own := slices.Collect(maps.Keys(relationsIn(inner)))
		visit(inner, func(ref *pg.ColumnRef) {
			table := qualifiers[ref]
			if inner != st && (table == "" || slices.ContainsFunc(own, func(o *pg.RangeVar) bool { return isKnownAs(o, table) })) {
				delete(qualifiers, ref)
			}
		})
	})
	return len(qualifiers) > 0
}

func hasStarFor(st *pg.SelectStmt, r *pg.RangeVar) bool {
	return slices.ContainsFunc(st.TargetList, func(n *pg.Node) bool {
		ref := n.GetResTarget().GetVal().GetColumnRef()
		table, column := qualified(ref.GetFields())
		return ref != nil && column == "" && (table == "" || isKnownAs(r, table))
	})
}
