package dataflow

import (
	"fmt"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/storage"
)

// ranked is a plan that filters and projects the first rows of each group of events.
type ranked struct {
	*analysis
	top *operator
}

// rankedOf returns nil for any other plan.
func rankedOf(g *catalog.Generation) *ranked {
	a, err := analyze(g)
	if err != nil || a.lateness != nil || a.extension != nil {
		return nil
	}
	op := a.firstOf(flowplan.Top)
	if op == nil || op.top.retracts || a.input(op).opaque || a.firstOf(flowplan.Expand) != nil {
		return nil
	}
	for above := op.parent; above != nil; above = above.parent {
		if above.Op != flowplan.Filter && above.Op != flowplan.Project {
			return nil
		}
	}
	return &ranked{a, op}
}

// choice identifies the rows that the Top stores.
func (r *ranked) choice() term {
	in := r.input(r.top)
	t := termOf(r.top.Limit, append(in.terms(r.top.Keys...), in.rowSet())...)
	for _, by := range r.top.Order {
		t = termOf(fmt.Sprint(by.Desc, by.NullsFirst), t, in.columns[by.Column])
	}
	return t
}

// needs reports whether a condition or one of the first result columns reads a field whose place is -1.
func (r *ranked) needs(places []int, columns int) bool {
	for i, place := range places {
		if place < 0 { // terms pass this mark on
			r.meanings[r.top.Node].columns[r.top.fields[i].Name] = term{aggregates: []int{i}}
		}
	}
	for op := r.top.parent; op != nil; op = op.parent {
		r.describe(op)
	}
	return termOf("all", append(r.results()[:columns], r.result().rowSet())...).aggregates != nil
}

// InheritLeaders changes next.Plan so that its Top gets the rows of that of old, and reports whether
// this is possible. Only new columns may need values that old has not stored.
func InheritLeaders(old, next *catalog.Generation) bool {
	from, to := rankedOf(old), rankedOf(next)
	if from == nil || to == nil || !from.choice().equals(to.choice()) {
		return false
	}
	h := Inheritance{Leaders: positions(to.outputs(to.top.inputs[0]), from.outputs(from.top.inputs[0]))}
	return h.Leaders != nil && !to.needs(h.Leaders, len(from.Fields())) && h.addTo(next) == nil
}

// inherit makes t adopt the rows of its predecessor at the handover, before any later input.
func (t *top) inherit(fields []int) {
	drain, adopt := t.drain, func(r *Run, e storage.Entry) { t.adopt(r, e, fields) }
	t.drain = func(r *Run) bool {
		old := r.Predecessor
		return (r.inheriting < firstPass || r.continuePasses(statePass{old.Store, old.Program.firstOf(flowplan.Top).statePrefix(), adopt})) && drain(r)
	}
}

// adopt inserts those rows of a group of the predecessor that have expired from the source.
func (t *top) adopt(r *Run, e storage.Entry, fields []int) {
	_, id, _ := splitKey(e.Key)
	g := t.load(r, id)
	for _, leader := range decodeRanking(id, e.Value).before {
		if _, found := rankOf(g.leaders, leader.Key); !found {
			d := rankedRow(r, leader)
			d.Values = rearranged(d.Values, fields)
			t.insert(r, g, leader.Key, &d)
		}
	}
	t.emitMissing(r, g, g.before, g.leaders, -1)
	t.save(r, g)
}
