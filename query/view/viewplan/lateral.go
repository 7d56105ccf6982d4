package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// free returns the symbols of outer queries that r reads.
func (r *relation) free() (all []string) {
	own := union(symbolsIn(r.conditions...), symbolsIn(r.value)...)
	for _, in := range r.inputs {
		own = slices.DeleteFunc(own, func(s string) bool { return slices.Contains(in.symbols, s) })
		all = union(all, in.free()...)
	}
	return union(all, own...)
}

func (r *relation) refersTo(outer *relation) bool { return len(intersect(r.free(), outer.symbols)) > 0 }

// over returns a copy of r with another first input, whose columns it passes on.
func (r *relation) over(in *relation) *relation {
	c := *r
	c.inputs, c.symbols = append([]*relation{in}, r.inputs[1:]...), union(in.symbols, r.symbols...)
	return &c
}

// apply is like join, but right may read the columns of left.
func (rw rewriter) apply(op flowplan.Op, left, right *relation, on ...expr.Node) *relation {
	switch {
	case !right.refersTo(left):
		return rw.join(op, left, right, on)
	case op == flowplan.InnerJoin, op == flowplan.LeftJoin && len(on) == 0 && rw.keys.hasOneRow(right):
		return rw.filterAll(rw.lateral(left, right), on)
	case op == flowplan.LeftJoin:
		if r := rw.projectAfterJoin(left, right, on); r != nil {
			return r
		}
	}
	return rw.joinLifted(op, left, rw.decorrelator(left).lift(right), on...)
}

// joinLifted joins left with a subquery that has been decorrelated from it.
func (rw rewriter) joinLifted(op flowplan.Op, left *relation, right lifted, on ...expr.Node) *relation {
	r := rw.join(op, left, right.relation, nil)
	r.generated = true
	return rw.joinOn(r, slices.Concat(right.on, on))
}

// lateral is apply for an inner join. As far as possible, it moves the operators of right above the
// join, where they can read left.
func (rw rewriter) lateral(left, right *relation) *relation {
	d := rw.decorrelator(left)
	switch {
	case right.Op == flowplan.Unit:
		return left
	case !right.refersTo(left) && !right.overUnit(), right.isSemiJoin():
	case right.Op == flowplan.Filter:
		return rw.filterAll(rw.lateral(left, right.inputs[0]), right.conditions)
	case right.rowwise(), right.Op == flowplan.AsOf:
		return right.over(rw.lateral(left, right.inputs[0]))
	case right.isJoin():
		return rw.apply(right.Op, rw.lateral(left, right.inputs[0]), right.inputs[1], right.conditions...).markedAs(right)
	case right.isTotal():
		return rw.joinTotals(left, d.partition(right, d.lift(right.inputs[0])))
	}
	return rw.joinLifted(flowplan.InnerJoin, left, d.lift(right))
}

// markedAs gives a mark join the column of the one that it replaces.
func (r *relation) markedAs(old *relation) *relation {
	if old.Op == flowplan.MarkJoin {
		r.Name, r.symbols = old.Name, union(r.inputs[0].symbols, old.Name)
	}
	return r
}

// projectAfterJoin is apply for a left join. It returns nil unless the select list of right reads left.
func (rw rewriter) projectAfterJoin(left, right *relation, on []expr.Node) *relation {
	var items []*relation
	for ; right.Op == flowplan.Project && !slices.Contains(symbolsIn(on...), right.Name); right = right.inputs[0] {
		items = append(items, right)
	}
	if !slices.ContainsFunc(items, func(item *relation) bool { return left.contributes(item.value) }) {
		return nil
	}
	right, found := rw.symbols.extend(right, boolean(true))
	r := rw.apply(flowplan.LeftJoin, left, right, on...)
	for _, item := range slices.Backward(items) {
		r = assign(r, item.Name, onlyIf(ref(found), item.value))
	}
	return r
}

// joinTotals joins left with what was an aggregation without GROUP BY. For a row that has no group,
// counts are 0 and other aggregates NULL.
func (rw rewriter) joinTotals(left *relation, totals lifted) *relation {
	written := totals.Aggregates
	totals.Aggregates = slices.Clone(written)
	for i, a := range written {
		if a.Func == "count" {
			totals.Aggregates[i].Name = rw.symbols.add(rw.symbols.typeOf(ref(a.Name)))
			totals.symbols = append(without(totals.symbols, a.Name), totals.Aggregates[i].Name)
		}
	}
	r := rw.joinLifted(flowplan.LeftJoin, left, totals)
	for i, a := range written {
		if a.Func == "count" {
			r = assign(r, a.Name, call("coalesce", ref(totals.Aggregates[i].Name), integer(0)))
		}
	}
	return r
}

// isTotal reports whether r is an aggregation without GROUP BY.
func (r *relation) isTotal() bool { return r.Op == flowplan.Group && len(r.Keys) == 0 }

// overUnit reports whether r computes its rows from expressions alone.
func (r *relation) overUnit() bool {
	return r.Op == flowplan.Unit || r.rowwise() && r.inputs[0].overUnit()
}

// isSemiJoin reports whether r keeps only the rows for which a mark join has found a match.
func (r *relation) isSemiJoin() bool {
	return r.Op == flowplan.Filter && r.inputs[0].Op == flowplan.MarkJoin && slices.Contains(r.conditions, ref(r.inputs[0].Name))
}
