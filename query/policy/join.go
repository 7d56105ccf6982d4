package policy

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/plan"
)

// maxJoined bounds the tables of one subquery, and so the work of nestJoins.
const maxJoined = 16

// scansOf returns the tables of a cross join.
func scansOf(n *plan.Node) (scans []*plan.Scan) {
	if scan, ok := n.Op.(*plan.Scan); ok {
		return []*plan.Scan{scan}
	}
	if j, ok := n.Op.(*plan.Join); ok && len(j.On) == 0 {
		for _, in := range n.Inputs {
			scans = append(scans, scansOf(in)...)
		}
	}
	return scans
}

// nestJoins reduces b to the table that yields its item and is compared with the outer row. Each
// connected group of the other tables becomes an EXISTS subquery with its conditions.
func (b *block) nestJoins() {
	if len(b.scans) > maxJoined {
		b.refuse("a subquery of a policy joins too many tables", "")
		return
	}
	conditions := expr.Conjuncts(b.where)
	exposed := func(s *plan.Scan) bool {
		return b.reads(expr.Array{Elems: b.outputs()}, s) || slices.ContainsFunc(conditions, func(n expr.Node) bool { return b.readsOuter(n) && b.reads(n, s) })
	}
	root := max(0, slices.IndexFunc(b.scans, exposed))
	rest := slices.Concat(b.scans[:root], b.scans[root+1:])
	if slices.ContainsFunc(rest, exposed) {
		b.refuse("a join in a policy must have no cycle, and only one of its tables may be selected, sorted or compared with the row",
			"write a subquery for each table that is compared with the row")
		return
	}
	for len(rest) > 0 {
		group := &block{lowering: b.lowering, scans: b.connected(rest, conditions), members: slices.Clone(b.members)}
		var inner, outer []expr.Node
		for _, n := range conditions {
			if b.reads(n, group.scans...) {
				inner = append(inner, n)
			} else {
				outer = append(outer, n)
			}
		}
		rest = slices.DeleteFunc(rest, func(s *plan.Scan) bool { return slices.Contains(group.scans, s) })
		group.where = all(inner)
		conditions = append(outer, b.add(group, plan.Exists, nil))
	}
	b.scans, b.where = b.scans[root:root+1], all(conditions)
}

// connected returns the first of scans, and the others that conditions join to it.
func (w *lowering) connected(scans []*plan.Scan, conditions []expr.Node) []*plan.Scan {
	group := []*plan.Scan{scans[0]}
	for i := 0; i < len(group); i++ { // group grows during the loop
		for _, n := range conditions {
			if !w.reads(n, group[i]) {
				continue
			}
			for _, s := range scans {
				if !slices.Contains(group, s) && w.reads(n, s) {
					group = append(group, s)
				}
			}
		}
	}
	return group
}
