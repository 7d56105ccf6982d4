package pgsql

import (
	"cmp"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/query/postgres/pgcatalog"
)

func hasLike(n *pg.Node) bool {
	return slices.ContainsFunc(n.GetCreateStmt().GetTableElts(), func(n *pg.Node) bool { return n.GetTableLikeClause() != nil })
}

// ExpandLike returns the statements that replace a CREATE TABLE whose translation has HasLike set.
func ExpandLike(text string, v *pgcatalog.View, server pgcatalog.Server) ([]string, error) {
	tree, err := pg.Parse(text)
	if err != nil {
		return nil, err
	}
	s := tree.Stmts[0].Stmt.GetCreateStmt()
	namespace, err := v.Target(cmp.Or(s.Relation.Schemaname, when(s.Relation.Relpersistence == "t", "pg_temp")))
	if err != nil {
		return nil, err
	}
	var elements []*pg.Node
	var following []string
	for _, n := range s.TableElts {
		c := n.GetTableLikeClause()
		if c == nil {
			elements = append(elements, n)
			continue
		}
		copied, statements, err := v.Expand(server, pgcatalog.Like{
			Schema: c.Relation.Schemaname, Name: c.Relation.Relname, Options: c.Options, Target: v.Qualified(namespace, s.Relation.Relname),
		})
		if err != nil {
			return nil, err
		}
		table, err := Parse("CREATE TABLE t (" + strings.Join(copied, ", ") + ")")
		if err != nil {
			return nil, err
		}
		elements, following = append(elements, table.GetCreateStmt().GetTableElts()...), append(following, statements...)
	}
	s.TableElts = elements
	text, err = pg.Deparse(tree)
	return append([]string{text}, when(!v.Catalog.HasName(namespace, s.Relation.Relname), following)...), err
}
