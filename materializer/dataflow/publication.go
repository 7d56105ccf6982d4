package dataflow

import (
	"math"

	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/internal/sorter"
)

// This file publishes the results of plans of version 2. Their changes wait in the sorters of slot 0:
// the first has those of the operators, and the second their net effect.
const resultSlot = 0

// The weights of a net change.
const (
	lapsed   = -2 // deleted by the ttl
	deleted  = -1
	inserted = 1
	updated  = 2
)

func (r *Run) stageSorted(key []byte, d delta.Delta) {
	if r.lapsing {
		d.Weight = lapsed
	}
	changes, _ := r.sortersOf(resultSlot)
	changes.Add(delta.Sorted{Key: key, Values: d.Values, Weight: d.Weight})
	if d.Weight < 0 {
		r.retracted = 1
	}
}

// concludeSorted follows the computation of a transaction that is not partial.
func (r *Run) concludeSorted(atomic int64) {
	switch {
	case r.Published == 0:
		r.phase = listing
	case r.slots[resultSlot].spills[0].Stored == 0:
		const unlimited = math.MaxInt64
		budget := r.budget
		r.budget = unlimited
		r.publishSorted()
		r.budget = budget - (unlimited - r.budget)
	default:
		r.beginPublication(atomic)
	}
}

// listOldKeys stages the deletion of rows of an earlier generation. A new row overrides it.
func (r *Run) listOldKeys(atomic int64) {
	keys := r.sink.Keys(r.cursor, r.pageSize())
	if len(keys) == 0 {
		r.cursor = nil
		r.beginPublication(atomic)
		return
	}
	for _, key := range keys {
		r.budget -= 1 + int64(len(key))/delta.BytesPerUnit
		if !r.retains(key) {
			r.stageSorted(key, delta.Delta{Weight: r.program.ttl.removalOf(r, key)})
		}
	}
	r.cursor = successor(keys[len(keys)-1])
}

// beginPublication merges the changes first if that may leave few enough to publish them at once.
func (r *Run) beginPublication(atomic int64) {
	changes, net := r.sortersOf(resultSlot)
	r.phase = publishing
	if changes.Size()+net.Size() <= atomic {
		r.budget = max(r.budget, atomic*atomicUnits)
	} else if r.retracted != 0 && net.Size() == 0 {
		r.phase = merging
	}
}

// mergeResult computes net changes until it is known whether they exceed atomic.
func (r *Run) mergeResult(atomic int64) {
	changes, net := r.sortersOf(resultSlot)
	for rows := range changes.Take() {
		r.budget--
		if net.Add(netChange(rows)); net.Size() > atomic {
			break
		}
	}
	if changes.Size() == 0 || net.Size() > atomic {
		r.beginPublication(atomic)
	}
}

// netChange combines the retraction and the insertion of one key, either of which may be missing.
func netChange(rows []delta.Sorted) delta.Sorted {
	for _, row := range rows {
		if row.Weight > 0 {
			if len(rows) > 1 {
				row.Weight = updated
			}
			return row
		}
	}
	return delta.Sorted{Key: rows[0].Key, Weight: rows[0].Weight}
}

// publishSorted writes changes to the sink, and reports whether it has written all.
func (r *Run) publishSorted() bool {
	changes, net := r.sortersOf(resultSlot)
	for _, from := range [...]*sorter.Sorter{net, changes} {
		for rows := range from.Take() {
			r.budget -= 3
			if row := netChange(rows); row.Weight < 0 {
				r.sink.Delete(row.Key, r.Followed && row.Weight == deleted)
			} else {
				r.sink.Put(row.Key, r.deltaOf(&row).Values, row.Weight == inserted || r.Published == 0)
			}
		}
	}
	if changes.Size()+net.Size() > 0 {
		return false
	}
	r.retracted = 0
	r.finish()
	return true
}
