package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// decorrelator rewrites a subquery so that it no longer reads outer. Columns of queries that are
// further out count as constants, until the turn of those queries comes.
//
// Conditions on outer columns move up, and their inner sides become keys of the groups that they pass.
// Where that is impossible, the subquery is joined with the distinct outer values, as in Neumann and
// Kemper, "Unnesting Arbitrary Queries" (2015).
type decorrelator struct {
	outer    *relation
	symbols  *symbolTable
	keys     keyFinder
	rewriter rewriter
}

func (rw rewriter) decorrelator(outer *relation) decorrelator {
	return decorrelator{outer, rw.symbols, rw.keys, rw}
}

// lifted has the rows of a subquery for all outer rows. Those of one outer row satisfy on.
type lifted struct {
	*relation
	on []expr.Node
}

func (d decorrelator) lift(r *relation) lifted {
	switch {
	case !r.refersTo(d.outer):
		return lifted{relation: r}
	case r.Op == flowplan.Union:
		return d.liftUnion(r)
	case r.isJoin():
		return d.liftJoin(r, false)
	case r.isSemiJoin():
		return d.restrict(d.liftJoin(r.inputs[0], true), r.conditions)
	}
	in := d.lift(r.inputs[0])
	switch {
	case r.Op == flowplan.Filter:
		return d.restrict(in, r.conditions)
	case r.Op == flowplan.Project:
		in = d.supply(in, r.value)
		return lifted{assign(in.relation, r.Name, d.localize(in, r.value)), in.on}
	case r.rowwise(), r.Op == flowplan.AsOf: // its right input is not correlated
		return lifted{r.over(in.relation), in.on}
	case r.isTotal():
		totals := d.partition(r, in)
		values := d.domain(totals.on...)
		return lifted{d.rewriter.joinTotals(values.relation, lifted{totals.relation, d.localizeAll(values, totals.on)}), values.on}
	}
	return d.partition(r, in)
}

// restrict applies conditions to in.
func (d decorrelator) restrict(in lifted, conditions []expr.Node) lifted {
	for _, n := range factored(conditions) {
		if local := d.localize(in, n); d.outer.contributes(local) {
			in.on = append(slices.Clip(in.on), n)
		} else {
			in.relation = d.rewriter.filter(in.relation, local)
		}
	}
	return in
}

// liftJoin is lift for a join. semi tells that a mark join need not keep the rows without a match.
func (d decorrelator) liftJoin(r *relation, semi bool) lifted {
	left, right := d.lift(r.inputs[0]), d.lift(r.inputs[1])
	right.on = slices.Concat(right.on, r.conditions)
	if r.Op == flowplan.InnerJoin {
		return d.innerJoin(left, right)
	}
	if semi && !d.determines(left, right.on...) { // an inner join can take the outer values from right
		both := d.rewriter.decorrelator(&relation{symbols: slices.Concat(d.outer.symbols, left.symbols)})
		if keyed, keys, _ := both.keyed(right); len(keys) > 0 {
			matched := d.innerJoin(left, lifted{distinctOf(keyed.relation, keys...), keyed.on})
			return lifted{assign(matched.relation, r.Name, boolean(true)), matched.on}
		}
	}
	left = d.supply(left, right.on...)
	right.on = d.localizeAll(left, right.on)
	return lifted{d.rewriter.joinLifted(r.Op, left.relation, right).markedAs(r), left.on}
}

func (d decorrelator) innerJoin(left, right lifted) lifted {
	left.relation = d.rewriter.joinLifted(flowplan.InnerJoin, left.relation, lifted{relation: right.relation})
	return d.restrict(left, right.on)
}

// liftUnion gives both inputs a column for each outer value that either of them reads.
func (d decorrelator) liftUnion(r *relation) lifted {
	sides := []lifted{d.lift(r.inputs[0]), d.lift(r.inputs[1])}
	read := slices.Concat(sides[0].on, sides[1].on)
	values, symbols, on := d.outerValues(read)
	for side, in := range sides {
		in = d.supply(in, read...)
		r.inputs[side] = d.rewriter.filterAll(in.relation, d.localizeAll(in, in.on))
		for i, value := range values {
			r.inputs[side] = assign(r.inputs[side], symbols[i], d.localize(in, value))
		}
	}
	r.symbols = union(r.symbols, symbols...)
	return lifted{r, on}
}

// partition applies an operator that has Keys to the rows of each outer row separately.
func (d decorrelator) partition(r *relation, in lifted) lifted {
	keyed, keys, ok := d.keyed(in)
	if !ok {
		keyed, keys, _ = d.keyed(d.joinDomain(in))
	}
	out := r.over(keyed.relation)
	out.Keys = union(keys, r.Keys...)
	switch {
	case r.Op == flowplan.Group:
		out.symbols = union(keys, r.symbols...)
	case r.Op == flowplan.Top && r.Name != "" && d.keys.isUnique(keyed.relation, out.Keys): // a lookup with LIMIT 1
		out = assign(keyed.relation, r.Name, expr.Cast{X: integer(1), Type: bigint})
	}
	return lifted{out, keyed.on}
}

// keyed rewrites the conditions so that they read only keys, which have one value for each outer row.
// It fails unless those that read in are equalities.
func (d decorrelator) keyed(in lifted) (out lifted, keys []string, ok bool) {
	out.relation = in.relation
	for _, n := range in.on {
		if in.contributes(n) {
			e, ok := d.keys.equalityOf(n, d.outer, in.relation)
			if !ok || datum.CheckGroupKey(d.symbols.typeOf(e.sides[1])) != nil {
				return in, nil, false
			}
			if t := d.symbols.commonType(e.sides[0], e.sides[1]); !e.exact {
				e.sides = [2]expr.Node{d.symbols.cast(e.sides[0], t), d.symbols.cast(e.sides[1], t)}
			}
			var key string
			out.relation, key = d.symbols.extend(out.relation, e.sides[1])
			keys, n = union(keys, key), binary(e.sides[0], e.op, ref(key))
		}
		out.on = append(out.on, n)
	}
	return out, keys, true
}
