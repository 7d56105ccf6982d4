package dataflow

import (
	"slices"

	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// During a build, a Group only updates its state, and emits each group once at the end. Otherwise
// every piece of the backfill would revise every group that it touches.

// isBuilding reports whether g withholds its output. Lateness deletes groups, and a handover has its
// own way to withhold them.
func (g *grouping) isBuilding(r *Run) bool {
	return !r.Settled() && len(g.keys) > 0 && r.program.lateness == nil && r.program.heir == nil
}

// withholds reports whether emitBuilt will emit a group. It cannot decode the keys of a shortened ID.
func (g *grouping) withholds(r *Run, id []byte) bool { return g.isBuilding(r) && len(id) < maxID }

// drainAll is the drain of a Group.
func (g *grouping) drainAll(r *Run) bool {
	return g.drainGroups(r) && (!g.isBuilding(r) || !r.complete() || g.emitBuilt(r))
}

// emitBuilt emits the withheld groups from the cursor on, and reports whether it has finished.
func (g *grouping) emitBuilt(r *Run) bool {
	prefix := g.key(0, nil, nil)
	prefix = prefix[:len(prefix)-1] // without the length of a group
	for r.budget > 0 {
		limit := r.pageSize()
		page := r.scan(slices.Concat(prefix, r.cursor), storage.After(prefix), limit)
		for _, e := range page {
			key := codec.Decoder{Src: e.Key[len(prefix):]}
			if id := key.Bytes(); g.withholds(r, id) {
				g.emitStored(r, id, e.Value)
			}
		}
		if len(page) < limit {
			r.cursor = nil
			return true
		}
		r.cursor = successor(page[limit-1].Key[len(prefix):])
	}
	return false
}

func (g *grouping) emitStored(r *Run, id, raw []byte) {
	one, in := g.decode(id, raw), codec.Decoder{Src: id}
	one.keys = delta.FillValues(slices.Grow(one.keys, len(g.keys))[:len(g.keys)], &in)
	delta.Intact(!in.Bad)
	values, err := g.result(r, one)
	g.emitResult(r, one, values, err, 1)
	g.recycle(one)
}
