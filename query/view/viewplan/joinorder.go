package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// The costs of a join. A view outlives the sizes that its tables have when it is created, so only keys count.
const (
	lookupCost     = 0 // each row of one input has at most one partner
	manyToManyCost = 1
	keylessCost    = 1 << 10
)

// joinGraph is a tree of inner joins, taken apart.
type joinGraph struct {
	keys       keyFinder
	parts      []*relation
	conditions []expr.Node
	postponed  []*relation // operators between the joins, such as left joins, inputs first
}

// reorder returns r with its inner joins in a cheaper order, where it finds one. The keys of the result
// must be taken beforehand, so that they depend only on the query.
func (rw rewriter) reorder(r *relation) *relation {
	if r.isJoin() {
		conditions := factored(r.conditions)
		r.conditions = nil
		r = rw.joinOn(r, conditions)
	}
	for i, in := range r.inputs {
		r.inputs[i] = rw.reorder(in)
	}
	if r.Op != flowplan.InnerJoin {
		return r
	}
	written := rw.keys.treeCost(r)
	if written == lookupCost {
		return r
	}
	g := &joinGraph{keys: rw.keys}
	g.add(r)
	if len(g.parts) > maxSources { // the search takes cubic time
		return r
	}
	better := g.assemble()
	// The order can decide which changes are new jobs, so a queue departs from it only to avoid a cross join.
	if cost := rw.keys.treeCost(better); cost/keylessCost < written/keylessCost || cost < written && !rw.keys.queue {
		return better
	}
	return r
}

// nestLookups turns (orders JOIN customers) JOIN regions into orders JOIN (customers JOIN regions), which
// stores the intermediate rows for each customer instead of each order. A filter may leave few orders, and
// a rollup of a stream must keep its form for a handover, so it requires a whole table.
func (rw rewriter) nestLookups(r *relation) *relation {
	for i, in := range r.inputs {
		r.inputs[i] = rw.nestLookups(in)
	}
	looksUp := func(r *relation) bool { return r.Op == flowplan.InnerJoin && rw.keys.identity(r) == 1 }
	if rw.keys.queue || !looksUp(r) || !looksUp(r.inputs[0]) {
		return r
	}
	outer, inner := *r.inputs[0], *r
	facts, middle, last := outer.inputs[0], outer.inputs[1], r.inputs[1]
	inner.inputs, inner.symbols = []*relation{middle, last}, slices.Concat(middle.symbols, last.symbols)
	outer.inputs, outer.symbols = []*relation{facts, &inner}, r.symbols
	if facts.table == nil || !facts.isUpdatable() || facts.contributes(r.conditions...) || !looksUp(&outer) {
		return r
	}
	return &outer
}

func (k keyFinder) joinCost(r *relation) int {
	if key, _ := k.equalities(r); len(key) == 0 {
		return keylessCost
	}
	if k.identity(r) == 0 {
		return manyToManyCost
	}
	return lookupCost
}

// treeCost adds the costs of the inner joins that can be reordered with those above r.
func (k keyFinder) treeCost(r *relation) int {
	switch {
	case r.Op == flowplan.InnerJoin:
		return k.joinCost(r) + k.treeCost(r.inputs[0]) + k.treeCost(r.inputs[1])
	case r.overJoin():
		return k.treeCost(r.inputs[0])
	}
	return 0
}

func (g *joinGraph) add(r *relation) {
	switch {
	case r.Op == flowplan.InnerJoin:
		g.add(r.inputs[0])
		g.add(r.inputs[1])
		g.conditions = append(g.conditions, r.conditions...)
	case g.keys.treeCost(r) >= keylessCost: // a later table may connect its parts
		g.add(r.inputs[0])
		g.postponed = append(g.postponed, r)
	default:
		g.parts = append(g.parts, r)
	}
}

// assemble repeatedly joins the cheapest pair of parts. It modifies no existing relation.
func (g *joinGraph) assemble() *relation {
	for len(g.parts) > 1 {
		i, j := g.cheapestPair()
		g.parts[i] = g.pair(i, j)
		g.parts, g.conditions = slices.Delete(g.parts, j, j+1), slices.DeleteFunc(g.conditions, g.parts[i].provides)
	}
	r := g.parts[0]
	for _, op := range g.postponed {
		r = op.over(r)
	}
	if len(g.conditions) > 0 {
		r = above(r, flowplan.Node{Op: flowplan.Filter})
		r.conditions = g.conditions
	}
	return r
}

// cheapestPair prefers the written order among equal pairs.
func (g *joinGraph) cheapestPair() (first, second int) {
	first, second, least := 0, 1, keylessCost+1
	for i := range g.parts {
		for j := i + 1; j < len(g.parts) && least > lookupCost; j++ {
			r := g.pair(i, j)
			if cost := g.keys.joinCost(r); len(r.conditions) > 0 && cost < least {
				first, second, least = i, j, cost
			}
		}
	}
	return first, second
}

func (g *joinGraph) pair(i, j int) *relation {
	a, b := g.parts[i], g.parts[j]
	r := &relation{Node: flowplan.Node{Op: flowplan.InnerJoin}, inputs: []*relation{a, b}, symbols: slices.Concat(a.symbols, b.symbols), generated: true}
	r.conditions = slices.DeleteFunc(slices.Clone(g.conditions), func(n expr.Node) bool { return !r.provides(n) })
	return r
}
