package parse

import (
	"fmt"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"
)

// GroupingFunction is the name of GROUPING in a result of ParseMaintained.
const GroupingFunction = "grouping_id"

// maxGroupingSets limits the groups to which one row belongs.
const maxGroupingSets = 256

var errGroupingSets = lacks(fmt.Sprintf("more than %d grouping sets", maxGroupingSets))

// groupBy sets GroupBy and GroupingSets.
func (t *translator) groupBy(r *Relational, items []*pg.Node) (err error) {
	switch {
	case !slices.ContainsFunc(items, func(n *pg.Node) bool { return n.GetGroupingSet() != nil }):
		r.GroupBy, err = t.nodes(items)
	case t.maintained:
		r.GroupingSets, err = t.groupingSets(r, pg.GroupingSetKind_GROUPING_SET_SIMPLE, items)
	default:
		err = lacks("ROLLUP, CUBE or GROUPING SETS")
	}
	return err
}

// groupingSets returns the sets of a list of items, and appends their expressions to GroupBy.
func (t *translator) groupingSets(r *Relational, kind pg.GroupingSetKind, items []*pg.Node) (sets [][]int, _ error) {
	if kind != pg.GroupingSetKind_GROUPING_SET_SETS {
		sets = [][]int{nil}
	}
	for _, n := range items {
		own, err := t.groupingItem(r, n)
		if err != nil {
			return nil, err
		}
		switch kind {
		case pg.GroupingSetKind_GROUPING_SET_SETS:
			sets = append(sets, own...)
		case pg.GroupingSetKind_GROUPING_SET_ROLLUP:
			sets = append(sets, crossSets(sets[len(sets)-1:], own)...)
		case pg.GroupingSetKind_GROUPING_SET_CUBE:
			sets = append(sets, crossSets(sets, own)...)
		default:
			sets = crossSets(sets, own)
		}
		if len(sets) > maxGroupingSets {
			return nil, errGroupingSets
		}
	}
	return sets, nil
}

func (t *translator) groupingItem(r *Relational, n *pg.Node) ([][]int, error) {
	if set := n.GetGroupingSet(); set != nil {
		return t.groupingSets(r, set.Kind, set.Content)
	}
	if row := n.GetRowExpr(); row != nil {
		return t.groupingSets(r, pg.GroupingSetKind_GROUPING_SET_SIMPLE, row.Args)
	}
	key, err := t.node(n)
	r.GroupBy = append(r.GroupBy, key)
	return [][]int{{len(r.GroupBy) - 1}}, err
}

func crossSets(left, right [][]int) (all [][]int) {
	for _, a := range left {
		for _, b := range right {
			all = append(all, slices.Concat(a, b))
		}
	}
	return all
}
