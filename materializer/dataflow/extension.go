package dataflow

import (
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// Extension tells how a plan that only adds columns takes over all state of the plan before it. It has
// an element for each operator.
type Extension []Ancestor

// Ancestor relates an operator to the earlier plan. The position of a field that was missing there is -1.
type Ancestor struct {
	Label   int     `json:"label"`             // see operator.label
	Stage   int     `json:"stage,omitempty"`   // the old number of a stage; see shape
	Inputs  [][]int `json:"inputs,omitempty"`  // for a stage, the old position of each field of each input
	Outputs []int   `json:"outputs,omitempty"` // the same for its own fields
	Added   []int   `json:"added,omitempty"`   // the fields that this or an earlier Extension has added
}

// Extend changes next.Plan so that it continues with the state of old. The error tells users why that
// is not possible.
func Extend(old, next *catalog.Generation) error {
	from, to := shapeOf(old), shapeOf(next)
	if from == nil || to == nil || from.heir != nil || from.inheritsLeaders {
		return errors.New("the state of its current query cannot gain columns")
	}
	if !from.result().rowSet().equals(to.result().rowSet()) {
		return errors.New("to keep all state, the new query must have the same sources, conditions, joins, groups, windows and ttl")
	}
	for i, t := range from.results() {
		if !t.equals(to.results()[i]) {
			return fmt.Errorf("to keep all state, column %d must stay the same", i+1)
		}
	}
	e := make(Extension, len(to.operators))
	e.matchStages(from, to)
	e.labelOthers(from, to)
	e.findAdded(from, to)
	if slices.ContainsFunc(to.stages, e.retractsOtherValues) {
		return errors.New("a join or a condition on now() has not stored the new values of rows that can still change")
	}
	next.KeepsRows, next.Cut = true, old.Cut
	return (&Inheritance{Extension: e, Cut: old.Cut}).addTo(next)
}

// IsExtension reports whether a stored plan has an Extension, and so needs no earlier rows of its sources.
func IsExtension(plan []byte) bool {
	p, err := Compile(plan)
	return err == nil && p.extension != nil
}

func (e Extension) matchStages(from, to *shape) {
	for i, op := range to.stages {
		old := from.stages[i]
		a := Ancestor{Label: old.label, Stage: old.number, Outputs: positions(to.outputs(op), from.outputs(old))}
		for port, in := range op.inputs {
			a.Inputs = append(a.Inputs, positions(to.outputs(in), from.outputs(old.inputs[port])))
		}
		e[op.number-1] = a
	}
}

// labelOthers gives each filter and projection the label under which its errors are listed, or a new one.
func (e Extension) labelOthers(from, to *shape) {
	unmatched, unused := slices.Clone(from.operators), len(from.labeled)
	for i, op := range to.operators {
		if op.convert == nil {
			continue
		}
		own := to.computed(op)
		match := slices.IndexFunc(unmatched, func(old *operator) bool {
			return slices.ContainsFunc(from.computed(old), func(t term) bool { return slices.ContainsFunc(own, t.equals) })
		})
		if match < 0 {
			e[i].Label, unused = unused, unused+1
		} else {
			e[i].Label = unmatched[match].label
			unmatched = slices.Delete(unmatched, match, match+1)
		}
	}
}

func (e Extension) findAdded(from, to *shape) {
	original := map[string]bool{}
	for _, op := range from.operators {
		for i, t := range from.outputs(op) {
			original[t.digest] = !op.isAdded(i)
		}
	}
	for n, op := range to.operators {
		for i, t := range to.outputs(op) {
			if !original[t.digest] {
				e[n].Added = append(e[n].Added, i)
			}
		}
	}
}

// retractsOtherValues reports whether op could emit a stored row with an unknown value, and later retract
// it with the value that its input knows. Other operators retract what they have stored.
func (e Extension) retractsOtherValues(op *operator) bool {
	enters := op.Op == flowplan.Temporal && slices.ContainsFunc(op.Bounds, func(b flowplan.Bound) bool { return !b.Leaves || b.Clock != nil })
	if !enters && !slices.Contains([]flowplan.Op{flowplan.Tick, flowplan.InnerJoin, flowplan.LeftJoin, flowplan.MarkJoin}, op.Op) {
		return false
	}
	for port, in := range op.inputs {
		for i, place := range e[op.number-1].Inputs[port] {
			if place < 0 && !in.appendOnly && !e.lacks(in, i) {
				return true
			}
		}
	}
	return false
}

// lacks reports whether field i is unknown whenever op retracts a row of the earlier plan.
func (e Extension) lacks(op *operator, i int) bool {
	switch {
	case op.Op == flowplan.Project:
		reads := slices.Compact(slices.Sorted(slices.Values(op.reads(i)))) // repetitions would take exponential time
		return slices.ContainsFunc(reads, func(read int) bool { return e.lacks(op.inputs[0], read) })
	case op.Op == flowplan.Filter || op.Op == flowplan.Freeze || op.Op == flowplan.Temporal || op.Op == flowplan.Collect:
		return e.lacks(op.inputs[0], i)
	case op.Op == flowplan.Window || op.Op == flowplan.Top || op.Op == flowplan.Group && len(op.Keys) > 0:
		return e[op.number-1].Outputs[i] < 0
	}
	return false
}
