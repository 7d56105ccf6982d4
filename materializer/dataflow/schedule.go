package dataflow

import (
	"slices"

	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// The stages of an operator within a transaction.
const (
	waiting     = iota // it has handled the input of its last turn
	interrupted        // it has work left, so its producers pause
	releasing          // it emits the output that was held back
	finished
)

// Limits of the budget for one turn. The upper one also bounds the queues.
const (
	minTurn = 64
	maxTurn = 32 << 10
)

// schedule counts the turns of a round, and finds the operators whose output is expensive to revise.
func (c *compiler) schedule() {
	c.turns = 1 // for reading
	for _, op := range slices.Backward(c.operators) {
		if op.drain != nil {
			c.turns++
		}
		if to := op.parent; to != nil && c.Version > flowplan.FirstVersion {
			op.amplified = to.amplified || to.drain != nil && !to.revises && to.Op != flowplan.Temporal && to.Op != flowplan.Tick
		}
	}
}

// proceed does the next piece of work of a plan of version 2.
func (r *Run) proceed(atomic int64) {
	switch r.phase {
	case idle:
		r.startMerged()
	case reading, computing:
		if r.round() {
			r.conclude(atomic)
		}
	case adopting:
		r.adopt()
	case listing:
		r.listOldKeys(atomic)
	case merging:
		r.mergeResult(atomic)
	case publishing:
		if r.publishSorted() {
			r.budget = 0 // readers get a chance to see this result
		}
	}
}

// maxFanOut is the number of outputs for each input beyond which an operator multiplies rows.
const maxFanOut = 16

// limitFanOut withdraws ForInput if the rest of the initial budget does not cover the multiplied rows.
func (r *Run) limitFanOut(initial int64) {
	multiplies := func(op *operator) bool { return op.drain != nil && r.queues.all[op.number].excess > initial-r.ForInput }
	if r.ForInput > 0 && (r.phase == reading || r.phase == computing) && slices.ContainsFunc(r.program.operators, multiplies) {
		r.budget, r.ForInput = r.budget-r.ForInput, 0
	}
}

// startMerged starts the pending transactions as one. If possible, it ends with one that can be
// published, so that a series of partial transactions cannot delay an earlier result.
func (r *Run) startMerged() {
	switch {
	case !r.Merges || r.program.sequential:
		r.last = r.started + 1
	case r.lastWhole > r.started:
		r.last = r.lastWhole
	default:
		r.last = r.Received
	}
	r.merged = oneIf(r.last > r.started+1 && r.Published > 0)
	r.start()
}

func (r *Run) readMerged() {
	for r.phase == reading && r.budget > 0 {
		if r.read(); r.phase == computing && r.started < r.last {
			r.start()
		}
	}
}

// round gives the inbox and each operator a turn, and reports whether the transaction is computed.
// It does not end with the budget, because the queues would then have to be stored.
func (r *Run) round() bool {
	if !slices.ContainsFunc(r.slots, func(s slot) bool { return s.stage == interrupted }) {
		r.takeTurn(r.readMerged)
	}
	expects := make([]bool, len(r.slots)) // further input
	for _, op := range r.program.operators {
		if !r.blocked(op) {
			r.final = r.phase == computing && !expects[op.number]
			r.resume(op)
		}
		if op.parent != nil && r.slots[op.number].stage != finished {
			expects[op.parent.number] = true
		}
	}
	if r.slots[len(r.slots)-1].stage != finished {
		return false
	}
	for i := range r.slots {
		r.slots[i].stage = waiting
	}
	r.settled = max(r.settled, 1-r.more)
	return true
}

// takeTurn calls work with the budget of one turn.
func (r *Run) takeTurn(work func()) {
	rest := r.budget - r.turn
	r.budget = r.turn
	work()
	r.budget += rest
}

// blocked reports whether a consumer of op has yet to handle earlier input.
func (r *Run) blocked(op *operator) bool {
	for op = op.parent; op != nil; op = op.parent {
		if r.slots[op.number].stage == interrupted {
			return true
		}
	}
	return false
}

// resume continues an operator where its last turn has ended.
func (r *Run) resume(op *operator) {
	s := &r.slots[op.number]
	if s.stage < releasing && op.drain != nil {
		r.cursor, r.matches, s.stage = s.cursor, s.matches, interrupted
		r.takeTurn(func() {
			if op.drain(r) {
				s.stage = waiting
			}
		})
		s.cursor, s.matches, r.cursor, r.matches = r.cursor, r.matches, nil, 0
	}
	if s.stage == waiting && r.final {
		s.stage = finished
		if r.holds(op) && (r.complete() || op.Op == flowplan.Source) { // a source may not hold in the next transaction
			s.stage = releasing
		}
	}
	if s.stage == releasing {
		r.takeTurn(func() { r.release(op) })
	}
}

// complete reports whether the current operator has been given all its input up to a moment that all
// sources show.
func (r *Run) complete() bool { return r.final && r.more == 0 }

// holds reports whether the output of op waits in a sorter, where its revisions cancel.
func (r *Run) holds(op *operator) bool {
	return op.amplified && (op.revises || op.Op == flowplan.Source && !op.appendOnly && r.merged != 0)
}

// release emits the net change of what op has held back. Retractions come first, so that no two rows
// ever have the same unique key.
func (r *Run) release(op *operator) {
	held, insertions := r.sortersOf(op.number)
	for rows := range held.Take() {
		for i := range rows {
			if r.budget--; rows[i].Weight < 0 {
				r.forward(op, r.deltaOf(&rows[i]))
			} else {
				insertions.Add(rows[i])
			}
		}
	}
	for rows := range insertions.Take() { // there is budget only if held is empty
		r.budget--
		r.forward(op, r.deltaOf(&rows[0]))
	}
	if held.Size()+insertions.Size() == 0 {
		r.slots[op.number].stage = finished
	}
}
