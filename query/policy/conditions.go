package policy

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
)

// Columns returns the places of the columns on which Using depends, in ascending order. It reports false
// if Using reads anything else of a row.
func (b *Bound) Columns() (places []int, ok bool) {
	other := contains(b.Using, func(n expr.Node) bool {
		_, isColumn := n.(expr.Column)
		place := placeOf(b.table, n)
		if isColumn && place >= 0 {
			places = append(places, place)
		}
		return isColumn && place < 0
	})
	slices.Sort(places)
	return slices.Compact(places), !other
}

// Outline returns Using as text, without the identity of its lookups. Two conditions with the same outline
// lead to the same paths. If exact is true, they also show the same rows.
func (b *Bound) Outline() (text string, exact bool) {
	exact = true
	n := expr.Rewrite(b.Using, func(n expr.Node) expr.Node {
		probe, _ := n.(expr.Probe)
		if _, is := probe.Set.(*lookup); is {
			exact = false
			return expr.Call{Name: "lookup", Args: probe.Args}
		}
		return n
	})
	return expr.SQL(n), exact
}
