package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// mayNarrow reports whether r may get filters that the query only implies. They could change the jobs of
// a queue, a watermark, or the state that a later query inherits.
func (rw rewriter) mayNarrow(r *relation) bool {
	return rw.symbols.version > flowplan.FirstVersion && !rw.keys.queue && !r.readsEvents()
}

// shareAllLimits calls shareLimits for inputs first. sinkFilters then does so in the opposite order.
func (rw rewriter) shareAllLimits(r *relation) {
	for _, in := range r.inputs {
		rw.shareAllLimits(in)
	}
	rw.shareLimits(r)
}

// shareLimits gives b.k = 7 to one input of a join on a.k = b.k if the other has a.k = 7.
func (rw rewriter) shareLimits(r *relation) {
	if !r.isJoin() || !rw.mayNarrow(r) {
		return
	}
	key, _ := rw.keys.equalities(r)
	for _, e := range key {
		r.inputs[1] = rw.withLimits(r.inputs[1], e.sides[1], limitsOf(r.inputs[0], e.sides[0]))
		if r.Op == flowplan.InnerJoin {
			r.inputs[0] = rw.withLimits(r.inputs[0], e.sides[0], limitsOf(r.inputs[1], e.sides[1]))
		}
	}
}

// withLimits applies the limits of an equal value to a value of r, where they have the same meaning.
func (rw rewriter) withLimits(r *relation, value expr.Node, limits []expr.Binary) *relation {
	if _, plain := value.(expr.Column); !plain { // it could fail for rows that the join never gets
		return r
	}
	for _, b := range limits {
		from, to := rw.symbols.typeOf(b.L), rw.symbols.typeOf(value)
		integers := from.Kind.IsInteger() && to.Kind.IsInteger() && rw.symbols.typeOf(b.R).Kind.IsInteger()
		alike := from.Kind == to.Kind && (isIdentifier(from) && isIdentifier(to) || isInstant(to))
		b.L = value
		if (integers || alike) && !slices.ContainsFunc(limitsOf(r, value), func(known expr.Binary) bool { return same(known, b) }) {
			r = rw.filter(r, b)
		}
	}
	return r
}

// limitsOf returns comparisons of a value with constants that hold for all rows of r.
func limitsOf(r *relation, value expr.Node) (all []expr.Binary) {
	if !r.provides(value) || r.Op == flowplan.Union || same(value, ref(r.Name)) {
		return nil
	}
	for i, in := range r.inputs {
		if i == 0 || r.Op == flowplan.InnerJoin {
			all = append(all, limitsOf(in, value)...)
		}
	}
	if r.Op != flowplan.Filter {
		return all
	}
	for _, n := range r.conditions {
		for _, b := range comparisonsIn(n) {
			if same(b.L, value) && symbolsIn(b.R) == nil {
				all = append(all, b)
			}
		}
	}
	return all
}

// comparisonsIn returns a comparison in both directions, or the two parts of BETWEEN.
func comparisonsIn(n expr.Node) []expr.Binary {
	if b, ok := n.(expr.Between); ok && !b.Not {
		return []expr.Binary{{Op: ">=", L: b.X, R: b.Low}, {Op: "<=", L: b.X, R: b.High}}
	}
	if b, _ := n.(expr.Binary); mirrored[b.Op] != "" {
		return []expr.Binary{b, {Op: mirrored[b.Op], L: b.R, R: b.L}}
	}
	return nil
}

// keepExtremes handles a condition such as ts = max(ts) OVER (). If r computes nothing else, it needs only
// the rows of the first rank, so that a new maximum does not change all rows.
func (rw rewriter) keepExtremes(r *relation, n expr.Node) {
	c, ok := r.partitionAggregate()
	if !ok || c.Func != flowplan.Min && c.Func != flowplan.Max || c.Other != c.Arg || !rw.mayNarrow(r) {
		return
	}
	if t := rw.symbols.typeOf(ref(c.Arg)); !sameCondition(n, binary(ref(c.Arg), "=", ref(r.Calls[0].Name))) || !isNumber(t) && !isInstant(t) {
		return
	}
	r.inputs[0].inputs[0] = above(r.inputs[0].inputs[0], flowplan.Node{
		Op: flowplan.Window, Keys: r.Keys, Order: []flowplan.Order{{Column: c.Arg, Desc: c.Func == flowplan.Max}},
		Calls: []flowplan.Call{{Name: rw.symbols.add(bigint), Func: flowplan.Rank, Limit: 1}},
	})
}

// partitionAggregate recognizes the two Windows that give one aggregate to all rows of a partition.
func (r *relation) partitionAggregate() (_ flowplan.Call, ok bool) {
	single := func(w *relation) bool {
		return len(w.Calls) == 1 && len(w.Order) == 0 && !w.Calls[0].Moving && slices.Equal(w.Keys, r.Keys)
	}
	if !single(r) || !single(r.inputs[0]) || r.Reverse == r.inputs[0].Reverse {
		return flowplan.Call{}, false
	}
	last, running := r.Calls[0], r.inputs[0].Calls[0]
	return running, last.Arg == running.Name && (last.Func == flowplan.FirstValue || last.Func == flowplan.FirstPeer)
}
