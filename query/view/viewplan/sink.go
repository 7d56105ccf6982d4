package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// sinkFilters moves conditions below the projections and expansions that they do not read, which could
// fail for the excluded rows. It repeats a condition on the keys of a group or partition below that.
func (rw rewriter) sinkFilters(r *relation) *relation {
	if r.Op == flowplan.Filter {
		var kept []expr.Node
		for _, n := range r.conditions {
			rw.keepExtremes(r.inputs[0], n)
			guarded := kept != nil && !comparesToLiteral(n) // it may fail without the earlier conditions
			if guarded || !rw.sink(r.inputs[0], n) {
				kept = append(kept, n)
			}
		}
		if kept == nil {
			return rw.sinkFilters(r.inputs[0])
		}
		r.conditions = kept
	}
	rw.shareLimits(r)
	for i, in := range r.inputs {
		r.inputs[i] = rw.sinkFilters(in)
	}
	return r
}

// sink applies n to the input of r if possible, and reports whether that replaces n above r. A condition
// on keys stays, because joins derive their own keys from it.
func (rw rewriter) sink(r *relation, n expr.Node) bool {
	moves := (r.Op == flowplan.Project || r.Op == flowplan.Expand || r.Op == flowplan.Tick) && r.inputs[0].provides(n)
	if !moves && !rw.selectsPartitions(r, n) {
		return false
	}
	if in := r.inputs[0]; !moves && in.overJoin() {
		r.inputs[0] = rw.filter(in, n)
		return false
	} else if in.Op != flowplan.Filter {
		r.inputs[0] = above(in, flowplan.Node{Op: flowplan.Filter})
	}
	r.inputs[0].conditions = append(slices.Clip(r.inputs[0].conditions), n)
	return moves
}

// selectsPartitions reports whether n can remove whole groups or partitions from the input of r.
func (rw rewriter) selectsPartitions(r *relation, n expr.Node) bool {
	read := symbolsIn(n)
	varies := func(key string) bool { return !same(rw.symbols.identifying(ref(key)), ref(key)) }
	return (r.Op == flowplan.Group || r.Op == flowplan.Window || r.Op == flowplan.Top) && read != nil && subset(read, r.Keys) &&
		!slices.ContainsFunc(read, varies) && !rw.keys.queue && !r.readsEvents()
}

// readsEvents reports whether r has a watermark, or state that a later query may have to inherit.
func (r *relation) readsEvents() bool {
	return r.Op == flowplan.Admit || r.AppendOnly || slices.ContainsFunc(r.inputs, (*relation).readsEvents)
}

func comparesToLiteral(n expr.Node) bool {
	b, _ := n.(expr.Binary)
	_, plain := b.L.(expr.Column)
	_, literal := b.R.(expr.Literal)
	return plain && literal && mirrored[b.Op] != ""
}
