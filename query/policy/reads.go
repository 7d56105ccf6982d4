package policy

import (
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/predicate"
	"kalamlog.dev/kalam/query/readset"
)

// Restrict makes a read of b's table depend on the columns of the policies, and ignore hidden rows.
func (b *Bound) Restrict(r *readset.Read) { restrict(r, b.Using, b.using) }

// Reads returns what the subqueries of the policies have read.
func (b *Bound) Reads() (all []*readset.Read) {
	for _, s := range b.Sets {
		r := &readset.Read{Table: s.Table, Columns: []int{}}
		addColumns(r, expr.Array{Elems: s.Columns})
		restrict(r, s.Where, s.read.filter)
		r.AddCandidates(predicate.Filtered(s.Table, s.read.filter, ""))
		all = append(all, r)
	}
	return all
}

func restrict(r *readset.Read, condition expr.Node, compiled expr.Filter) {
	if condition == nil {
		return
	}
	addColumns(r, condition)
	if !hasLookup(condition) {
		r.Filter = append(r.Filter, compiled...)
	}
}

func addColumns(r *readset.Read, n expr.Node) {
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		if place := placeOf(r.Table, n); place >= 0 && r.Columns != nil {
			r.Columns = append(r.Columns, place)
		}
		return n
	})
}
