package pgsql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
)

// USING and NATURAL have no place for the schema of an operator. If one of them compares citext, all of them
// become ON, and the references to their merged columns become expressions.

// joinBindings has the meanings of the joins in a tree from withMarkedJoins, by their numbers.
type joinBindings struct {
	pairs   map[int32][][2]*column // the left and right columns that USING or NATURAL compares
	results map[int32][]*column    // the columns of a join with an alias
	merged  map[*column]merger
	aliases map[*column]*source // the joins under whose aliases the columns are known
}

// merger has the columns whose first value a merged column has. It is empty if that is itself such a column.
type merger []*column

func (b *bindings) noteUsing(j *pg.JoinExpr, pairs [][2]*column, merged []*column) {
	if b == nil || j.Rtindex == 0 {
		return
	}
	b.joins.pairs[j.Rtindex] = pairs
	for i, c := range merged {
		switch pair := pairs[i][:]; {
		case slices.Contains(pair, c):
			if _, known := b.joins.merged[c]; !known { // an inner join may have merged it
				b.joins.merged[c] = nil
			}
		case j.Jointype == pg.JoinType_JOIN_FULL:
			b.joins.merged[c] = pair
		case j.Jointype == pg.JoinType_JOIN_RIGHT:
			b.joins.merged[c] = pair[1:]
		default:
			b.joins.merged[c] = pair[:1]
		}
	}
}

func (b *bindings) noteJoinAlias(j *pg.JoinExpr, alias *source, results []*column) {
	if b == nil || j.Rtindex == 0 {
		return
	}
	b.joins.results[j.Rtindex] = results
	for _, c := range alias.columns {
		b.joins.aliases[c] = alias
	}
}

// withMarkedJoins returns a copy of a tree in which the joins have numbers, since they have no locations, and all
// subqueries in FROM have names.
func withMarkedJoins(tree *pg.Node) *pg.Node {
	tree, taken, count := proto.CloneOf(tree), nameSet{}, int32(0)
	visit(tree, func(j *pg.JoinExpr) {
		count++
		j.Rtindex = count
	})
	visit(tree, func(a *pg.Alias) { taken.add(a.Aliasname) })
	visit(tree, func(v *pg.RangeVar) { taken.add(v.Relname) })
	visit(tree, func(sub *pg.RangeSubselect) {
		if sub.Alias == nil {
			sub.Alias = &pg.Alias{Aliasname: taken.add("unnamed_subquery")}
		}
	})
	return tree
}

// joinEditor replaces USING and NATURAL with ON.
type joinEditor struct {
	catalog *pgcatalog.View
	schema  string // of citext
	*bindings
}

func isCitextPair(pair [2]*column) bool { return isCitextOperator("=", pair[0].Type, pair[1].Type) }

func (x joinEditor) comparesCitext() bool {
	for _, pairs := range x.joins.pairs {
		if slices.ContainsFunc(pairs, isCitextPair) {
			return true
		}
	}
	return false
}

func (x joinEditor) isMerged(c *column) bool {
	_, ok := x.joins.merged[c]
	return ok
}

func (x joinEditor) spellOut(tree *pg.Node) {
	x.replaceStars(tree, x.isMerged, x.item)
	visit(tree, func(n *pg.Node) {
		if ref := n.GetColumnRef(); ref != nil && x.isMerged(x.columns[ref.Location]) {
			n.Node = x.value(x.columns[ref.Location]).Node
		}
	})
	visit(tree, x.join)
}

func (x joinEditor) join(n *pg.Node) {
	j := n.GetJoinExpr()
	pairs, byName := x.joins.pairs[j.GetRtindex()]
	if byName {
		j.IsNatural, j.UsingClause, j.JoinUsingAlias, j.Quals = false, nil, nil, x.condition(pairs)
	}
	if results := x.joins.results[j.GetRtindex()]; j.GetAlias() != nil && slices.ContainsFunc(results, x.isMerged) {
		query := queryTree("SELECT") // the join itself would now have both columns of a pair
		query.GetSelectStmt().TargetList, query.GetSelectStmt().FromClause = each(results, x.item), []*pg.Node{{Node: n.Node}}
		sub := &pg.RangeSubselect{Subquery: query, Alias: j.Alias, Lateral: contains[*pg.RangeFunction](j)}
		visit(j, func(inner *pg.RangeSubselect) { sub.Lateral = sub.Lateral || inner.Lateral })
		n.Node, j.Alias = &pg.Node_RangeSubselect{RangeSubselect: sub}, nil
	}
}

func (x joinEditor) condition(pairs [][2]*column) *pg.Node {
	tests := each(pairs, func(pair [2]*column) *pg.Node {
		name := each(append(when(isCitextPair(pair), []string{x.schema}), "="), pg.MakeStrNode)
		return pg.MakeAExprNode(pg.A_Expr_Kind_AEXPR_OP, name, x.value(pair[0]), x.value(pair[1]), -1)
	})
	if len(tests) == 0 {
		return firstItem(queryTree("SELECT true"))
	}
	return pg.MakeBoolExprNode(pg.BoolExprType_AND_EXPR, tests, -1)
}

// item returns c as an element of a select list.
func (x joinEditor) item(c *column) *pg.Node {
	name, value := catalog.UnescapedName(c.Name), x.value(c)
	return pg.MakeResTargetNodeWithNameAndVal(when(columnName(value) != name, name), value, -1)
}

// value returns an expression for c that needs no merged column.
func (x joinEditor) value(c *column) *pg.Node {
	switch inputs, alias := x.joins.merged[c], x.joins.aliases[c]; {
	case len(inputs) == 2:
		return &pg.Node{Node: &pg.Node_CoalesceExpr{CoalesceExpr: &pg.CoalesceExpr{Args: each(inputs, x.value), Location: -1}}}
	case len(inputs) == 1:
		return castIn(x.catalog, x.value(inputs[0]), c.Type)
	case alias != nil:
		return referenceTo(alias.name, catalog.UnescapedName(c.Name))
	case c.of != nil && c.of.namespace != "": // another item may have the same name
		return referenceTo(append([]string{x.catalog.Schema(c.of.namespace)}, c.path()...)...)
	}
	return referenceTo(c.path()...)
}
